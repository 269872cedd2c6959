//! Decides between a built-in function and a routine of the user with its name, as PostgreSQL does.
//!
//! There, both compete like overloads: the user's `sqrt(int)` takes `sqrt(4)`, because the built-in one needs a conversion. Our own
//! signatures cannot tell, because they are wider. Our `left(text, bigint)` needs a conversion for `left('ab', 1)`, and PostgreSQL's
//! `left(text, int)` does not. So `signatures.txt` has those of PostgreSQL.
//!
//! Most calls fit one of these exactly, and then the catalog is not read.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use super::routine::named;
use super::{Binder, Result, Typed};
use crate::error::{Error, SqlState};
use crate::functions::Registry;
use crate::names::{QualifiedName, is_system};
use crate::schema::{Declared, Modifiers, Routine};
use crate::syntax::ast;
use crate::system::{is_of_extension, type_named};
use crate::types::DataType;

/// The types that a conversion prefers among those of their kind.
const PREFERRED: [DataType; 7] = {
    use DataType::{Boolean, Float, Inet, Interval, Oid, Text, TimestampTz};
    [Text, Float, Oid, Boolean, TimestampTz, Interval, Inet]
};

/// How well a function fits a call. The better one is greater, and the fields count in their order.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// Whether each parameter has the very type of its argument, even where that is a domain.
    is_identical: bool,
    /// The arguments that need no conversion.
    exact: usize,
    /// The arguments that are converted to a preferred type.
    preferred: usize,
    /// The literals that become texts.
    texts: usize,
    /// The literals that get a preferred type.
    preferred_literals: usize,
}

impl Rank {
    /// `types` has that of each argument's parameter; `None` takes any type.
    fn of(args: &[Typed], types: &[Option<DataType>]) -> Self {
        let mut rank = Self::default();
        for (arg, to) in args.iter().zip(types).filter_map(|(arg, to)| Some((arg, (*to)?))) {
            let is_preferred = usize::from(PREFERRED.contains(&to));
            match arg.argument() {
                Some(from) if from.oid() == to.oid() => rank.exact += 1,
                Some(_) => rank.preferred += is_preferred,
                None => {
                    rank.texts += usize::from(to == DataType::Text);
                    rank.preferred_literals += is_preferred;
                }
            }
        }
        rank
    }
}

/// What a parameter of a built-in function takes.
#[derive(Clone, Copy)]
enum Takes {
    Any,
    Array,
    Type(DataType),
}

struct Signature {
    parameters: Vec<Takes>,
    /// Whether further arguments are like the last one.
    repeats: bool,
}

impl Signature {
    /// Reads `(text,any,...)`.
    fn read(list: &str) -> Self {
        let mut names: Vec<&str> = list.trim_matches(['(', ')']).split_terminator(',').collect();
        let repeats = names.pop_if(|last| *last == "...").is_some();
        let takes = |name| match name {
            "any" => Takes::Any,
            "array" => Takes::Array,
            name => Takes::Type(type_named(name).expect("signatures.txt has only types of Orrery")),
        };
        Self { parameters: names.into_iter().map(takes).collect(), repeats }
    }
}

fn signatures(function: &str) -> Option<&'static [Signature]> {
    static ALL: LazyLock<BTreeMap<&str, Vec<Signature>>> = LazyLock::new(|| {
        let lines = include_str!("signatures.txt").lines().filter(|line| !line.starts_with('#'));
        let lines = lines.filter_map(|line| line.split_once(' '));
        lines.map(|(name, lists)| (name, lists.split(' ').map(Signature::read).collect())).collect()
    });
    ALL.get(function).map(Vec::as_slice)
}

