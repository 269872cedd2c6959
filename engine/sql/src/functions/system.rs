//! Functions of PostgreSQL's system catalog, as `psql` and drivers call them. Those that read the catalog are in
//! `functions::lookup`.

use super::{Argument, Output, Scalar, mismatch};
use crate::error::Error;
use crate::types::{DataType, Value};

const INTEGER: Argument = Argument::INTEGER;
const TEXT: Argument = Argument::TEXT;
const BOOLEAN: Argument = Argument::BOOLEAN;
const ANY: Argument = Argument::Any;

pub(super) static FUNCTIONS: &[Scalar] = &[
    // All schemas that can have these are in the search path.
    Scalar::new("pg_collation_is_visible", &[INTEGER], DataType::Boolean, yes).stable(),
    Scalar::new("pg_conversion_is_visible", &[INTEGER], DataType::Boolean, yes).stable(),
    Scalar::new("pg_opclass_is_visible", &[INTEGER], DataType::Boolean, yes).stable(),
    Scalar::new("pg_operator_is_visible", &[INTEGER], DataType::Boolean, yes).stable(),
    Scalar::new("pg_opfamily_is_visible", &[INTEGER], DataType::Boolean, yes).stable(),
    Scalar::new("pg_statistics_obj_is_visible", &[INTEGER], DataType::Boolean, yes).stable(),
    Scalar::new("pg_ts_config_is_visible", &[INTEGER], DataType::Boolean, yes).stable(),
    Scalar::new("pg_ts_dict_is_visible", &[INTEGER], DataType::Boolean, yes).stable(),
    Scalar::new("pg_ts_parser_is_visible", &[INTEGER], DataType::Boolean, yes).stable(),
    Scalar::new("pg_ts_template_is_visible", &[INTEGER], DataType::Boolean, yes).stable(),
    Scalar::new("pg_relation_is_publishable", &[ANY], DataType::Boolean, yes).stable(),
    Scalar::new("pg_encoding_to_char", &[INTEGER], DataType::Text, |_| Ok("UTF8".into())).total().stable(),
    Scalar::new("pg_char_to_encoding", &[TEXT], DataType::Int4, |args| {
        Ok(if matches!(args, [Value::Text(name)] if name.replace('-', "").eq_ignore_ascii_case("utf8")) {
            6
        } else {
            -1
        }
        .into())
    })
    .stable(),
    Scalar::new("getdatabaseencoding", &[], DataType::Text, |_| Ok("UTF8".into())).stable(),
    // Features that Orrery lacks.
    Scalar::new("shobj_description", &[INTEGER, TEXT], DataType::Text, none).stable(),
    Scalar::new("pg_size_pretty", &[Argument::FLOAT], DataType::Text, size),
    Scalar::new("pg_get_partition_constraintdef", &[INTEGER], DataType::Text, none).stable(),
    Scalar::new("pg_get_partkeydef", &[INTEGER], DataType::Text, none).stable(),
    Scalar::new("pg_get_ruledef", &[INTEGER, BOOLEAN], DataType::Text, none).stable(),
    Scalar::new("pg_get_statisticsobjdef_columns", &[INTEGER], DataType::Text, none).stable(),
    Scalar::new("pg_partition_ancestors", &[ANY], DataType::Integer, none).stable(),
    Scalar::new("pg_tablespace_location", &[INTEGER], DataType::Text, |_| Ok("".into())).stable(),
    Scalar::new("pg_is_in_recovery", &[], DataType::Boolean, |_| Ok(false.into())).stable(),
    Scalar::new("current_database", &[], DataType::Text, |_| Ok("orrery".into())).stable(),
    Scalar::new("current_catalog", &[], DataType::Text, |_| Ok("orrery".into())).stable(),
    // `&`, `|` and `#`.
    Scalar::new("int8and", &[INTEGER, INTEGER], DataType::Integer, |args| bits(args, |a, b| a & b)),
    Scalar::new("int8or", &[INTEGER, INTEGER], DataType::Integer, |args| bits(args, |a, b| a | b)),
    Scalar::new("int8xor", &[INTEGER, INTEGER], DataType::Integer, |args| bits(args, |a, b| a ^ b)),
    // Drivers look for the number of the version behind "PostgreSQL".
    Scalar::general("version", &[], None, Output::Is(DataType::Text), |_| {
        Ok(format!("PostgreSQL {}", crate::VERSION).into())
    })
    .stable(),
];

#[expect(clippy::unnecessary_wraps, reason = "as all functions")]
fn yes(_: &[&Value]) -> Result<Value, Error> {
    Ok(Value::Boolean(true))
}

#[expect(clippy::unnecessary_wraps, reason = "as all functions")]
fn none(_: &[&Value]) -> Result<Value, Error> {
    Ok(Value::Null)
}

fn bits(args: &[&Value], operator: fn(i64, i64) -> i64) -> Result<Value, Error> {
    match args {
        [Value::Integer(a), Value::Integer(b)] => Ok(Value::Integer(operator(*a, *b))),
        _ => Err(mismatch("the operator", args)),
    }
}

/// A number of bytes in the largest unit that leaves at least ten of it, as PostgreSQL shows it.
fn size(args: &[&Value]) -> Result<Value, Error> {
    let [Value::Float(bytes)] = args else { return Err(mismatch("pg_size_pretty", args)) };
    let mut size = *bytes;
    for unit in ["bytes", "kB", "MB", "GB", "TB"] {
        if size.abs() < 10_240.0 {
            return Ok(format!("{:.0} {unit}", size.round()).into());
        }
        size /= 1024.0;
    }
    Ok(format!("{:.0} PB", size.round()).into())
}
