//! SQL errors, with the SQLSTATE codes of PostgreSQL.

pub(crate) mod notice;
pub(crate) mod panics;

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::names::QualifiedName;
use engine_mvcc as mvcc;
use engine_storage as storage;

/// A SQLSTATE code: five characters, the first two of which are the class.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SqlState([u8; 5]);

/// The table of all states. A line has the constant, the code, and PostgreSQL's name if RAISE and EXCEPTION know the state.
macro_rules! states {
    ($($(#[$doc:meta])* $name:ident = $code:literal $(, $condition:literal)?;)*) => {
        impl SqlState {
            $($(#[$doc])* pub const $name: Self = Self(*$code);)*

            /// The state with a name such as `unique_violation`.
            pub(crate) fn from_condition(name: &str) -> Option<Self> {
                match name {
                    $($($condition => Some(Self::$name),)?)*
                    _ => None,
                }
            }
        }
    };
}

states! {
    /// The state of a notice that is no warning.
    SUCCESSFUL_COMPLETION = b"00000";
    WARNING = b"01000";
    /// The client lost the connection, or could not establish one.
    CONNECTION_FAILURE = b"08006", "connection_failure";
    /// A message of the client breaks the wire protocol.
    PROTOCOL_VIOLATION = b"08P01";
    FEATURE_NOT_SUPPORTED = b"0A000", "feature_not_supported";
    /// A scalar subquery returned several rows.
    CARDINALITY_VIOLATION = b"21000", "cardinality_violation";
    /// The class of errors about a value.
    DATA_EXCEPTION = b"22000", "data_exception";
    /// A text is too long for its column.
    STRING_TOO_LONG = b"22001", "string_data_right_truncation";
    /// A number is out of range.
    NUMERIC_OUT_OF_RANGE = b"22003", "numeric_value_out_of_range";
    /// A text is not a valid time.
    INVALID_DATETIME_FORMAT = b"22007", "invalid_datetime_format";
    /// An argument is NULL where it must not be.
    NULL_NOT_ALLOWED = b"22004", "null_value_not_allowed";
    /// A date, a time or one of their fields is out of range.
    DATETIME_OVERFLOW = b"22008", "datetime_field_overflow";
    /// A pattern of SIMILAR TO has more than two escaped double quotes.
    INVALID_USE_OF_ESCAPE_CHARACTER = b"2200C";
    /// A sequence has no more values.
    SEQUENCE_LIMIT = b"2200H", "sequence_generator_limit_exceeded";
    /// The offset of a window frame is negative.
    INVALID_FRAME_OFFSET = b"22013", "invalid_preceding_or_following_size";
    INVALID_LOGARITHM = b"2201E", "invalid_argument_for_logarithm";
    INVALID_POWER = b"2201F", "invalid_argument_for_power_function";
    /// A JSON path does not fit its document.
    JSON_PATH_MISMATCH = b"2203A", "sql_json_member_not_found";
    /// SUBSTRING with a negative length.
    SUBSTRING_ERROR = b"22011", "substring_error";
    DIVISION_BY_ZERO = b"22012", "division_by_zero";
    /// Bytes are not valid UTF-8.
    CHARACTER_NOT_IN_REPERTOIRE = b"22021", "character_not_in_repertoire";
    /// A parameter or setting has an invalid value.
    INVALID_PARAMETER_VALUE = b"22023", "invalid_parameter_value";
    /// A LIKE pattern ends in its escape character, or a string has an invalid escape sequence.
    INVALID_ESCAPE_SEQUENCE = b"22025", "invalid_escape_sequence";
    /// A text is not well-formed XML.
    INVALID_XML_CONTENT = b"2200N";
    /// A text cannot be converted to a type.
    INVALID_TEXT_REPRESENTATION = b"22P02", "invalid_text_representation";
    INVALID_BINARY_REPRESENTATION = b"22P03";
    BAD_COPY_FORMAT = b"22P04";
    /// A character does not exist in the client's encoding.
    UNTRANSLATABLE_CHARACTER = b"22P05";
    /// A pattern is not a valid regular expression.
    INVALID_REGULAR_EXPRESSION = b"2201B", "invalid_regular_expression";
    /// A negative LIMIT.
    INVALID_LIMIT = b"2201W", "invalid_row_count_in_limit_clause";
    /// A negative OFFSET.
    INVALID_OFFSET = b"2201X", "invalid_row_count_in_result_offset_clause";
    /// The class of violated constraints.
    INTEGRITY_VIOLATION = b"23000", "integrity_constraint_violation";
    /// NULL in a NOT NULL column.
    NOT_NULL_VIOLATION = b"23502", "not_null_violation";
    /// A duplicate key.
    UNIQUE_VIOLATION = b"23505", "unique_violation";
    /// The row that a foreign key refers to does not exist.
    FOREIGN_KEY_VIOLATION = b"23503", "foreign_key_violation";
    /// A CHECK condition is false.
    CHECK_VIOLATION = b"23514", "check_violation";
    /// The operation needs a state that does not hold.
    OBJECT_NOT_IN_PREREQUISITE_STATE = b"55000", "object_not_in_prerequisite_state";
    /// A transaction is open already.
    ACTIVE_TRANSACTION = b"25001", "active_sql_transaction";
    /// A write in a READ ONLY transaction.
    READ_ONLY_TRANSACTION = b"25006", "read_only_sql_transaction";
    /// There is no open transaction.
    NO_ACTIVE_TRANSACTION = b"25P01", "no_active_sql_transaction";
    /// The transaction has failed, and accepts nothing but its end.
    IN_FAILED_TRANSACTION = b"25P02", "in_failed_sql_transaction";
    /// An open transaction has waited too long for its client.
    IDLE_IN_TRANSACTION_TIMEOUT = b"25P03";
    /// There is no prepared statement with this name.
    INVALID_STATEMENT_NAME = b"26000";
    /// The client may not log in, whatever its password.
    INVALID_AUTHORIZATION_SPECIFICATION = b"28000", "invalid_authorization_specification";
    /// The password is wrong, or the user is unknown.
    INVALID_PASSWORD = b"28P01", "invalid_password";
    /// The object cannot be dropped or changed, because others depend on it.
    DEPENDENT_OBJECTS = b"2BP01", "dependent_objects_still_exist";
    /// There is no cursor or portal with this name.
    INVALID_CURSOR_NAME = b"34000";
    /// There is no such database.
    INVALID_CATALOG_NAME = b"3D000", "invalid_catalog_name";
    /// There is no such schema.
    INVALID_SCHEMA_NAME = b"3F000", "invalid_schema_name";
    INVALID_GRANT = b"0LP01";
    DUPLICATE_SCHEMA = b"42P06", "duplicate_schema";
    /// An object in CREATE SCHEMA names another schema.
    INVALID_SCHEMA_DEFINITION = b"42P15", "invalid_schema_definition";
    /// An expression is not allowed in an index or a generated column.
    INVALID_OBJECT_DEFINITION = b"42P17", "invalid_object_definition";
    /// There is no such savepoint.
    INVALID_SAVEPOINT = b"3B001", "invalid_savepoint_specification";
    /// The transaction was rolled back for another reason than a conflict.
    TRANSACTION_ROLLBACK = b"40000", "transaction_rollback";
    /// The transaction conflicts with a concurrent one. The client should retry it.
    SERIALIZATION_FAILURE = b"40001", "serialization_failure";
    /// It is unknown whether the statement took effect, for example because the connection failed.
    STATEMENT_COMPLETION_UNKNOWN = b"40003", "statement_completion_unknown";
    /// Transactions wait for each other in a cycle, and this one is the youngest.
    DEADLOCK_DETECTED = b"40P01", "deadlock_detected";
    /// The object belongs to the system, so users cannot change it.
    INSUFFICIENT_PRIVILEGE = b"42501", "insufficient_privilege";
    /// A value is given for a column that is GENERATED ALWAYS.
    GENERATED_ALWAYS = b"428C9", "generated_always";
    SYNTAX_ERROR = b"42601", "syntax_error";
    /// An identifier is too long.
    NAME_TOO_LONG = b"42622", "name_too_long";
    /// A column is named twice.
    DUPLICATE_COLUMN = b"42701", "duplicate_column";
    /// A column name matches several columns.
    AMBIGUOUS_COLUMN = b"42702", "ambiguous_column";
    /// There is no such column.
    UNDEFINED_COLUMN = b"42703", "undefined_column";
    /// There is no such constraint, index, setting or other object.
    UNDEFINED_OBJECT = b"42704", "undefined_object";
    /// An object with the name exists.
    DUPLICATE_OBJECT = b"42710", "duplicate_object";
    /// Two tables in FROM have the same name.
    DUPLICATE_ALIAS = b"42712", "duplicate_alias";
    /// A column is not grouped, or an aggregate is not allowed here.
    GROUPING_ERROR = b"42803", "grouping_error";
    /// An expression has the wrong type.
    DATATYPE_MISMATCH = b"42804", "datatype_mismatch";
    /// A function with the same signature exists.
    DUPLICATE_FUNCTION = b"42723", "duplicate_function";
    /// There is no such function or operator for these types.
    UNDEFINED_FUNCTION = b"42883", "undefined_function";
    /// The name is that of another kind of object, such as a view instead of a table.
    WRONG_OBJECT_TYPE = b"42809", "wrong_object_type";
    /// A foreign key refers to columns that are no key.
    INVALID_FOREIGN_KEY = b"42830", "invalid_foreign_key";
    /// There is no such table.
    UNDEFINED_TABLE = b"42P01", "undefined_table";
    /// A parameter has no value.
    UNDEFINED_PARAMETER = b"42P02", "undefined_parameter";
    DUPLICATE_CURSOR = b"42P03";
    DUPLICATE_PREPARED_STATEMENT = b"42P05";
    /// A table, view or index with the name exists.
    DUPLICATE_TABLE = b"42P07", "duplicate_table";
    /// A position or column is not valid in this clause.
    INVALID_COLUMN_REFERENCE = b"42P10", "invalid_column_reference";
    INVALID_COLUMN_DEFINITION = b"42611";
    /// A recursive query or view has an unsupported form.
    INVALID_RECURSION = b"42P19", "invalid_recursion";
    /// A window function is not allowed here.
    WINDOWING_ERROR = b"42P20", "windowing_error";
    /// The definition of a table or view contradicts itself.
    INVALID_TABLE_DEFINITION = b"42P16", "invalid_table_definition";
    /// The server lacks a resource, such as files or threads.
    INSUFFICIENT_RESOURCES = b"53000";
    /// The disk is full.
    DISK_FULL = b"53100", "disk_full";
    /// The statement exceeds its memory limit.
    OUT_OF_MEMORY = b"53200", "out_of_memory";
    TOO_MANY_CONNECTIONS = b"53300";
    /// The statement exceeds another limit of the implementation.
    PROGRAM_LIMIT_EXCEEDED = b"54000", "program_limit_exceeded";
    /// The statement is nested too deeply.
    STATEMENT_TOO_COMPLEX = b"54001", "statement_too_complex";
    TOO_MANY_COLUMNS = b"54011", "too_many_columns";
    /// The object is in use.
    OBJECT_IN_USE = b"55006", "object_in_use";
    /// The setting cannot change in this way.
    CANT_CHANGE_RUNTIME_PARAM = b"55P02", "cant_change_runtime_param";
    /// A lock is in use, and the statement does not wait for it any longer.
    LOCK_NOT_AVAILABLE = b"55P03", "lock_not_available";
    /// The statement needs the lock table before it can run. A session handles this, so its client never sees it.
    LOCKS_FIRST = b"55L01";
    /// Like [`SqlState::LOCKS_FIRST`], for values of a sequence.
    SEQUENCE_FIRST = b"55L02";
    /// Like [`SqlState::LOCKS_FIRST`], for facts about the server.
    FACTS_FIRST = b"55L03";
    /// Like [`SqlState::LOCKS_FIRST`], for the work of VACUUM or CHECKPOINT.
    VACUUM_FIRST = b"55L09";
    /// The statement was cancelled, or exceeded its time limit.
    QUERY_CANCELED = b"57014", "query_canceled";
    /// The server or its node has stopped.
    ADMIN_SHUTDOWN = b"57P01";
    CANNOT_CONNECT_NOW = b"57P03";
    /// The operating system has refused something.
    SYSTEM_ERROR = b"58000";
    /// Reading or writing a temporary file failed.
    IO_ERROR = b"58030", "io_error";
    /// A file with settings of the server is wrong.
    CONFIG_FILE_ERROR = b"F0000", "config_file_error";
    /// The versions that the snapshot reads were garbage-collected.
    SNAPSHOT_TOO_OLD = b"72000", "snapshot_too_old";
    NO_ACTIVE_HANDLER = b"0Z002", "stacked_diagnostics_accessed_without_active_handler";
    CASE_NOT_FOUND = b"20000", "case_not_found";
    ERROR_IN_ASSIGNMENT = b"22005", "error_in_assignment";
    /// A trigger has changed a row that its statement changes too.
    TRIGGERED_DATA_CHANGE = b"27000", "triggered_data_change_violation";
    /// A function has ended without RETURN.
    NO_RETURN = b"2F005", "function_executed_no_return_statement";
    AMBIGUOUS_FUNCTION = b"42725", "ambiguous_function";
    INVALID_FUNCTION_DEFINITION = b"42P13", "invalid_function_definition";
    RAISE_EXCEPTION = b"P0001", "raise_exception";
    NO_DATA_FOUND = b"P0002", "no_data_found";
    TOO_MANY_ROWS = b"P0003", "too_many_rows";
    ASSERT_FAILURE = b"P0004", "assert_failure";
    /// An internal error, which is a bug.
    INTERNAL_ERROR = b"XX000", "internal_error";

    // Only programs raise these.
    TRIGGERED_ACTION_EXCEPTION = b"09000", "triggered_action_exception";
    STRING_DATA_LENGTH_MISMATCH = b"22026", "string_data_length_mismatch";
    ARRAY_SUBSCRIPT_ERROR = b"2202E", "array_subscript_error";
    INVALID_JSON_TEXT = b"22032", "invalid_json_text";
    RESTRICT_VIOLATION = b"23001", "restrict_violation";
    EXCLUSION_VIOLATION = b"23P01", "exclusion_violation";
    INVALID_TRANSACTION_TERMINATION = b"2D000", "invalid_transaction_termination";
    SYNTAX_ERROR_OR_ACCESS_RULE_VIOLATION = b"42000", "syntax_error_or_access_rule_violation";
    INVALID_NAME = b"42602", "invalid_name";
    CANNOT_COERCE = b"42846", "cannot_coerce";
    DUPLICATE_DATABASE = b"42P04", "duplicate_database";
    UNDEFINED_FILE = b"58P01", "undefined_file";
    PLPGSQL_ERROR = b"P0000", "plpgsql_error";
}

impl SqlState {
    /// `None` unless the code is five digits or capital letters.
    pub fn from_code(code: &str) -> Option<Self> {
        let is_valid = code.bytes().all(|byte| byte.is_ascii_digit() || byte.is_ascii_uppercase());
        code.as_bytes().try_into().ok().filter(|_| is_valid).map(Self)
    }

    /// The state that RAISE or a handler means by the name of a condition, or by a code.
    pub(crate) fn of_program(name: &str) -> Result<Self, Error> {
        Self::from_condition(name).or_else(|| Self::from_code(name)).filter(|state| !state.is_of_session()).ok_or_else(
            || {
                Error::new(Self::UNDEFINED_OBJECT, format!("there is no condition {name:?}"))
                    .with_hint("write its code, as in SQLSTATE '22012'")
            },
        )
    }

    /// Whether the session handles the state itself, and runs the statement again.
    pub(crate) fn is_of_session(self) -> bool {
        matches!(self, Self::LOCKS_FIRST | Self::SEQUENCE_FIRST | Self::FACTS_FIRST | Self::VACUUM_FIRST)
    }

    pub fn code(&self) -> &str {
        std::str::from_utf8(&self.0).unwrap_or_else(|_| Self::INTERNAL_ERROR.code())
    }

    /// Whether both states are of one class, such as `22012` and `22000`, which are data exceptions.
    pub fn has_class_of(self, other: Self) -> bool {
        self.0[..2] == other.0[..2]
    }
}

impl fmt::Display for SqlState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.code())
    }
}

/// An error that is reported to the client. The session continues.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{message}{} ({state}){}",
    position.map(|(line, column)| format!(" at line {line}, column {column}")).unwrap_or_default(),
    hint.as_ref().map(|hint| format!("; {hint}")).unwrap_or_default())]
