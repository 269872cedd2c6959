//! Golden scripts as tests: one test for each script in a folder, and one to check that no script is left out.

use std::error::Error;

use goldenscript::{ArgumentConsumer, Command, Context, Runner};

/// What the commands of a script do. An argument that a command does not take is an error.
pub trait Script {
    /// Runs a command. `prefix` is the name in front of the command, as in `client: command`.
    fn run(
        &mut self,
        prefix: Option<&str>,
        command: &str,
        args: &mut ArgumentConsumer<'_>,
    ) -> Result<String, Box<dyn Error>>;
}

/// Runs a [`Script`].
pub struct Golden<S>(pub S);

impl<S: Script> Runner for Golden<S> {
    type Command = Command;

    fn run(&mut self, command: &Command, context: &Context) -> Result<String, Box<dyn Error>> {
        let mut args = command.consume_args();
        let output = self.0.run(context.prefix.as_deref(), &command.name, &mut args)?;
        args.reject_next()?;
        Ok(output)
    }
}

/// `golden_scripts!("folder", runner; name, name, ...)`. The folder is below `src`. The expression creates a new runner
/// for each script.
#[macro_export]
macro_rules! golden_scripts {
    ($folder:literal, $runner:expr; $($name:ident),* $(,)?) => {
        $(#[test]
        fn $name() {
            let scripts = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("src").join($folder);
            goldenscript::run(&mut $crate::golden::Golden($runner), scripts.join(stringify!($name))).unwrap();
        })*

        /// Fails if the folder has a script that is not listed.
        #[test]
        fn all_scripts_run() {
            let scripts = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("src").join($folder);
            let names = std::fs::read_dir(scripts).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
            let names: std::collections::BTreeSet<String> = names.collect();
            assert_eq!(names, [$(stringify!($name).to_string()),*].into());
        }
    };
}
