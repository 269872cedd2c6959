//! Functions whose results come from the session or the catalog: random values, sequences and enums.

use super::{Caller, Scalar, functions};
use crate::error::{Error, Failure, SqlState};
use crate::names::QualifiedName;
use crate::schema::sequence::{Position, Sequence};
use crate::schema::{Privilege, Rule};
use crate::syntax::ast::Setting;
use crate::types::{Interval, Value};

pub(super) static FUNCTIONS: &[Scalar] = functions! {
    "random"[caller]() -> Float, volatile = (caller.inputs()?.random() >> 75) as f64 / (1_u64 << 53) as f64;
    "gen_random_uuid"[caller]() -> Uuid, volatile = uuid(caller)?;
    "uuid_generate_v4"[caller]() -> Uuid, volatile = uuid(caller)?;
    "statement_timestamp"[caller]() -> TimestampTz = caller.inputs()?.statement_time()?;
    // The time does not advance while a statement runs.
    "clock_timestamp"[caller]() -> TimestampTz, volatile = caller.inputs()?.statement_time()?;
    "nextval"[caller](name: Text) -> Integer, volatile, changes_sequence =
        caller.inputs()?.next_value(to_change(name, caller)?, caller.txn()?)?;
    "setval"[caller](name: Text, last: Integer) -> Integer, volatile, changes_sequence =
        caller.inputs()?.set_value(to_set(name, caller)?, Position { last, is_used: true }, caller.txn()?)?;
    "setval"[caller](name: Text, last: Integer, is_used: Boolean) -> Integer, volatile, changes_sequence =
        caller.inputs()?.set_value(to_set(name, caller)?, Position { last, is_used }, caller.txn()?)?;
    "currval"[caller](name: Text) -> Integer, volatile = current_value(caller.catalog()?.sequence(name)?, caller)?;
    "lastval"[caller]() -> Integer, volatile = current_value(caller.inputs()?.last_sequence()?, caller)?;
    "pg_get_serial_sequence"[caller](table: Text, column: Text) -> Text = caller.catalog()?.sequence_of(table, column)?;
    "current_setting"[caller](name: Text) -> Text = setting(caller, name, false)?;
    "current_setting"[caller](name: Text, is_optional: Boolean) -> Text = setting(caller, name, is_optional)?;
    "set_config"[caller](name: Text, value: Text, local: Boolean) -> Text, volatile, changes_setting =
        set(caller, name, value, local)?;
    "current_schema"[caller]() -> Text, total = caller.catalog()?.current_schemas(false)?.into_iter().next();
    "current_schemas"[caller](with_implicit: Boolean) -> Texts, total =
        caller.catalog()?.current_schemas(with_implicit)?.into_iter().map(Value::from).collect::<Vec<_>>();
    "current_query"[caller]() -> Text, volatile = caller.inputs()?.query().map(|text| Value::from(&*text));
    "current_user"[caller]() -> Text = caller.catalog()?.user()?.name;
    "current_role"[caller]() -> Text = caller.catalog()?.user()?.name;
    "session_user"[caller]() -> Text = caller.catalog()?.session_user()?.name;
    // The binder calls the rest. A name with a space cannot be that of a program's function.
    // The value stays the same. Whatever reads its text is stable.
    "in local time"[caller](value: Common) -> Common, immutable = value.shown_in(caller.zone()?);
    "as shown"[caller](value: Common) -> Common = value.shown_to(caller)?;
    "with digits"(value: Common, precision: Integer, scale: Integer) -> Common =
        value.fit((precision as u16, scale as i16))?;
    "within length"(texts: Common, length: Integer) -> Common = within_length(texts.clone(), length as u64)?;
    "cut elements"(texts: Common, length: Integer) -> Common = texts.cut(length as usize);
    "padded"(text: Text, length: Integer) -> Text = super::check_length(length as usize).map(|()| padded(text, length))?;
    "padded"(texts: Texts, length: Integer) -> Texts = {
        super::check_length(texts.len().saturating_mul(length as usize))?;
        let pad = |text: &Value| if let Value::Text(text) = text { padded(text, length) } else { Value::Null };
        Value::Array(texts.iter().map(pad).collect())
    };
    "with spaces"(value: Any) -> Text = value.with_spaces(0, crate::types::DataType::Text);
    "padded fields"(row: Any, lengths: Array) -> First = padded_fields(row, lengths)?;
    "grouping"(.._keys: Any) -> Int4, with_nulls =
        Err::<Value, _>(Error::new(SqlState::GROUPING_ERROR, "GROUPING needs a query with GROUP BY"))?;
    "second value"(_first: Any, second: Common) -> Common, with_nulls = second.clone();
    "narrow shift"(n: Integer, bits: Integer, is_left: Boolean, is_short: Boolean) -> Integer = {
        let n = if is_left { i32::wrapping_shl } else { i32::wrapping_shr }(n as i32, bits as u32);
        if is_short { i64::from(n as i16) } else { i64::from(n) }
    };
    "time part"(of: Interval) -> Interval = Interval { micros: of.micros, ..Interval::default() };
    "forget sequences"[caller]() -> Boolean, volatile = caller.inputs()?.forget_current_values();
    "last value"[caller](name: Text) -> Integer = position(caller, name)?.last;
    "is called"[caller](name: Text) -> Boolean = position(caller, name)?.is_used;
    "round float"(x: Float) -> Float = x.round_ties_even();
    "check domain"(value: Common, violated: Any, domain: Any, forbids_null: Any) -> Common, with_nulls =
        check_domain(value, violated, domain, forbids_null)?;
};

