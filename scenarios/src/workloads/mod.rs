//! Workloads: what clients do to the database, and what must hold of its answers.
//!
//! A workload is one file. It declares the workload's data and operations, and implements [`Definition`]: how both are
//! drawn, the tables, the statements, the checks and the texts. All other code works with any workload: [`run`] runs
//! the programs of clients, [`crate::judge()`] judges them, and the simulator shrinks them.
//!
//! # Adding a workload
//!
//! Write its file, for example starting from `unique.rs`. Declare the module here, and add it before `file` in the list of
//! `collect`. The names of operations must be unique among all workloads, because traces store them without the
//! workload's name.

mod append;
mod bank;
mod ddl;
mod file;
mod foreign_key;
mod generated;
mod index;
mod job_queue;
mod locks;
mod long_fork;
mod objects;
pub mod real;
mod register;
mod rows;
mod run;
mod session;
mod shared_tables;
mod sql;
mod time_travel;
mod types;
mod unique;
mod write_skew;

use std::fmt;
use std::str::FromStr;

use checkers::transactions::Level;
use engine::sql::types::Value;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::client::Client;
use crate::draw::{Choices, DrawnData};
use crate::judge::{CheckResult, Run};
pub(crate) use generated::Belief;
use session::Ended;
pub(crate) use session::{Session, is_expected};
pub(crate) use sql::reads_clock;

pub use append::MicroOperation;
pub use ddl::{SchemaChange, Way};
pub use foreign_key::OnDelete;
pub use locks::Guard;
pub(crate) use register::first_value;
pub use rows::RowOperation;
pub use run::{
    FinalRead, NextStep, Setup, SetupError, run_client, run_final, run_oldest, run_paced_client, run_setup, run_write,
};
pub(crate) use run::{backoff_us, persist};
pub use shared_tables::Start;
pub use write_skew::Isolation;

/// Collects the declarations of all listed files, one file at a time, and passes them to `define`.
///
/// These are macros because Rust cannot spread an enum over several files. [`Workload`] and [`Operation`] must each be
/// one enum, since traces store them and callers match them.
macro_rules! collect {
    ([$file:ident $($files:ident)*] $($declared:tt)*) => { $file::declaration! { [$($files)*] $($declared)* } };
    ([] $($declared:tt)*) => { define! { $($declared)* } };
}

