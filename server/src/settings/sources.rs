//! Where values come from, and which one counts: a flag, then a variable, then ALTER SYSTEM, then the file.
//!
//! Each source becomes a list of assignments. All of them are checked, also those that a later one overrides.

use std::ffi::{OsStr, OsString};
use std::fmt;
use std::path::PathBuf;

use engine::sql::{SessionDefault, nearest};

use super::error::Error;
use super::{Change, DEFINITIONS, Definition, Settings, sessions};

const PREFIX: &str = "ORRERY_";

/// The variable that stands for `--config`.
pub const CONFIG_VARIABLE: &str = "ORRERY_CONFIG";

/// Variables with the prefix that are no settings.
const OTHER_VARIABLES: [&str; 2] = [CONFIG_VARIABLE, "ORRERY_REVISION"];

/// What the program has been started with.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Sources {
    /// A TOML file.
    pub file: Option<PathBuf>,
    /// The whole environment.
    pub variables: Vec<(OsString, OsString)>,
    pub flags: Vec<(&'static Definition, OsString)>,
}

/// The place of a value.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Origin {
    File { path: PathBuf, line: usize },
    Statement,
    Variable(String),
    Flag(String),
}

/// A value that its setting allows.
#[derive(Clone, Debug)]
pub(super) struct Assignment {
    content: Content,
    pub origin: Origin,
}

#[derive(Clone, Debug)]
enum Content {
    Server { definition: &'static Definition, value: OsString },
    Sessions { name: String, value: String },
}

/// The assignments of all sources.
#[derive(Clone, Debug, Default)]
pub(super) struct Layers {
    pub file: Vec<Assignment>,
    pub altered: Vec<Assignment>,
    /// The variables, and then the flags.
    pub given: Vec<Assignment>,
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File { path, line } => write!(f, "{}:{line}", path.display()),
            Self::Statement => f.write_str("ALTER SYSTEM"),
            Self::Variable(name) => write!(f, "the variable {name}"),
            Self::Flag(name) => write!(f, "the flag --{name}"),
        }
    }
}

impl Definition {
    pub fn flag(&self) -> String {
        self.name.replace('_', "-")
    }

    pub fn variable(&self) -> String {
        format!("{PREFIX}{}", self.name.to_ascii_uppercase())
    }

    /// The error suggests a similar name, as a user of this origin would write it.
    pub(super) fn find(name: &str, origin: &Origin) -> Result<&'static Self, Error> {
        DEFINITIONS.iter().find(|definition| definition.name == name).ok_or_else(|| {
            let names = DEFINITIONS.iter().map(|definition| definition.name).chain(SessionDefault::names());
            let hint = match (nearest(&name.to_ascii_lowercase().replace('-', "_"), names), origin) {
                (Some(similar), Origin::Variable(_)) => {
                    format!("did you mean {PREFIX}{}?", similar.to_ascii_uppercase())
                }
                (Some(similar), _) => format!("did you mean {similar:?}?"),
                (None, _) => "`orrery serve --help` lists the settings".into(),
            };
            Error::wrong(origin, format!("there is no setting {name:?}"), hint)
        })
    }
}

impl Assignment {
    pub fn new(definition: &'static Definition, value: &OsStr, origin: Origin) -> Result<Self, Error> {
        if (definition.set)(&mut Settings::default(), value).is_none() {
            let problem = format!("{} cannot be {:?}", definition.name, value.to_string_lossy());
            return Err(Error::wrong(&origin, problem, format!("it must be {}", (definition.allowed)())));
        }
        Ok(Self { content: Content::Server { definition, value: value.into() }, origin })
    }

    /// For a setting of the server or of its sessions.
    pub fn named(name: &str, value: &OsStr, origin: Origin) -> Result<Self, Error> {
        // SQL folds these names, and PostgreSQL spells some with capitals.
        let folded = name.to_ascii_lowercase();
        if !sessions::is_setting(&folded) {
            return Self::new(Definition::find(name, &origin)?, value, origin);
        }
        let value = sessions::checked_value(&folded, value, &origin)?;
        Ok(Self { content: Content::Sessions { name: folded, value }, origin })
    }

    pub fn name(&self) -> &str {
        match &self.content {
            Content::Server { definition, .. } => definition.name,
            Content::Sessions { name, .. } => name,
        }
    }

    pub fn is_fixed(&self) -> bool {
        matches!(&self.content, Content::Server { definition, .. } if definition.change == Change::Fixed)
    }

    /// The value as a file keeps it.
    pub fn text(&self) -> String {
        match &self.content {
            Content::Server { definition, .. } => {
                let mut settings = Settings::default();
                self.apply(&mut settings);
                (definition.show)(&settings)
            }
            Content::Sessions { value, .. } => value.clone(),
        }
    }

    pub fn apply(&self, settings: &mut Settings) {
        if let Content::Server { definition, value } = &self.content {
            (definition.set)(settings, value).expect("the value was checked");
        }
    }
}

impl Sources {
    /// See [`Layers::given`].
    pub(super) fn given(&self) -> Result<Vec<Assignment>, Error> {
        let mut given = Vec::new();
        for (variable, value) in &self.variables {
            let variable = variable.to_string_lossy();
            let Some(name) = variable.strip_prefix(PREFIX) else { continue };
            if OTHER_VARIABLES.contains(&&*variable) || is_of_kubernetes(&variable, &value.to_string_lossy()) {
                continue;
            }
            let origin = Origin::Variable(variable.to_string());
            given.push(Assignment::named(&name.to_ascii_lowercase(), value, origin)?);
        }
        for (definition, value) in &self.flags {
            given.push(Assignment::new(definition, value, Origin::Flag(definition.flag()))?);
        }
        Ok(given)
    }
}

/// Whether Kubernetes has set a variable, for a service whose name begins with `orrery`.
fn is_of_kubernetes(variable: &str, value: &str) -> bool {
    let names_port = |(_, rest): (&str, &str)| rest.starts_with(|c: char| c.is_ascii_digit());
    variable.ends_with("_SERVICE_HOST")
        || variable.contains("_SERVICE_PORT")
        || variable.ends_with("_PORT") && value.contains("://")
        || variable.split_once("_PORT_").is_some_and(names_port)
}

impl Layers {
    pub fn resolve(&self) -> Settings {
        let mut settings = Settings::default();
        for assignment in self.file.iter().chain(&self.altered).chain(&self.given) {
            assignment.apply(&mut settings);
        }
        settings
    }

    /// The names and values of the settings that only sessions have. A later one overrides an earlier one.
    pub fn of_sessions(&self) -> impl Iterator<Item = (&str, &str)> {
        self.file.iter().chain(&self.altered).chain(&self.given).filter_map(|assignment| match &assignment.content {
            Content::Sessions { name, value } => Some((name.as_str(), value.as_str())),
            Content::Server { .. } => None,
        })
    }

    /// The flag or the variable that decides a setting.
    pub fn given_origin(&self, name: &str) -> Option<&Origin> {
        self.given.iter().rfind(|assignment| assignment.name() == name).map(|assignment| &assignment.origin)
    }

    /// The source that decides a setting, as `pg_settings` names it.
    pub fn source(&self, name: &str) -> &'static str {
        let has = |layer: &[Assignment]| layer.iter().any(|assignment| assignment.name() == name);
        match self.given_origin(name) {
            Some(Origin::Flag(_)) => "command line",
            Some(_) => "environment variable",
            None if has(&self.altered) => "ALTER SYSTEM",
            None if has(&self.file) => "configuration file",
            None => "default",
        }
    }
}