impl Binder<'_> {
    /// Whether a routine could come before the built-in function of a call. A stored text has the schema if one did.
    pub(super) fn may_have_rival(&self, call: &ast::Call) -> bool {
        self.is_strict() && self.may_be_own(call) && signatures(&call.name).is_some()
    }

    /// Binds a call as a routine of the user, if PostgreSQL would prefer that to its built-in function.
    #[inline(never)]
    pub(super) fn rival(&self, call: &ast::Call, args: &[Typed]) -> Result<Option<Typed>> {
        if !self.may_have_rival(call) || call.args.iter().any(|arg| named(arg).0.is_some()) {
            return Ok(None);
        }
        let built_in =
            signatures(&call.name).into_iter().flatten().filter_map(|own| self.rank_of_built_in(own, args)).max();
        let earlier = self.catalog.before_built_in();
        let is_perfect = |rank: Rank| rank.exact + rank.texts == args.len() && !args.iter().any(has_domain);
        if earlier.is_empty() && built_in.is_some_and(is_perfect) {
            return Ok(None);
        }
        for schema in self.catalog.searched_for_routines()? {
            for routine in self.routines(&QualifiedName::of_routine(&schema, &call.name))? {
                let rank = self.rank_of_routine(&routine, call, args)?;
                if rank > built_in || rank.is_some() && rank == built_in && earlier.contains(&schema) {
                    return self.spelled_routine(call, args);
                }
            }
        }
        Ok(None)
    }

    /// Whether a schema of the search path has a routine with this name.
    pub(super) fn has_routine(&self, name: &str) -> Result<bool> {
        for schema in self.catalog.searched_for_routines()? {
            if !self.routines(&QualifiedName::of_routine(&schema, name))?.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// `None` if it does not fit.
    fn rank_of_built_in(&self, Signature { parameters, repeats }: &Signature, args: &[Typed]) -> Option<Rank> {
        if args.len() < parameters.len() || args.len() > parameters.len() && !repeats {
            return None;
        }
        let datatype = |(at, arg): (usize, &Typed)| match *parameters.get(at).or(parameters.last())? {
            Takes::Any => Some(None),
            Takes::Array => arg.argument().is_none_or(DataType::is_array).then_some(None),
            Takes::Type(to) => self.cost(arg, to).map(|_| Some(to)),
        };
        let rank = Rank::of(args, &args.iter().enumerate().map(datatype).collect::<Option<Vec<_>>>()?);
        Some(Rank { is_identical: rank.exact == args.len() && !args.iter().any(has_domain), ..rank })
    }

    fn rank_of_routine(&self, routine: &Routine, call: &ast::Call, args: &[Typed]) -> Result<Option<Rank>> {
        let Some(fit) = self.fit(routine, call, args)? else { return Ok(None) };
        let (mut types, mut has_same_domains) = (Vec::new(), true);
        for ((arg, place), conversion) in args.iter().zip(fit.places).zip(fit.conversions) {
            let declared = &routine.arguments().nth(place).expect("the call fits").datatype;
            let is_generic = matches!(declared, Declared::AnyElement | Declared::AnyArray);
            // Where the argument has no domain, the built-in function for its type comes first.
            let is_loose = is_generic || matches!(declared, Declared::Domain(_)) && !has_domain(arg);
            types.push(conversion.or(arg.argument()).filter(|_| !is_loose));
            has_same_domains &= match declared {
                Declared::Domain(_) => arg.modifiers == Modifiers::of_type(&self.actual(declared, None)?),
                _ => !has_domain(arg),
            };
        }
        let rank = Rank::of(args, &types);
        Ok(Some(Rank { is_identical: rank.exact == args.len() && has_same_domains, ..rank }))
    }

    /// Fails if a call that no routine fits has a user's schema, unless it means the function of an extension or a plugin.
    #[inline(never)]
    pub(super) fn check_built_in_has_schema(&self, call: &ast::Call, args: &[Typed]) -> Result<()> {
        let Some(schema) = call.schema.as_deref().filter(|schema| !is_system(schema)) else { return Ok(()) };
        let name = &call.name;
        if !self.is_strict() || !self.catalog.is_of_session() || !Registry::is_reserved(name) {
            return Ok(());
        }
        // `citext` overloads the functions for texts.
        if is_of_extension(name) || args.iter().any(|arg| arg.datatype == Some(DataType::CiText)) {
            return Ok(());
        }
        let message = format!("there is no function {schema}.{name} for these arguments");
        Err(Error::new(SqlState::UNDEFINED_FUNCTION, message)
            .with_hint("write the built-in one without a schema")
            .into())
    }
}

fn has_domain(arg: &Typed) -> bool {
    arg.datatype.is_some_and(|of| arg.modifiers.column("", of).details.domain.is_some())
}
