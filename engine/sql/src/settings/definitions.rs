//! All settings that SET can change.

use std::sync::Arc;

use super::{Definition, Form, Number, Slot, Unit};
use crate::settings::Settings;
use crate::syntax;

const fn unbounded(_: &Settings) -> u64 {
    u64::MAX
}

// Sorted by name, as SHOW ALL lists them.
pub(super) const DEFINITIONS: [Definition; 36] = [
    Definition {
        name: "application_name",
        form: Form::Text(|values| &mut values.application_name),
        about: "What the client calls itself.",
    },
    Definition {
        name: "bytecode",
        form: Form::Switch(|values| &mut values.bytecode),
        about: "Whether expressions run as bytecode on many rows at once; off interprets them row by row.",
    },
    Definition {
        name: "datestyle",
        form: Form::Fixed(&["ISO, MDY", "ISO", "MDY", "MDY, ISO", "ISO, US", "US"]),
        about: "Dates are shown as in ISO 8601, and 1/2/2003 is in January.",
    },
    Definition {
        name: "default_transaction_isolation",
        form: Form::Isolation(|values| &mut values.isolation),
        about: "The default isolation level.",
    },
    Definition {
        name: "default_transaction_read_only",
        form: Form::Switch(|values| &mut values.read_only),
        about: "Whether transactions are read-only by default.",
    },
    Definition {
        name: "dialect",
        form: Form::Dialect,
        about: "postgresql, or orrery: all integers and floats have 64 bits, and 0.1 is a float.",
    },
    Definition {
        name: "enable_hashagg",
        form: Form::Switch(|values| &mut values.planner.hash_aggregate),
        about: "With off, the optimizer avoids hash tables for GROUP BY.",
    },
    Definition {
        name: "enable_hashjoin",
        form: Form::Switch(|values| &mut values.planner.hash_join),
        about: "With off, the optimizer avoids hash joins.",
    },
    Definition {
        name: "enable_indexonlyscan",
        form: Form::Switch(|values| &mut values.planner.index_only_scan),
        about: "With off, the optimizer avoids reading an index without its table.",
    },
    Definition {
        name: "enable_indexscan",
        form: Form::Switch(|values| &mut values.planner.index_scan),
        about: "With off, the optimizer avoids lookups by a key or an index.",
    },
    Definition {
        name: "enable_mergejoin",
        form: Form::Switch(|values| &mut values.planner.merge_join),
        about: "With off, the optimizer avoids merge joins.",
    },
    Definition {
        name: "enable_nestloop",
        form: Form::Switch(|values| &mut values.planner.nested_loop),
        about: "With off, the optimizer avoids nested loops and lateral joins.",
    },
    Definition {
        name: "enable_seqscan",
        form: Form::Switch(|values| &mut values.planner.full_scan),
        about: "With off, the optimizer avoids scans of whole tables.",
    },
    Definition {
        name: "enable_sort",
        form: Form::Switch(|values| &mut values.planner.sort),
        about: "With off, the optimizer avoids sorts.",
    },
    Definition {
        name: "extra_float_digits",
        form: Form::Fixed(&["1", "2", "3"]),
        about: "Has no effect: floats are shown with the fewest digits that identify them.",
    },
    Definition {
        name: "idle_in_transaction_session_timeout",
        form: Form::Number(Number {
            unit: Unit::Milliseconds,
            range: (1, u64::MAX),
            unlimited: true,
            get: |values| Slot::Long(&mut values.idle_timeout),
            most: unbounded,
        }),
        about: "How long a server waits for the client of an open transaction; 0 means no limit.",
    },
    Definition {
        name: "implicit_locks",
        form: Form::Locking,
        about: "Which transactions wait for the rows that they write: on (all), read committed, or off.",
    },
    Definition { name: "integer_datetimes", form: Form::Fixed(&["on"]), about: "Always on; for client compatibility." },
    Definition {
        name: "learned_estimates",
        form: Form::Switch(|values| &mut values.planner.learns),
        about: "Whether the optimizer learns from the rows that queries return.",
    },
    Definition {
        name: "lock_timeout",
        form: Form::Number(Number {
            unit: Unit::Milliseconds,
            range: (1, u64::MAX),
            unlimited: true,
            get: |values| Slot::Long(&mut values.lock_timeout),
            most: unbounded,
        }),
        about: "The longest wait for a lock; 0 means no limit.",
    },
    Definition {
        name: "login",
        form: Form::Text(|values| &mut Arc::make_mut(&mut values.lookup).login.name),
        about: "The user name that the client has connected with. It can be set once.",
    },
    Definition {
        name: "max_expression_depth",
        form: Form::Number(Number {
            unit: Unit::None,
            range: (10, syntax::MAX_DEPTH as u64),
            unlimited: false,
            get: |values| Slot::Size(&mut values.text.depth),
            most: unbounded,
        }),
        about: "The maximum nesting depth of an expression.",
    },
    Definition {
        name: "max_parallel_workers_per_gather",
        form: Form::Number(Number {
            unit: Unit::None,
            range: (0, 1024),
            unlimited: false,
            get: |values| Slot::Size(&mut values.parallel_workers),
            most: unbounded,
        }),
        about: "How many threads a query may use besides its own.",
    },
    Definition {
        name: "max_statement_length",
        form: Form::Number(Number {
            unit: Unit::Bytes,
            range: (1 << 10, 64 << 20),
            unlimited: false,
            get: |values| Slot::Size(&mut values.text.length),
            most: unbounded,
        }),
        about: "The maximum length of a statement's text.",
    },
    Definition {
        name: "max_steps",
        form: Form::Number(Number {
            unit: Unit::None,
            range: (1, u64::MAX),
            unlimited: true,
            get: |values| Slot::Long(&mut values.limits.steps),
            most: |most| most.steps,
        }),
        about: "The maximum number of rows that a statement may process; 0 means no limit.",
    },
    Definition {
        name: "optimizer",
        form: Form::Switch(|values| &mut values.optimizer),
        about: "Whether statements are optimized.",
    },
    Definition {
        name: "password_encryption",
        form: Form::Fixed(&["scram-sha-256"]),
        about: "How passwords are stored; psql asks before it makes a verifier.",
    },
    Definition {
        name: "role",
        form: Form::Text(|values| &mut Arc::make_mut(&mut values.lookup).role.name),
        about: "The role of SET ROLE.",
    },
    Definition {
        name: "row_security",
        form: Form::Switch(|values| &mut Arc::make_mut(&mut values.lookup).row_security),
        about: "With off, a statement fails if policies would filter its rows.",
    },
    Definition {
        name: "search_path",
        form: Form::Text(|values| &mut Arc::make_mut(&mut values.lookup).search_path),
        about: "The schemas searched for unqualified names.",
    },
    Definition {
        name: "session_authorization",
        form: Form::Text(|values| &mut Arc::make_mut(&mut values.lookup).authorization.name),
        about: "The role of SET SESSION AUTHORIZATION.",
    },
    Definition {
        name: "standard_conforming_strings",
        form: Form::Fixed(&["on"]),
        about: "Always on: a backslash in a string is an ordinary character.",
    },
    Definition {
        name: "statement_timeout",
        form: Form::Number(Number {
            unit: Unit::Milliseconds,
            range: (1, u64::MAX),
            unlimited: true,
            get: |values| Slot::Long(&mut values.limits.timeout),
            most: unbounded,
        }),
        about: "The time limit of a statement; without a clock, 1000 steps count as a millisecond; 0 means no limit.",
    },
    Definition {
        name: "temp_file_limit",
        form: Form::Number(Number {
            unit: Unit::Bytes,
            range: (0, u64::MAX),
            unlimited: false,
            get: |values| Slot::Long(&mut values.limits.temporary),
            most: |most| most.temporary,
        }),
        about: "The maximum size of a statement's temporary files.",
    },
    Definition {
        name: "timezone",
        form: Form::Zone,
        about: "The time zone in which timestamps with a time zone are read and shown.",
    },
    Definition {
        name: "work_mem",
        form: Form::Number(Number {
            unit: Unit::Bytes,
            range: (64 << 10, 1 << 40),
            unlimited: false,
            get: |values| Slot::Size(&mut values.limits.memory),
            most: |most| most.memory as u64,
        }),
        about: "The memory limit of a statement, and the maximum size of its result.",
    },
];
