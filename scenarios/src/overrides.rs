//! Writes [`Overrides`] as the options of the command line that fix them.

use std::fmt;

use crate::Overrides;

/// Each option follows a space, like ` --nodes 3 --faults none`.
impl fmt::Display for Overrides {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Without `..`, the compiler finds an option that is missing here.
        let Self { scenario, nodes, clients, ops, faults, mode, protocol } = self;
        let options = [
            ("scenario", scenario.map(|scenario| scenario.to_string())),
            ("nodes", nodes.map(|nodes| nodes.to_string())),
            ("clients", clients.map(|clients| clients.to_string())),
            ("ops", ops.map(|ops| ops.to_string())),
            ("faults", faults.map(|faults| faults.to_string())),
            ("mode", mode.map(|mode| mode.to_string())),
            ("protocol", protocol.map(|protocol| protocol.to_string())),
        ];
        for (name, value) in options {
            if let Some(value) = value {
                write!(f, " --{name} {value}")?;
            }
        }
        Ok(())
    }
}
