//! Routines that change their session. An exception undoes the settings, notifications and rows of its block. A function with
//! SECURITY DEFINER and a SET clause has its own user and setting, and gives those of the caller back.

use super::catalog::Role;
use super::features::Mix;
use super::model::{Model, Outcome, Session, Stop, require};
use super::notifications::{Sender, Signal};
use super::settings::{self, Setting, TENANT};
use super::statement::Statement;
use super::tables::{Query, Verb};
use crate::scene::Scene;

pub const SETUP: &str = "CREATE FUNCTION as_bob(tenant text, is_local boolean) RETURNS text
    LANGUAGE plpgsql SECURITY DEFINER SET app.tenant = 'own' AS $$
    DECLARE seen text := current_user || ' ' || current_setting('app.tenant');
    BEGIN PERFORM set_config('app.tenant', tenant, is_local); RETURN seen; END $$;
    ALTER FUNCTION as_bob OWNER TO bob";

#[derive(Clone)]
pub enum Routine {
    /// A DO block, or a block within one. It may end with an error, and may catch errors.
    Block {
        body: Vec<Statement>,
        raises: bool,
        catches: bool,
    },
    Call {
        tenant: u8,
        is_local: bool,
    },
}

impl Routine {
    pub fn draw(scene: &mut Scene, mix: &Mix, session: &Session) -> Self {
        if scene.one_in(4) {
            return Self::Call { tenant: settings::draw_value(scene, TENANT), is_local: scene.one_in(2) };
        }
        Self::draw_block(scene, mix, session, 2)
    }

    fn draw_block(scene: &mut Scene, mix: &Mix, session: &Session, depth: usize) -> Self {
        let count = 1 + scene.below(4);
        let draw = |_| match scene.below(8) {
            0 | 1 if depth > 0 => Statement::Routine(Self::draw_block(scene, mix, session, depth - 1)),
            2 => Statement::Signal(Signal::draw_notify(scene, Sender::Statement)),
            3 => Statement::Query(Query::draw_with(Verb::Insert, scene, mix, session)),
            4 if scene.one_in(2) => Statement::Setting(Setting::SetRole {
                role: scene.choose(&[None, Some(Role::Bob)]),
                is_local: scene.one_in(2),
            }),
            _ => Statement::Setting(Setting::draw_set(scene, mix, false)),
        };
        Self::Block { body: (0..count).map(draw).collect(), raises: scene.one_in(3), catches: !scene.one_in(3) }
    }

    pub fn sql(&self) -> String {
        if matches!(self, Self::Block { .. }) { format!("DO $$ {} $$", self.text()) } else { self.text() }
    }

    fn text(&self) -> String {
        match self {
            Self::Call { tenant, is_local } => {
                format!("SELECT public.as_bob('{}', {is_local}), current_user", settings::text(TENANT, *tenant))
            }
            Self::Block { body, raises, catches } => {
                let text = |statement: &Statement| {
                    if let Statement::Routine(inner) = statement { inner.text() } else { statement.sql() }
                };
                let mut texts: Vec<String> = body.iter().map(text).collect();
                texts.extend(raises.then(|| "RAISE 'no'".into()));
                texts.extend(catches.then(|| "EXCEPTION WHEN others THEN NULL".into()));
                format!("BEGIN {}; END", texts.join("; "))
            }
        }
    }
}

impl Model {
    pub fn routine(&mut self, routine: &Routine) -> Outcome<&'static str> {
        match routine {
            Routine::Call { tenant, is_local } => {
                // In the past, the function could admit a stranger by old rows.
                self.is_past_refused =
                    self.session.transaction.is_in_past && !self.session.has_privileges_of(Role::Bob);
                require(!self.is_past_refused, "0A000")?;
                if !is_local {
                    self.session.state.set(false, |settings| settings.values[TENANT] = *tenant);
                }
                Ok(self.select(["bob own", self.session.current_user().name()]))
            }
            Routine::Block { body, raises, catches } => {
                let (before, said) = (self.session.state.clone(), self.answer.len());
                let outcome = body.iter().try_for_each(|statement| self.apply(statement).map(drop));
                // SET LOCAL has an effect here, so it never warns.
                self.answer.truncate(said);
                match outcome.and(require(!raises, "P0001")) {
                    Err(Stop::Error(_)) if *catches => self.session.state = before,
                    outcome => outcome?,
                }
                Ok("DO")
            }
        }
    }
}
