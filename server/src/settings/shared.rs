//! The settings of a server that runs, and how they change: by a reload, or by ALTER SYSTEM.
//!
//! A change is whole or nothing. It computes all values that a restart would have, and checks them. Then the settings that can
//! change take theirs, and the others are reported as waiting for a restart.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};

use engine::sql::{self, ServerSetting, ServerSettings, SessionDefault, SqlState};
use engine::storage::Engine;
use tokio::sync::Notify;

use super::error::Error;
use super::sources::{Assignment, Layers, Origin, Sources};
use super::{Change, DEFINITIONS, Definition, Settings, file, sessions};

/// The settings of a server that runs. Clones share them.
#[derive(Clone, Debug)]
pub struct SharedSettings {
    current: Arc<RwLock<Arc<Settings>>>,
    session_defaults: Arc<RwLock<Arc<[SessionDefault]>>>,
    /// Locked during a change. `None` if a program has given the values.
    loaded: Option<Arc<Mutex<Loaded>>>,
    reloads: Arc<Notify>,
}

/// Takes the values after each change.
struct Follower(Box<dyn Fn(&Settings) + Send>);

impl fmt::Debug for Follower {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Follower")
    }
}

#[derive(Debug)]
struct Loaded {
    file: Option<PathBuf>,
    layers: Layers,
    /// The source of each value that is in effect.
    sources: BTreeMap<&'static str, &'static str>,
    followers: Vec<Follower>,
    /// That of the store, once it is open.
    engine: Option<Engine>,
}

impl SharedSettings {
    /// Settings that neither a file nor ALTER SYSTEM changes.
    pub fn new(settings: Settings) -> Self {
        let session_defaults = Arc::new(RwLock::new(sessions::defaults(&settings, None)));
        Self {
            current: Arc::new(RwLock::new(Arc::new(settings))),
            session_defaults,
            loaded: None,
            reloads: Arc::default(),
        }
    }

    /// Reads the sources, and what ALTER SYSTEM has left in the directory that they name.
    pub fn load(sources: &Sources) -> Result<Self, Error> {
        let file = sources.file.as_deref().map(file::read).transpose()?.unwrap_or_default();
        let mut layers = Layers { file, altered: Vec::new(), given: sources.given()? };
        let data = layers.resolve().data;
        if !data.as_os_str().is_empty() {
            layers.altered = file::read_altered(&data)?;
        }
        let settings = layers.resolve();
        settings.check()?;
        let session_defaults = Arc::new(RwLock::new(sessions::defaults(&settings, Some(&layers))));
        let of_values = DEFINITIONS.iter().map(|definition| (definition.name, layers.source(definition.name)));
        let loaded = Loaded {
            file: sources.file.clone(),
            sources: of_values.collect(),
            layers,
            followers: Vec::new(),
            engine: None,
        };
        Ok(Self { loaded: Some(Arc::new(Mutex::new(loaded))), session_defaults, ..Self::new(settings) })
    }

