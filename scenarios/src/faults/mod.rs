//! Scheduled faults, and when they happen.
//!
//! Each file below defines one kind of fault, or a few that belong together. It declares the fields with their meaning,
//! implements [`Definition`] (the text and the effect), and says how seeds draw the fault ([`Class`]). All other code
//! works with any fault: it validates scenarios, renumbers nodes when a trace is shrunk, and applies faults to any
//! [`World`] ([`FaultKind::strike`]).
//!
//! # Adding a fault
//!
//! Write its file, for example starting from `pause.rs`. Declare the module here, and add it at the end of the list of
//! `registry`. Give it a [`FaultClass`]. If the fault has an effect that no other fault has, [`World`] needs a method for it.

mod aimed;
mod ambush;
mod bad_link;
mod class;
mod clock_jump;
mod crash;
mod crash_loop;
mod damage;
mod disk_errors;
mod disk_full;
mod disk_stall;
mod fields;
mod hand_over;
mod latency_spike;
mod lose_kind;
mod members;
mod old_data;
mod older_image;
mod outage;
mod partition;
mod pause;
mod schedule;
mod short_reigns;
mod shut_down;
mod start;
mod statement;
mod stutter;
mod swizzle;
mod upgrade;
mod when;
mod wipe;
mod world;

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
pub(crate) use sim_core::file::Us;

use crate::fate::MessageKind;
use crate::validate::MOST_SKEW_US;
use fields::Nodes;
use schedule::{Class, Draft};

pub use aimed::Aim;
pub use ambush::Activity;
pub use class::{FaultChoice, FaultClass};
pub use damage::{Damage, Target};
pub(crate) use fields::Visitor;
use partition::Partition as Shape;
pub use partition::{Partition, Side};
pub(crate) use schedule::schedule;
pub use schedule::{FAULT_RECORD, FAULTS_HEADER};
pub use when::When;
pub use world::{Later, World};

/// A scheduled fault, or the end of one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Fault {
    pub when: When,
    pub kind: FaultKind,
}

/// Lists the files. Their order decides which bytes of a seed or of a fuzzing corpus select a fault, so new files go to
/// the end. The files after the semicolon have no [`Class`], because their faults are drawn with something else.
macro_rules! registry {
    ($($file:ident)*; $($without_class:ident)*) => {
        /// How seeds draw the faults of each file.
        static CLASSES: [&Class; [$(stringify!($file)),*].len()] = [$(&$file::CLASS),*];

        collect! { [$($file)* $($without_class)*] }
    };
}

/// Collects the declarations of all listed files, one file at a time, and passes them to `define`.
///
/// These are macros because Rust cannot spread an enum over several files. [`FaultKind`] must be one enum, since traces
/// store it and callers match it.
macro_rules! collect {
    ([$file:ident $($files:ident)*] $($declared:tt)*) => { $file::declaration! { [$($files)*] $($declared)* } };
    ([] $($declared:tt)*) => { define! { $($declared)* } };
}

