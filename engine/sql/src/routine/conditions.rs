//! The names of errors in RAISE and EXCEPTION, and which errors a handler catches.

use crate::error::{Error, SqlState};

/// PostgreSQL's names for the states that occur here, and for some that programs often raise.
const NAMES: &str = "\
    active_sql_transaction=25001 ambiguous_column=42702 ambiguous_function=42725 array_subscript_error=2202E \
    assert_failure=P0004 cannot_coerce=42846 cardinality_violation=21000 case_not_found=20000 \
    character_not_in_repertoire=22021 check_violation=23514 connection_failure=08006 data_exception=22000 \
    datatype_mismatch=42804 datetime_field_overflow=22008 deadlock_detected=40P01 \
    dependent_objects_still_exist=2BP01 disk_full=53100 division_by_zero=22012 duplicate_alias=42712 \
    duplicate_column=42701 duplicate_database=42P04 duplicate_function=42723 duplicate_object=42710 \
    duplicate_schema=42P06 duplicate_table=42P07 error_in_assignment=22005 exclusion_violation=23P01 \
    feature_not_supported=0A000 foreign_key_violation=23503 function_executed_no_return_statement=2F005 \
    generated_always=428C9 grouping_error=42803 in_failed_sql_transaction=25P02 insufficient_privilege=42501 \
    integrity_constraint_violation=23000 internal_error=XX000 invalid_argument_for_logarithm=2201E \
    invalid_argument_for_power_function=2201F invalid_authorization_specification=28000 \
    invalid_column_reference=42P10 invalid_datetime_format=22007 invalid_escape_sequence=22025 \
    invalid_foreign_key=42830 invalid_function_definition=42P13 invalid_json_text=22032 invalid_name=42602 \
    invalid_object_definition=42P17 invalid_parameter_value=22023 invalid_password=28P01 \
    invalid_preceding_or_following_size=22013 invalid_recursion=42P19 invalid_regular_expression=2201B \
    invalid_row_count_in_limit_clause=2201W invalid_row_count_in_result_offset_clause=2201X \
    invalid_savepoint_specification=3B001 invalid_schema_name=3F000 invalid_table_definition=42P16 \
    invalid_text_representation=22P02 invalid_transaction_termination=2D000 io_error=58030 lock_not_available=55P03 \
    name_too_long=42622 no_active_sql_transaction=25P01 no_data_found=P0002 not_null_violation=23502 \
    null_value_not_allowed=22004 numeric_value_out_of_range=22003 object_in_use=55006 \
    object_not_in_prerequisite_state=55000 out_of_memory=53200 plpgsql_error=P0000 program_limit_exceeded=54000 \
    query_canceled=57014 raise_exception=P0001 read_only_sql_transaction=25006 restrict_violation=23001 \
    sequence_generator_limit_exceeded=2200H serialization_failure=40001 snapshot_too_old=72000 \
    sql_json_member_not_found=2203A stacked_diagnostics_accessed_without_active_handler=0Z002 \
    statement_completion_unknown=40003 statement_too_complex=54001 string_data_length_mismatch=22026 \
    string_data_right_truncation=22001 substring_error=22011 syntax_error=42601 \
    syntax_error_or_access_rule_violation=42000 too_many_rows=P0003 transaction_rollback=40000 \
    triggered_action_exception=09000 triggered_data_change_violation=27000 undefined_column=42703 \
    undefined_file=58P01 undefined_function=42883 undefined_object=42704 undefined_parameter=42P02 \
    undefined_table=42P01 unique_violation=23505 windowing_error=42P20 wrong_object_type=42809";

/// The session handles these states itself, and runs the statement again.
const OF_SESSION: [SqlState; 2] = [SqlState::LOCKS_FIRST, SqlState::SEQUENCE_FIRST];
/// A statement cannot go on after these.
const FINAL: [SqlState; 3] = [SqlState::QUERY_CANCELED, SqlState::SNAPSHOT_TOO_OLD, SqlState::DISK_FULL];

/// The state for a name or a code.
pub(super) fn state(name: &str) -> Result<SqlState, Error> {
    let code = NAMES.split(' ').find_map(|entry| entry.strip_prefix(name)?.strip_prefix('='));
    SqlState::from_code(code.unwrap_or(name)).filter(|state| !OF_SESSION.contains(state)).ok_or_else(|| {
        Error::new(SqlState::UNDEFINED_OBJECT, format!("there is no condition {name:?}"))
            .with_hint("write its code, as in SQLSTATE '22012'")
    })
}

/// Whether a handler for `condition` catches a state. `None` is OTHERS, and a code that ends in 000 is a class.
pub(super) fn catches(condition: Option<SqlState>, state: SqlState) -> bool {
    match condition.as_ref().map(SqlState::code) {
        _ if OF_SESSION.contains(&state) || FINAL.contains(&state) => false,
        None => state != SqlState::ASSERT_FAILURE,
        Some(code) => state.code().starts_with(code.strip_suffix("000").unwrap_or(code)),
    }
}