/// Defines the enums, and dispatches to the implementations of [`Definition`].
macro_rules! define {
    ($({
        $(#[$about:meta])*
        $Workload:ident = $name:literal {
            $($(#[$field_about:meta])* $field:ident: $type:ty $(= numbers of $one:literal)?,)*
        }
        $(
            $(#[$does:meta])*
            $Operation:ident { $($(#[$part_about:meta])* $part:ident: $part_type:ty,)* }
        )*
    })*) => {
        /// The name of a workload.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
        #[serde(rename_all = "snake_case")]
        pub enum WorkloadKind {
            $($(#[$about])* $Workload,)*
        }

        /// A workload with the sizes of its data.
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
        #[serde(rename_all = "snake_case", deny_unknown_fields)]
        pub enum Workload {
            $($(#[$about])* $Workload { $($(#[$field_about])* $field: $type,)* },)*
        }

        /// An operation of a client.
        ///
        /// An operation does not contain the values that it writes. The client chooses them when it runs: client 3
        /// writes 300000001, 300000002 and so on. So each value is written only once in a run, and a checker can tell
        /// who wrote it.
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
        #[serde(rename_all = "snake_case", deny_unknown_fields)]
        pub enum Operation {
            $($(
                #[doc = concat!($name, ":")]
                $(#[$does])*
                $Operation { $($(#[$part_about])* $part: $part_type,)* },
            )*)*
        }

        $(
            #[doc = concat!("The data of `", $name, "`, for its [`Definition`].")]
            struct $Workload { $($field: $type,)* }
        )*

        impl WorkloadKind {
            /// The workloads that seeds draw. The last one of the list needs a scenario file, so it is left out.
            pub const ALL: [Self; [$($name),*].len() - 1] = *[$(Self::$Workload),*].first_chunk().expect("it is shorter");

            /// The name on the command line.
            pub fn name(self) -> &'static str {
                match self { $(Self::$Workload => $name,)* }
            }

            /// How many seeds draw the workload, relative to the others.
            pub(crate) fn weight(self) -> u64 {
                match self { $(Self::$Workload => $Workload::weight(),)* }
            }

            /// Whether the workload also uses this operation, which another workload declares.
            fn shares(self, operation: &Operation) -> bool {
                match self { $(Self::$Workload => $Workload::shares(operation),)* }
            }

            pub(crate) fn draw(self, drawn: &DrawnData) -> Workload {
                match self {
                    $(Self::$Workload => {
                        let $Workload { $($field),* } = $Workload::draw(drawn);
                        Workload::$Workload { $($field),* }
                    })*
                }
            }
        }

        impl Workload {
            pub fn kind(&self) -> WorkloadKind {
                match self { $(Self::$Workload { .. } => WorkloadKind::$Workload,)* }
            }

            pub(crate) fn definition(&self) -> Box<dyn Definition> {
                match self.clone() { $(Self::$Workload { $($field),* } => Box::new($Workload { $($field),* }),)* }
            }

            /// Returns the kinds of numbers that name rows in operations. Each comes with the workload's number of such
            /// rows.
            pub fn numbers_mut(&mut self) -> Vec<(Number, &mut u32)> {
                let mut numbers = Vec::new();
                match self {
                    $(Self::$Workload { $($field),* } => {
                        $(define! { @number numbers $field $($one)? })*
                    })*
                }
                numbers
            }

            async fn perform<C: Client>(
                &self,
                session: &mut Session<'_, C>,
                operation: &Operation,
                oldest: u64,
            ) -> Ended {
                match self.clone() {
                    $(Self::$Workload { $($field),* } => {
                        $Workload { $($field),* }.perform(session, operation, oldest).await
                    })*
                }
            }
        }

        impl Operation {
            /// The workload that declares the operation.
            fn declared_by(&self) -> WorkloadKind {
                match self { $($(Self::$Operation { .. } => WorkloadKind::$Workload,)*)* }
            }

            /// Whether clients of a workload can perform the operation.
            pub fn fits(&self, kind: WorkloadKind) -> bool {
                self.declared_by() == kind || kind.shares(self)
            }

            /// The operation's name, for counting.
            pub fn name(&self) -> &'static str {
                match self { $($(Self::$Operation { .. } => $Workload::name(self),)*)* }
            }

            /// Calls `f` with each number that names a row, and with the index of its kind in [`Workload::numbers`].
            pub fn for_each_number_mut(&mut self, f: &mut dyn FnMut(usize, &mut u32)) {
                match self { $($(Self::$Operation { .. } => $Workload::for_each_number_mut(self, f),)*)* }
            }

            /// How many statements can be removed one by one, to shrink the operation.
            pub fn parts(&self) -> usize {
                match self { $($(Self::$Operation { .. } => $Workload::parts(self),)*)* }
            }

            /// Removes all [parts](Self::parts) except those at these indexes.
            pub fn keep(&mut self, places: &[usize]) {
                match self { $($(Self::$Operation { .. } => $Workload::keep(self, places),)*)* }
            }

            /// Makes amounts as small as possible.
            pub fn simplify(&mut self) {
                match self { $($(Self::$Operation { .. } => $Workload::simplify(self),)*)* }
            }

            /// Checks the operation without its workload. An error holds the reason.
            pub(crate) fn check(&self) -> Result<(), String> {
                match self { $($(Self::$Operation { .. } => $Workload::check(self),)*)* }
            }
        }

        /// Writes text like "write row 3" or "append to list 1 and read list 2".
        impl fmt::Display for Operation {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&match self { $($(Self::$Operation { .. } => $Workload::text(self),)*)* })
            }
        }
    };
    (@number $numbers:ident $field:ident $one:literal) => {
        $numbers.push((Number { one: $one, field: stringify!($field) }, $field));
    };
    (@number $numbers:ident $field:ident) => { let _ = $field; };
}

// The order decides which bytes of a seed or of a fuzzing corpus select a workload, so new files go to the end, right
// before `file`.
collect! { [
    register bank append write_skew long_fork time_travel unique foreign_key index ddl sql job_queue shared_tables locks
    types objects generated file
] }

/// What differs between workloads. `self` has the data.
///
/// Functions without `self` get only operations that the workload's own file declares, except for
/// [`Definition::shares`].
pub(crate) trait Definition {
    /// How many seeds draw the workload, relative to the others. Workloads that find more bugs have more weight.
    fn weight() -> u64
    where
        Self: Sized;

    fn draw(drawn: &DrawnData) -> Self
    where
        Self: Sized;

    /// Describes the data and the operations in a few words.
    fn describe(&self) -> String;

    /// The tables with their first rows. By default, one table of registers with a row for each key.
    fn tables(&self) -> Tables {
        register::tables(self.rows())
    }

    /// A query for the tables that clients have created, if the workload has no [level](Definition::level). Each row has the parts
    /// of a name.
    fn list_tables(&self) -> &'static str {
        sql::SELECT_TABLES
    }

    /// How many rows there can be. Their keys count from 0.
    fn rows(&self) -> u32;

    /// Whether rows hold lists instead of single values.
    fn has_lists(&self) -> bool {
        false
    }

    /// Checks the fields that are no numbers of rows. An error holds the name of the field and the reason.
    fn validate(&self) -> Result<(), (&'static str, String)> {
        Ok(())
    }

    /// Checks an operation against the data. An error holds the reason.
    fn accepts(&self, _operation: &Operation) -> Result<(), String> {
        Ok(())
    }

    fn draw_operation(&self, choices: &mut Choices<'_>) -> Operation;

    /// Whether the workload also uses this operation, which another workload declares.
    fn shares(_operation: &Operation) -> bool
    where
        Self: Sized,
    {
        false
    }

    /// The operation's name, for counting.
    fn name(operation: &Operation) -> &'static str
    where
        Self: Sized,
    {
        undeclared(operation)
    }

    /// Describes the operation without a subject, like "read row 3".
    fn text(operation: &Operation) -> String
    where
        Self: Sized,
    {
        undeclared(operation)
    }

    /// See [`Operation::for_each_number_mut`].
    fn for_each_number_mut(operation: &mut Operation, _f: &mut dyn FnMut(usize, &mut u32))
    where
        Self: Sized,
    {
        undeclared(operation)
    }

    /// See [`Operation::parts`].
    fn parts(_operation: &Operation) -> usize
    where
        Self: Sized,
    {
        0
    }

    /// See [`Operation::keep`].
    fn keep(_operation: &mut Operation, _places: &[usize])
    where
        Self: Sized,
    {
    }

    /// See [`Operation::simplify`].
    fn simplify(_operation: &mut Operation)
    where
        Self: Sized,
    {
    }

    /// See [`Operation::check`].
    fn check(_operation: &Operation) -> Result<(), String>
    where
        Self: Sized,
    {
        Ok(())
    }

    /// Runs an operation and records what it saw. Reads of the past go back to log index `oldest` at most.
    async fn perform<C: Client>(&self, session: &mut Session<'_, C>, operation: &Operation, oldest: u64) -> Ended
    where
        Self: Sized;

    /// An operation that reads the data in more than one way. A client runs it once after the faults have stopped.
    fn compare_all(&self) -> Option<Operation> {
        None
    }

    /// An operation that reads all rows at the oldest position that is left. Only workloads without a [level] need it.
    ///
    /// [level]: Definition::level
    fn read_oldest(&self) -> Option<Operation> {
        None
    }

    /// Whether nodes must know the time, because transactions read the past by time or call `now()`.
    fn needs_time(&self) -> bool {
        false
    }

    /// Whether transactions must wait for locks, or must not. `None` if the checks hold either way.
    fn locks(&self) -> Option<bool> {
        None
    }

    /// The isolation level that transactions must have. `None` if the workload does not record their reads and writes.
    fn level(&self) -> Option<Level> {
        Some(Level::StrongSnapshotIsolation)
    }

    /// The workload's own checks. Those of all workloads are in [`crate::judge()`].
    fn judge(&self, run: &Run<'_>) -> Vec<CheckResult>;
}

/// The tables of a workload with their first rows.
pub(crate) struct Tables {
    /// The statements that create the tables.
    create: Vec<String>,
    /// The beginning of a statement that inserts rows of two columns, up to `VALUES`.
    insert: &'static str,
    rows: Vec<[Value; 2]>,
    /// A query of all keys, each with its value or list.
    select_all: String,
}

/// A kind of numbers that name rows in operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Number {
    /// The word for one such row, like `account`.
    pub one: &'static str,
    /// The field of the workload that holds the number of such rows.
    pub field: &'static str,
}

impl Workload {
    /// Returns the kinds of numbers that name rows in operations, each with the number of such rows.
    pub fn numbers(&self) -> Vec<(Number, u32)> {
        self.clone().numbers_mut().into_iter().map(|(number, count)| (number, *count)).collect()
    }

    /// The files of earlier revisions have a table of their own, and commits that are later than the simulated time.
    pub(crate) fn allows_earlier_files(&self) -> bool {
        !self.needs_time() && !matches!(self.kind(), WorkloadKind::Sql | WorkloadKind::Generated | WorkloadKind::File)
    }

    /// Whether its statements are written in PostgreSQL's dialect.
    pub(crate) fn needs_postgres_dialect(&self) -> bool {
        self.kind() == WorkloadKind::Generated
    }

    /// Whether nodes must know the time, because transactions read the past by time or call `now()`.
    pub fn needs_time(&self) -> bool {
        self.definition().needs_time()
    }

    /// The value that [`EngineOptions::locks`](crate::EngineOptions::locks) must have, if the checks depend on it.
    pub fn locks(&self) -> Option<bool> {
        self.definition().locks()
    }
}

impl fmt::Display for WorkloadKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for WorkloadKind {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        Self::ALL.into_iter().find(|kind| kind.name() == name).ok_or_else(|| {
            let names = Self::ALL.map(Self::name).join(", ");
            format!("there is no scenario {name:?}: choose one of {names}")
        })
    }
}

/// Ends a `match` over the operations that a workload declares.
fn undeclared(operation: &Operation) -> ! {
    unreachable!("{operation:?} is declared by another workload")
}

fn key(number: u32) -> Value {
    Value::Integer(i64::from(number))
}

/// Checks that an operation names two different rows.
fn distinct(what: &str, a: u32, b: u32) -> Result<(), String> {
    if a == b { Err(format!("both {what} are {a}")) } else { Ok(()) }
}

/// Checks how many statements an operation has.
fn several(count: usize, what: &str) -> Result<(), String> {
    const MOST: usize = 64;
    if (1..=MOST).contains(&count) { Ok(()) } else { Err(format!("{count} {what}, not 1 to {MOST}")) }
}

/// Keeps the elements at these indexes.
fn keep<T>(all: &mut Vec<T>, places: &[usize]) {
    let mut place = 0..;
    all.retain(|_| place.next().is_some_and(|place| places.contains(&place)));
}