    /// The values of this moment.
    pub fn get(&self) -> Arc<Settings> {
        Arc::clone(&self.current.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Changes the values that a program has [given](Self::new), as a reload would. The simulator has no files to reload.
    ///
    /// # Panics
    ///
    /// If the settings were [loaded](Self::load).
    #[doc(hidden)]
    pub fn replace(&self, settings: Settings) {
        assert!(self.loaded.is_none(), "loaded settings change with their sources");
        *self.session_defaults.write().unwrap_or_else(PoisonError::into_inner) = sessions::defaults(&settings, None);
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(settings);
    }

    /// Calls `follow` after each change, for a setting whose user cannot ask each time. It must not change settings.
    pub fn on_change(&self, follow: impl Fn(&Settings) + Send + 'static) {
        if let Some(mut loaded) = self.loaded() {
            loaded.followers.push(Follower(Box::new(follow)));
        }
    }

    /// Reads the files again. Returns a sentence for each setting that needs a restart, and logs it too. After an error,
    /// no setting has changed. Either way, the server then reads its certificates again.
    pub fn reload(&self) -> Result<Vec<String>, Error> {
        self.reloads.notify_one();
        let Some(mut loaded) = self.loaded() else { return Ok(Vec::new()) };
        let layers = Layers {
            file: loaded.file.as_deref().map(file::read).transpose()?.unwrap_or_default(),
            altered: file::read_altered(&self.get().data)?,
            given: loaded.layers.given.clone(),
        };
        let next = self.next(&layers, loaded.engine)?;
        Ok(self.adopt(&mut loaded, layers, next))
    }

    /// Waits until there was a [reload](Self::reload) since the last such wait. Only one task may use this.
    pub(crate) async fn reload_requested(&self) {
        self.reloads.notified().await;
    }

    /// Tells which engine the store has, so that no change is accepted with which it would not open again.
    pub(crate) fn note_engine(&self, engine: Engine) {
        if let Some(mut loaded) = self.loaded() {
            loaded.engine = Some(engine);
        }
    }

    fn loaded(&self) -> Option<MutexGuard<'_, Loaded>> {
        self.loaded.as_ref().map(|loaded| loaded.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// The values that would be in effect with these layers. Fails also if the server could not start with them.
    fn next(&self, layers: &Layers, engine: Option<Engine>) -> Result<Settings, Error> {
        let (wanted, mut next) = (layers.resolve(), Settings::clone(&self.get()));
        for definition in DEFINITIONS.iter().filter(|definition| definition.change == Change::Reload) {
            (definition.copy)(&mut next, &wanted);
        }
        Settings { engine: wanted.engine.or(engine), ..wanted }.check().and(next.check()).map(|()| next)
    }

    fn adopt(&self, loaded: &mut Loaded, layers: Layers, next: Settings) -> Vec<String> {
        let (before, wanted, mut waiting) = (self.get(), layers.resolve(), Vec::new());
        for &Definition { name, show, .. } in DEFINITIONS {
            let (value, wanted) = (show(&next), show(&wanted));
            if value != show(&before) {
                tracing::info!(setting = name, value, "a setting has changed");
            }
            if value == wanted {
                loaded.sources.insert(name, layers.source(name));
            } else {
                tracing::warn!(setting = name, value, wanted, "a setting needs a restart");
                waiting.push(format!("{name} stays {value} until a restart makes it {wanted}"));
            }
        }
        *self.session_defaults.write().unwrap_or_else(PoisonError::into_inner) =
            sessions::defaults(&next, Some(&layers));
        loaded.layers = layers;
        for Follower(follow) in &loaded.followers {
            follow(&next);
        }
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(next);
        waiting
    }
}

impl ServerSettings for SharedSettings {
    fn list(&self) -> Vec<ServerSetting> {
        let (loaded, current, default) = (self.loaded(), self.get(), Settings::default());
        let wanted = loaded.as_ref().map(|loaded| loaded.layers.resolve());
        let listed = |definition: &Definition| {
            let (value, default) = ((definition.show)(&current), (definition.show)(&default));
            let of_program = if value == default { "default" } else { "override" };
            ServerSetting {
                name: definition.name,
                about: definition.about(),
                source: loaded.as_ref().map_or(of_program, |loaded| loaded.sources[definition.name]),
                is_reloadable: definition.change == Change::Reload,
                awaits_restart: wanted.as_ref().is_some_and(|wanted| (definition.show)(wanted) != value),
                value,
                default,
            }
        };
        DEFINITIONS.iter().map(listed).collect()
    }

    fn alter(&self, name: Option<&str>, value: Option<&str>) -> Result<Vec<String>, sql::Error> {
        let Some(mut loaded) = self.loaded() else {
            return Err(sql::Error::unsupported("ALTER SYSTEM on a server whose program gives its settings"));
        };
        let mut layers = loaded.layers.clone();
        layers.altered.retain(|assignment| name.is_some_and(|name| name != assignment.name()));
        if let Some(name) = name {
            let change = if sessions::is_setting(name) {
                Change::Reload
            } else {
                Definition::find(name, &Origin::Statement).map_err(as_sql(SqlState::UNDEFINED_OBJECT))?.change
            };
            if let Some(value) = value {
                check_alterable(name, change, &layers)?;
                let assignment = Assignment::named(name, value.as_ref(), Origin::Statement);
                layers.altered.push(assignment.map_err(as_sql(SqlState::INVALID_PARAMETER_VALUE))?);
            }
        }
        let next = self.next(&layers, loaded.engine).map_err(as_sql(SqlState::INVALID_PARAMETER_VALUE))?;
        file::write_altered(&next.data, &layers.altered).map_err(as_sql(SqlState::IO_ERROR))?;
        Ok(self.adopt(&mut loaded, layers, next))
    }

    fn reload(&self) -> Result<Vec<String>, sql::Error> {
        Self::reload(self).map_err(as_sql(SqlState::CONFIG_FILE_ERROR))
    }

    fn session_defaults(&self) -> Option<Arc<[SessionDefault]>> {
        Some(Arc::clone(&self.session_defaults.read().unwrap_or_else(PoisonError::into_inner)))
    }
}

fn check_alterable(name: &str, change: Change, layers: &Layers) -> Result<(), sql::Error> {
    let (problem, hint) = match layers.given_origin(name) {
        _ if change == Change::Fixed => {
            (format!("ALTER SYSTEM cannot set {name}"), "start the server with a flag, a variable or a file")
        }
        Some(origin) => (
            format!("{name} is set by {origin}, which overrides ALTER SYSTEM"),
            "move it to the file of --config, and restart",
        ),
        None => return Ok(()),
    };
    Err(sql::Error::new(SqlState::CANT_CHANGE_RUNTIME_PARAM, problem).with_hint(hint))
}

fn as_sql(state: SqlState) -> impl Fn(Error) -> sql::Error {
    move |error| match error {
        Error::Wrong { origin: Origin::Statement, problem, hint } => sql::Error::new(state, problem).with_hint(hint),
        error => sql::Error::new(state, error.to_string()),
    }
}
