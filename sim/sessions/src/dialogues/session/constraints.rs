//! Two ways in which a COMMIT fails: the gateway finds a deferred constraint violated, or the log finds a conflict.

use super::model::{Model, Outcome, require};
use crate::scene::Scene;

/// No orphan has a parent, so none can commit. Without its primary key, a check would lock the whole table.
pub const SETUP: &str = "CREATE TABLE parents (n int PRIMARY KEY, changes int); INSERT INTO parents VALUES (1, 0);
    CREATE TABLE orphans (n int PRIMARY KEY REFERENCES parents DEFERRABLE INITIALLY DEFERRED);
    GRANT ALL ON parents, orphans TO PUBLIC";
pub const CONTEND: &str = "UPDATE public.parents SET changes = changes + 1";

#[derive(Clone, Copy, Default)]
pub struct Constraint {
    has_orphan: bool,
    is_immediate: bool,
}

#[derive(Clone, Copy)]
pub enum Deferred {
    /// With the missing key. The check locks it, so each session has its own.
    Violate(usize),
    Repair,
    SetMode {
        is_immediate: bool,
    },
}

impl Constraint {
    pub fn check(self) -> Outcome {
        require(!self.has_orphan, "23503")
    }
}

impl Deferred {
    pub fn draw(scene: &mut Scene, slot: usize) -> Self {
        let is_immediate = scene.one_in(2);
        scene.choose(&[Self::Violate(2 + slot), Self::Violate(2 + slot), Self::Repair, Self::SetMode { is_immediate }])
    }

    pub fn sql(self) -> String {
        match self {
            Self::Violate(key) => {
                format!("INSERT INTO public.orphans SELECT {key} WHERE NOT EXISTS (SELECT FROM public.orphans)")
            }
            Self::Repair => "DELETE FROM public.orphans".into(),
            Self::SetMode { is_immediate: true } => "SET CONSTRAINTS ALL IMMEDIATE".into(),
            Self::SetMode { is_immediate: false } => "SET CONSTRAINTS ALL DEFERRED".into(),
        }
    }
}

impl Model {
    pub fn deferred(&mut self, deferred: Deferred) -> Outcome<&'static str> {
        if matches!(deferred, Deferred::SetMode { .. }) {
            self.warn_if_alone();
        } else {
            self.check_writable()?;
        }
        let constraint = &mut self.session.state.constraint;
        let tag = match deferred {
            Deferred::Violate(_) => {
                if std::mem::replace(&mut constraint.has_orphan, true) {
                    "INSERT 0 0"
                } else {
                    "INSERT 0 1"
                }
            }
            Deferred::Repair => {
                if std::mem::take(&mut constraint.has_orphan) {
                    "DELETE 1"
                } else {
                    "DELETE 0"
                }
            }
            Deferred::SetMode { is_immediate } => {
                constraint.is_immediate = is_immediate;
                "SET CONSTRAINTS"
            }
        };
        if constraint.is_immediate {
            constraint.check()?;
        }
        Ok(tag)
    }
}
