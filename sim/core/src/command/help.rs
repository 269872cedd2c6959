//! Fits `--help` to a program: groups its commands by task, and lists only the options and the faults that its subjects have.

use std::fmt::Write as _;

use clap::{Arg, Command};

use super::{Flag, Subjects};
use crate::hardware::faults::FaultName;
use crate::report::row;

/// What a user wants to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Task {
    Search,
    Explain,
    Own,
    LookUp,
}

const HEADINGS: [(Task, &str); 4] = [
    (Task::Search, "Search for bugs"),
    (Task::Explain, "Understand a failure"),
    (Task::Own, "Test your own SQL, programs and servers"),
    (Task::LookUp, "Look things up"),
];

const SHARED: [(Task, &[&str]); 2] = [
    (Task::Search, &["sweep", "merge", "test"]),
    (Task::Explain, &["replay", "shrink", "show", "report", "why", "verify", "keep", "debug", "whatif"]),
];

const EXIT_CODES: &str = "Exit codes: 0 pass, 1 safety or a rule of your scenario file, 2 usage or machine, 3 liveness, \
4 determinism, 5 vacuous (nothing was tested), 6 a checker or the supervisor gave up, 7 panic or crash.";

pub(super) fn fit(program: Command, subjects: &Subjects, own: &[(Task, &[&str])]) -> Command {
    let mut commands = String::new();
    for (task, heading) in HEADINGS {
        let names = SHARED.iter().chain(own).filter(|(of, _)| *of == task).flat_map(|(_, names)| *names);
        let mut rows = String::new();
        for command in names.filter_map(|name| program.find_subcommand(name)) {
            row(
                &mut rows,
                &format!("  {:<11}", command.get_name()),
                &command.get_about().unwrap_or_default().to_string(),
            );
        }
        if !rows.is_empty() {
            let _ = writeln!(commands, "{heading}:\n{rows}");
        }
    }
    let examples = program.get_after_help().map(|examples| format!("\n\n{examples}")).unwrap_or_default();
    program
        .help_template(format!("{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{commands}Play one universe:\n{{options}}{{after-help}}"))
        .after_help(format!("{EXIT_CODES}{examples}"))
        .mut_args(|option| fit_option(option, subjects))
        .mut_subcommand("sweep", |sweep| sweep.mut_args(|option| fit_option(option, subjects)))
}

fn fit_option(option: Arg, subjects: &Subjects) -> Arg {
    let id = option.get_id().to_string();
    if let Some(flag) = Flag::ALL.iter().find(|flag| flag.name() == id) {
        return option.hide(!subjects.offers().any(|offer| offer.flags.contains(flag)));
    }
    let values: Vec<String> = match id.as_str() {
        "system" if subjects.systems().count() == 1 => return option.hide(true),
        "system" => subjects.systems().map(|offer| format!("- {}: {}", offer.name, offer.about)).collect(),
        "faults" => vec![FaultName::list(subjects.faults().flat_map(|(_, faults)| faults)).replace(',', ", ")],
        _ => return option,
    };
    let help = format!("{}\n{}", option.get_help().unwrap_or_default(), values.join("\n"));
    option.help(help)
}