fn padded(text: &str, length: i64) -> Value {
    (text.to_string() + &" ".repeat((length as usize).saturating_sub(text.chars().count()))).into()
}

/// Unlike a CAST to `VARCHAR(length)`, this cuts nothing but spaces.
fn within_length(mut texts: Value, length: u64) -> Result<Value, Error> {
    if texts.fit_length(length) {
        return Ok(texts);
    }
    Err(Error::new(SqlState::STRING_TOO_LONG, format!("the value is too long for type VARCHAR({length})")))
}

/// A random UUID: version 4, variant 1.
fn uuid(caller: Caller<'_>) -> Result<Value, Error> {
    let mut bytes = caller.inputs()?.random().to_be_bytes();
    (bytes[6], bytes[8]) = (bytes[6] & 0x0f | 0x40, bytes[8] & 0x3f | 0x80);
    Ok(Value::Uuid(bytes))
}

fn current_value(sequence: Sequence, caller: Caller<'_>) -> Result<i64, Failure> {
    let sequence = to_use(sequence, &[Privilege::Usage, Privilege::Select], caller)?;
    Ok(caller.inputs()?.current_value(&sequence)?)
}

/// The sequence, if the user has one of these privileges on it.
fn to_use(sequence: Sequence, privileges: &[Privilege], caller: Caller<'_>) -> Result<Sequence, Failure> {
    let catalog = caller.catalog()?;
    let user = catalog.user()?;
    // Whoever may insert into a table may use the sequences of its columns.
    let table = sequence.owner.filter(|_| privileges.contains(&Privilege::Usage));
    let others = privileges[1..].iter().map(|&privilege| (privilege, sequence.id));
    for (privilege, id) in others.chain(table.map(|(table, _)| (Privilege::Insert, table))) {
        if catalog.permits(&user, privilege, id)? {
            return Ok(sequence);
        }
    }
    catalog.require(privileges[0], sequence.id, &sequence.name).map(|()| sequence)
}

fn writable(name: &str, privileges: &[Privilege], caller: Caller<'_>) -> Result<Sequence, Failure> {
    let sequence = to_use(caller.catalog()?.sequence(name)?, privileges, caller)?;
    if caller.is_read_only_in(&sequence.name.schema)? {
        let message = "cannot change a sequence in a read-only transaction";
        return Err(Error::new(SqlState::READ_ONLY_TRANSACTION, message).into());
    }
    Ok(sequence)
}

fn to_change(name: &str, caller: Caller<'_>) -> Result<Sequence, Failure> {
    writable(name, &[Privilege::Usage, Privilege::Update], caller)
}

fn to_set(name: &str, caller: Caller<'_>) -> Result<Sequence, Failure> {
    writable(name, &[Privilege::Update], caller)
}

/// `violated` is the name of the first CHECK that is false, or NULL.
fn check_domain(value: &Value, violated: &Value, domain: &Value, forbids_null: &Value) -> Result<Value, Error> {
    let domain = || QualifiedName::from_sql(&domain.to_string());
    match (value, violated, forbids_null) {
        (Value::Null, _, Value::Boolean(true)) => Err(Rule::DomainNotNull { domain: domain() }.violation()),
        (_, Value::Null, _) => Ok(value.clone()),
        _ => Err(Rule::DomainCheck { domain: domain(), name: violated.to_string() }.violation()),
    }
}

fn position(caller: Caller<'_>, name: &str) -> Result<Position, Failure> {
    caller.inputs()?.position(&caller.catalog()?.sequence(name)?, caller.txn()?)
}

fn setting(caller: Caller<'_>, name: &str, is_optional: bool) -> Result<Option<String>, Error> {
    match caller.txn().map(|_| caller.setting(name))? {
        None if !is_optional => Err(Error::new(SqlState::UNDEFINED_OBJECT, format!("there is no setting {name:?}"))),
        found => Ok(found),
    }
}

fn set(caller: Caller<'_>, name: &str, value: &str, local: bool) -> Result<Option<String>, Failure> {
    let setting = Setting { name: Some(name.to_ascii_lowercase()), value: Some(value.into()), local };
    caller.set(setting)?;
    Ok(caller.setting(name))
}

/// A row whose CHAR fields have their padding. A length of 0 stands for a field of another type.
fn padded_fields(row: &Value, lengths: &[Value]) -> Result<Value, Error> {
    let Value::Record(record) = row else { return Err(super::mismatch("padded fields", &[row])) };
    let mut values = record.values.clone();
    for (value, length) in values.iter_mut().zip(lengths) {
        if let Value::Integer(length @ 1..) = *length {
            super::check_length(value.parts().len().max(1).saturating_mul(length as usize))?;
            *value = value.with_spaces(length as usize, crate::types::DataType::Padded);
        }
    }
    Ok(Value::Record(crate::types::Record { names: record.names.clone(), values }.into()))
}
