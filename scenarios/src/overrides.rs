//! Writes [`Overrides`] as the options of the command line that fix them.

use std::fmt;

use crate::Overrides;

/// Each option follows a space, like ` --nodes 3 --faults none`.
impl fmt::Display for Overrides {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Without `..`, the compiler finds an option that is missing here.
        let Self {
            scenario,
            nodes,
            clients,
            ops,
            faults,
            mode,
            protocol,
            fault_classes,
            duration_us,
            file,
            isolation,
            test,
        } = self;
        let classes =
            fault_classes.as_ref().map(|all| all.iter().map(ToString::to_string).collect::<Vec<_>>().join(","));
        let file = file
            .as_ref()
            .map(|file| file.path())
            .or(test.as_ref().map(|test| test.path.as_str()))
            .map(sim_core::program::word);
        let options = [
            ("scenario", file.or(scenario.map(|scenario| scenario.to_string()))),
            ("nodes", nodes.map(|nodes| nodes.to_string())),
            ("clients", clients.map(|clients| clients.to_string())),
            ("ops", ops.map(|ops| ops.to_string())),
            ("faults", classes.or(faults.map(|faults| faults.to_string()))),
            ("mode", mode.map(|mode| mode.to_string())),
            ("protocol", protocol.map(|protocol| protocol.to_string())),
            ("duration", duration_us.map(|us| format!("{}s", us as f64 / 1e6))),
            ("isolation", isolation.map(|level| level.to_string().replace(' ', "-"))),
        ];
        for (name, value) in options {
            if let Some(value) = value {
                write!(f, " --{name} {value}")?;
            }
        }
        Ok(())
    }
}