pub struct Error {
    pub state: SqlState,
    pub message: String,
    /// Line and column in the statement, both from 1.
    pub position: Option<(u64, u64)>,
    /// What the user can do about it.
    pub hint: Option<String>,
    /// What programs read instead of the message, see [`Error::field`].
    #[serde(default)]
    pub fields: Fields,
}

/// A fact about an error that a program can use without parsing the message. For example, a web framework finds the form
/// field for a duplicate key by [`Field::Constraint`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Field {
    /// A second sentence in PostgreSQL's words, such as `Key (a)=(1) already exists.`
    Detail,
    /// Where the statement was, such as `COPY t, line 7`.
    Context,
    Schema,
    Table,
    Column,
    /// The name of a domain.
    DataType,
    /// The function of PostgreSQL that raises the error, where drivers know an error by it.
    Routine,
    Constraint,
}

/// The values of an error's [`Field`]s. They are boxed, because every result in the executor has room for an error.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fields(Option<Box<[Option<String>; Field::Constraint as usize + 1]>>);

/// Stops a statement until its session has got the locks that it has claimed.
pub fn locks_first() -> Error {
    Error::new(SqlState::LOCKS_FIRST, "the statement needs locks").with_hint("run it in a session")
}

impl Error {
    /// Whether the statement was cancelled, or has lost its snapshot. That says nothing about the text that was being bound.
    pub(crate) fn is_interruption(&self) -> bool {
        [SqlState::QUERY_CANCELED, SqlState::SNAPSHOT_TOO_OLD].contains(&self.state)
    }