/// Defines the enum, and dispatches to the implementations of [`Definition`]. The word after a field's type is the
/// method of [`Visitor`] for fields of this meaning.
macro_rules! define {
    ($($(
        $(#[$about:meta])*
        $Fault:ident = $($name:literal)+ $({
            $($(#[$field_about:meta])* $field:ident: $type:ty $(= $meaning:ident $(($($limit:expr),*))?)?,)*
        })?
    )*;)*) => {
        /// A kind of fault. Node ids count from 1, and durations are in microseconds of virtual time.
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
        #[serde(rename_all = "snake_case", deny_unknown_fields)]
        pub enum FaultKind {
            $($($(#[$about])* $Fault $({ $($(#[$field_about])* $field: $type,)* })?,)*)*
        }

        /// One struct per kind of fault, which implements [`Definition`].
        mod kinds {
            // `Partition` is the struct of that fault here, so the enum needs another name.
            use super::partition::Partition as Shape;
            use super::{Activity, MessageKind, Target};

            $($(
                pub(super) struct $Fault { $($(pub(super) $field: $type,)*)? }
            )*)*
        }

        impl FaultKind {
            /// All names that [`FaultKind::name`] returns.
            pub const NAMES: [&'static str; [$($($($name),+),*),*].len()] = [$($($($name),+),*),*];

            /// The name for counting. Each shape of a partition has its own.
            pub fn name(&self) -> &'static str {
                let variant = self.with(|fault| fault.variant());
                match self {
                    $($(Self::$Fault { .. } => [$($name),+][variant],)*)*
                }
            }

            /// Calls `f` with the definition of the fault.
            fn with<R>(&self, f: impl FnOnce(&dyn Definition) -> R) -> R {
                match self {
                    $($(Self::$Fault $({ $($field),* })? => f(&kinds::$Fault { $($($field: $field.clone()),*)? }),)*)*
                }
            }

            /// Passes the fault's name and its fields to a visitor.
            pub(crate) fn visit<V: Visitor>(&mut self, visitor: &mut V) -> Result<(), V::Stop> {
                match self {
                    $($(Self::$Fault $({ $($field),* })? => {
                        visitor.begin(stringify!($Fault));
                        $($(
                            // Avoids a warning for fields that have no visitor.
                            let _ = &$field;
                            $(visitor.$meaning(stringify!($field), $field $($(, $limit)*)?)?;)?
                        )*)?
                    })*)*
                }
                Ok(())
            }
        }
    };
}

registry! {
    crash pause partition disk_stall disk_errors latency_spike short_reigns swizzle lose_kind crash_loop clock_jump disk_full
    damage wipe older_image stutter members hand_over outage upgrade bad_link shut_down;
    old_data ambush start aimed statement
}

/// What differs between kinds of faults. `self` has the fields.
trait Definition {
    /// The index of the fault's name among those that its declaration lists.
    fn variant(&self) -> usize {
        0
    }

    /// A clause without a period, like "n3 loses power".
    fn text(&self) -> String;

    /// How long the fault lasts, in microseconds. `None` if it happens in one moment.
    fn for_us(&self) -> Option<u64> {
        None
    }

    /// Checks what the types and limits of single fields do not ensure. An error holds the name of the field and the
    /// reason.
    fn check(&self) -> Result<(), (String, String)> {
        Ok(())
    }

    /// Applies the fault. Returns whether it counts as a fault of this name. If it may have no effect, such as the
    /// crash of a node that is down, this returns false and the world counts the effect.
    fn strike(&self, world: &dyn World) -> bool;
}

impl FaultKind {
    /// How long the fault lasts, in microseconds. `None` if it happens in one moment.
    pub fn for_us(&self) -> Option<u64> {
        self.with(|fault| fault.for_us())
    }

    /// Checks what the types and limits of single fields do not ensure. An error holds the name of the field and the
    /// reason.
    pub(crate) fn check(&self) -> Result<(), (String, String)> {
        self.with(|fault| fault.check())
    }

    /// Applies the fault, and counts it unless the world does that.
    pub fn strike(&self, world: &dyn World) {
        if self.with(|fault| fault.strike(world)) {
            world.count(self.name());
        }
    }

    /// Returns the ids of the nodes that the fault names, sorted.
    pub fn nodes(&self) -> Vec<u8> {
        Nodes::named(self)
    }
}

impl Fault {
    /// Replaces the ids of nodes by what `new` returns. `None` if the fault needs a node that has no new id.
    pub fn renumbered(&self, new: &dyn Fn(u8) -> Option<u8>) -> Option<Self> {
        Some(Self { when: self.when.renumbered(new)?, kind: Nodes::renumbered(&self.kind, new)? })
    }
}

/// Writes a clause without a period, like "n3 loses power".
impl fmt::Display for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.with(|fault| fault.text()))
    }
}

#[cfg(test)]
mod tests;

/// No fault lasts longer. One of a scenario file without `for` gets this time.
pub(crate) const HOUR_US: u64 = 3_600_000_000;

fn lasting(us: u64) -> String {
    if us >= HOUR_US { "until the faults end".to_owned() } else { format!("for {}", Us(us)) }
}

fn percent(ppm: u32) -> String {
    format!("{} %", f64::from(ppm) / 1e4)
}
