//! Runs the setups of the nodes, such as `initdb`, once for all seeds.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::hosts::{Hosts, Role, tail};
use super::{CommandLine, Exit, Plan};
use crate::dependencies::Opened;
use crate::error::{Context, Error};
use crate::recording::Boot;
use crate::sandbox;
use crate::tracer::{self, DOWNTIME, Notice, Settings};
use crate::tree::Tree;

/// The disks of the nodes after their setups. Its serialised form is for other processes of the same build, not for keeping.
#[derive(Serialize, Deserialize)]
pub struct Prepared {
    setups: Vec<Option<CommandLine>>,
    pub(super) disks: Vec<Tree>,
    /// The wall clocks of a run begin so much later, so that no file is from the future.
    pub(super) age: Duration,
    pub(super) programs: BTreeSet<PathBuf>,
    pub(super) opened: Opened,
}

impl Prepared {
    pub(super) fn fits(&self, plan: &Plan) -> bool {
        self.setups.iter().eq(plan.nodes.iter().map(|node| &node.setup))
    }
}

/// The result does not depend on the seed, the clients or the faults of the plan.
///
/// # Panics
/// If the process has several threads, because this forks it.
pub fn prepare(plan: &Plan) -> Result<Prepared, Error> {
    plan.validate()?;
    let empty = vec![Tree::default(); plan.nodes.len()];
    let files = plan.files(&empty);
    sandbox::isolate(&files, Boot::default(), |view| {
        let limit = plan.start_limit * plan.nodes.len() as u32;
        let settings = Settings {
            seed: 0,
            limit,
            is_filmed: false,
            has_priorities: false,
            latency: Duration::ZERO,
            sync_time: Duration::ZERO,
            ..plan.settings()
        };
        let mut hosts = Hosts::new(plan, &files, view, &settings, None)?;
        for (position, node) in plan.nodes.iter().enumerate() {
            let Some(command) = &node.setup else { continue };
            let failure = match run(&mut hosts, Role::Setup(position), command, plan.start_limit) {
                Ok(failure) => failure,
                Err(halt) => Some(halt.into_ending()?.to_string()),
            };
            let quoted = || format!("set up {} with `{}`", node.name, command.join(" "));
            failure.map_or(Ok(()), Err).doing(node.setup_title.clone().unwrap_or_else(quoted))?;
        }
        let disks =
            plan.nodes.iter().map(|node| Tree::read(&node.data).doing(format_args!("read the disk of {}", node.name)));
        Ok(Prepared {
            setups: plan.nodes.iter().map(|node| node.setup.clone()).collect(),
            disks: disks.collect::<Result<_, _>>()?,
            age: Duration::from_secs(hosts.tracer.time.as_secs()) + DOWNTIME,
            opened: hosts.tracer.view.inputs(),
            programs: hosts.tracer.programs,
        })
    })
}

/// Returns why the setup has failed, if it has.
fn run(hosts: &mut Hosts<'_>, role: Role, command: &[String], limit: Duration) -> tracer::Result<Option<String>> {
    hosts.start(role, command)?;
    let notice = hosts.run_until(hosts.tracer.time + limit)?;
    let output = tail(&hosts.stop(role)?.merged());
    Ok(match notice {
        Some(Notice::Exited { exit: Exit::Code(0), .. }) => None,
        Some(Notice::Exited { exit, .. }) => Some(format!("it {exit}{output}")),
        Some(Notice::DiskFailed { .. } | Notice::Breakpoint { .. } | Notice::Activity(_)) => {
            unreachable!("a setup meets no faults")
        }
        None => Some(format!("it still ran after {limit:?} of virtual time{output}")),
    })
}
