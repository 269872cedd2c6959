//! The macro for tables of functions.
//!
//! ```text
//! "repeat"(text: Text, count: Integer) -> Text = text.repeat(count as usize);
//! "now"[caller]() -> TimestampTz = caller.now()?;
//! "array_append"(array: Any, value: Any) -> First, with_nulls = …;
//! ```
//!
//! A parameter names a variant of `Value`, and gets its content. `Any` and `Common` get the value itself, and the kinds of arrays
//! get their elements. `..rest` takes any further arguments. The result is anything that converts to a `Value`. An operator is a
//! function whose name is its symbol. A function that returns rows has `Rows` before its parameters, and gives an iterator of
//! results. A function with a caller is stable, and one without is immutable, unless it is marked `immutable`, `stable` or `volatile`.
//! One that writes its arguments as texts is marked `of_texts`. [`super::effects`] has further flags, such as `total`.

macro_rules! functions {
    ($($name:literal $($rows:ident)? $([$caller:pat])? ($($arg:ident: $kind:ident),* $(,)? $(..$rest:ident: $more:ident)?)
        -> $result:ident $(, $flag:ident)* = $body:expr;)*) => {
        &[$($crate::functions::Scalar::of(
            $name,
            &[$(functions!(@argument $kind)),*],
            functions!(@rest $($more)?),
            functions!(@result $result),
            functions!(@code $($rows)? [$($caller)?] args {
                #[allow(irrefutable_let_patterns, clippy::redundant_at_rest_pattern, reason = "some take any arguments")]
                let [$($arg,)* $($rest @ ..)?] = args else { Err($crate::functions::mismatch($name, args))? };
                $(let $arg = functions!(@take $kind $arg).ok_or_else(|| $crate::functions::mismatch($name, args))?;)*
                $body
            }),
        )$(.$flag())*),*]
    };
    (@code [] $args:ident $body:block) => { $crate::functions::Code::Plain(|$args| Ok(Into::into($body))) };
    (@code [$caller:pat] $args:ident $body:block) => {
        $crate::functions::Code::Caller(|$caller, $args| Ok(Into::into($body)))
    };
    (@code Rows [$caller:pat] $args:ident $body:block) => {
        $crate::functions::Code::Rows(|$caller, $args| Ok(Box::new($body)))
    };
    (@code Rows [] $args:ident $body:block) => { functions!(@code Rows [_] $args $body) };
    (@rest) => { None };
    (@rest $kind:ident) => { Some(functions!(@argument $kind)) };
    (@argument Any) => { $crate::functions::Argument::Any };
    (@argument Common) => { $crate::functions::Argument::Common };
    (@argument Array) => { $crate::functions::Argument::Array };
    (@argument ArrayOrNull) => { $crate::functions::Argument::Array };
    (@argument $kind:ident) => { $crate::functions::Argument::Is(functions!(@type $kind)) };
    (@result Common) => { $crate::functions::Output::Common };
    (@result Array) => { $crate::functions::Output::Array };
    (@result First) => { $crate::functions::Output::First };
    (@result $kind:ident) => { $crate::functions::Output::Is(functions!(@type $kind)) };
    (@type Texts) => { $crate::types::DataType::Array($crate::types::Element::Text) };
    (@type Int4s) => { $crate::types::DataType::Array($crate::types::Element::Int4) };
    (@type Integers) => { $crate::types::DataType::Array($crate::types::Element::Integer) };
    (@type Floats) => { $crate::types::DataType::Array($crate::types::Element::Float) };
    (@type $kind:ident) => { $crate::types::DataType::$kind };
    (@take Any $arg:ident) => { Some(*$arg) };
    (@take Common $arg:ident) => { Some(*$arg) };
    (@take ArrayOrNull $arg:ident) => { Some(functions!(@take Array $arg)) };
    (@take Texts $arg:ident) => { functions!(@take Array $arg) };
    (@take Array $arg:ident) => { functions!(@borrow Array $arg).map(|content| &**content) };
    (@take Text $arg:ident) => { functions!(@borrow Text $arg).map(|content| &**content) };
    (@take Bytes $arg:ident) => { functions!(@borrow Bytes $arg).map(|content| &**content) };
    (@take Json $arg:ident) => { functions!(@borrow Json $arg).map(|content| &**content) };
    (@take Jsonb $arg:ident) => { functions!(@borrow Jsonb $arg).map(|content| &**content) };
    (@take Numeric $arg:ident) => { functions!(@borrow Numeric $arg) };
    (@take Floats $arg:ident) => { functions!(@take Array $arg) };
    (@take TsVector $arg:ident) => { functions!(@special TsVector $arg) };
    (@take TsQuery $arg:ident) => { functions!(@special TsQuery $arg) };
    (@take Inet $arg:ident) => { functions!(@special Inet $arg) };
    (@take Cidr $arg:ident) => { functions!(@special Cidr $arg) };
    (@take CiText $arg:ident) => { functions!(@special CiText $arg) };
    (@take Ltree $arg:ident) => { functions!(@special Ltree $arg) };
    (@take $kind:ident $arg:ident) => { functions!(@borrow $kind $arg).copied() };
    (@special $kind:ident $arg:ident) => {
        functions!(@borrow Special $arg).and_then(|special| {
            if let $crate::types::special::Special::$kind(content) = &**special { Some(content) } else { None }
        })
    };
    (@borrow $kind:ident $arg:ident) => {
        if let $crate::types::Value::$kind(content) = $arg { Some(content) } else { None }
    };
}

pub(crate) use functions;