    pub fn new(state: SqlState, message: impl Into<String>) -> Self {
        Self { state, message: message.into(), position: None, hint: None, fields: Fields::default() }
    }

    /// The value of a field, if the error has it.
    pub fn field(&self, field: Field) -> Option<&str> {
        self.fields.0.as_ref()?[field as usize].as_deref()
    }

    #[must_use]
    #[doc(hidden)]
    pub fn with_field(mut self, field: Field, value: impl Into<String>) -> Self {
        self.fields.0.get_or_insert_default()[field as usize] = Some(value.into());
        self
    }

    /// Sets [`Field::Schema`] and another field from the name of a table or a domain.
    #[must_use]
    pub(crate) fn with_object(self, field: Field, QualifiedName { schema, name, .. }: &QualifiedName) -> Self {
        self.with_field(Field::Schema, schema).with_field(field, name)
    }

    /// Names the violated constraint and its table.
    #[must_use]
    pub(crate) fn with_constraint(self, table: &QualifiedName, constraint: &str) -> Self {
        self.with_object(Field::Table, table).with_field(Field::Constraint, constraint)
    }

    /// The error for a construct that is not supported.
    pub fn unsupported(construct: impl fmt::Display) -> Self {
        Self::new(SqlState::FEATURE_NOT_SUPPORTED, format!("{construct} is not supported"))
    }

    #[must_use]
    pub fn with_hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }

    /// Sets the position, unless there is one. The innermost position is therefore kept.
    #[must_use]
    pub fn at(mut self, position: Option<(u64, u64)>) -> Self {
        self.position = self.position.or(position);
        self
    }
}

/// Why a statement failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// The client gets an error, and the session continues.
    #[error(transparent)]
    Sql(#[from] Error),
    /// The store failed, so the process must stop.
    #[error(transparent)]
    Storage(#[from] storage::Error),
}

impl Failure {
    /// Whether it is an error of SQL with this state.
    #[doc(hidden)]
    pub fn is(&self, state: SqlState) -> bool {
        matches!(self, Self::Sql(error) if error.state == state)
    }

    /// As [`Error::at`].
    #[must_use]
    pub fn at(self, position: Option<(u64, u64)>) -> Self {
        match self {
            Self::Sql(error) => Self::Sql(error.at(position)),
            failure @ Self::Storage(_) => failure,
        }
    }
}

impl From<mvcc::Error> for Failure {
    fn from(error: mvcc::Error) -> Self {
        let (state, hint) = match &error {
            mvcc::Error::Storage(error) if error.is_full() => {
                (SqlState::DISK_FULL, Some("the transaction has no effect; free some space, and try again"))
            }
            mvcc::Error::Storage(error) => return Self::Storage(error.clone()),
            mvcc::Error::ReadOnly => (SqlState::READ_ONLY_TRANSACTION, None),
            mvcc::Error::SnapshotTooOld { .. } => (SqlState::SNAPSHOT_TOO_OLD, Some("begin again")),
            mvcc::Error::TimeTooOld { .. } => (SqlState::SNAPSHOT_TOO_OLD, None),
            mvcc::Error::Future { .. } => (SqlState::INVALID_PARAMETER_VALUE, None),
        };
        let error = Error::new(state, error.to_string());
        Self::Sql(match hint {
            Some(hint) => error.with_hint(hint),
            None => error,
        })
    }
}

impl From<engine_storage::encoding::Error> for Failure {
    fn from(error: engine_storage::encoding::Error) -> Self {
        Self::Storage(error.into())
    }
}

/// Fails with a new error.
pub(crate) fn fail<T>(state: SqlState, message: impl Into<String>) -> Result<T, Failure> {
    Err(Error::new(state, message).into())
}

/// The error of an expression that needs a session, where there is none.
pub(crate) fn no_session() -> Error {
    Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "the expression can only be evaluated in a session")
}
