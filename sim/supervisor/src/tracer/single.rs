//! A run of one program: one host, one job, and a disk that stalls as the seed likes.

use std::net::Ipv4Addr;
use std::time::Duration;

use super::{Halt, Host, Inspector, Keep, Lags, Launch, Mirror, Notice, Result, Settings, Stop, Tracer};
use crate::error::Error;
use crate::film::Film;
use crate::recording::Boot;
use crate::run::{Ending, Outcome, Run};
use crate::stack::Sightings;
use crate::view::{View, needs_own_path};

/// The time between the end of a run and the next boot.
pub const DOWNTIME: Duration = Duration::from_secs(10);

pub fn trace(run: &Run<'_>, mut view: View, inspector: Option<&Inspector<'_>>) -> std::result::Result<Outcome, Error> {
    let mirror =
        run.data.filter(|data| data.is_recorded).map(|data| Mirror::new(data.path, data.injection)).transpose()?;
    let settings = Settings {
        seed: run.seed,
        time: run.boot.time,
        limit: run.boot.time + run.limit,
        spin_limit: run.surroundings.spin_limit,
        is_filmed: run.is_filmed,
        has_priorities: super::priorities::are_drawn(run.seed),
        stall_budget: Duration::from_secs(30),
        sync_time: Duration::from_millis(1),
        timer_slack: super::TIMER_SLACK,
        latency: Duration::ZERO,
    };
    let name = &run.command[0];
    let program = if name.as_encoded_bytes().contains(&b'/') { None } else { view.find_program(name)? };
    let mut command = run.command.to_vec();
    if let Some(program) = program.as_ref().filter(|program| needs_own_path(program)) {
        command[0] = program.into();
    }
    let mut tracer = Tracer::new(&settings, view, vec![Host::new(Ipv4Addr::LOCALHOST, Duration::ZERO, mirror)])?;
    // A search of images gains little from the steps, and `sim exec --data` must play the same runs as that search.
    tracer.preempts = run.data.is_none() && super::preemption::is_drawn(run.seed);
    tracer.lags = Lags::of_seed(run.seed);
    inspector.map_or(Ok(()), |inspector| tracer.inspect(inspector))?;
    let launch = Launch {
        host: 0,
        key: run.boot.number,
        program: program.as_ref().map_or(name, |path| path.as_os_str()),
        command: &command,
        environment: &run.surroundings.environment,
        input: run.input,
        namespaces: &[],
        hides_housekeeping: false,
        keep: Keep::End { is_heard: run.is_heard },
        hint: "if it is below /tmp, name its directory with --read",
    };
    let mut ending = tracer.start(&launch).and_then(|_| tracer.play()).or_else(Halt::into_ending)?;
    if !ending.is_undecided()
        && let Err(halt) = tracer.check_mirror(0)
    {
        ending = halt.into_ending()?;
    }
    // A run that spins is not played again, because that would take as long.
    let is_hanging = matches!(ending, Ending::Spins(_))
        || inspector.is_some() && matches!(ending, Ending::Stuck(_) | Ending::TimeIsUp);
    let sightings =
        tracer.take_sightings(is_hanging).or_else(|halt| halt.into_ending().map(|_| Sightings::default()))?;
    let last_output = tracer.jobs.values().map(|job| job.output.last()).collect();
    let refusals = tracer.fallbacks.refusals();
    let Film { calls, digest, text: film, .. } = tracer.film;
    let next_boot = Boot { number: run.boot.number + 1, time: tracer.time + DOWNTIME };
    let recording = tracer.hosts[0].mirror.take().map(|mirror| mirror.into_recording(next_boot));
    Ok(Outcome {
        ending,
        digest,
        opened: tracer.view.inputs(),
        calls,
        time: tracer.time,
        last_output,
        refusals,
        film,
        recording,
        assertions: tracer.assertion_file.assertions,
        sightings,
    })
}

impl Tracer {
    fn play(&mut self) -> Result<Ending> {
        loop {
            return Ok(match self.run_until(self.limit)? {
                Stop::Notice(Notice::Exited { exit, .. }) => exit.into(),
                Stop::Notice(Notice::DiskFailed { .. } | Notice::Breakpoint { .. } | Notice::Activity(_)) => continue,
                Stop::Deadline if let Some(tracee) = self.spinners.keys().next() => {
                    return Err(super::watchdog::spins(*tracee));
                }
                Stop::Deadline => Ending::TimeIsUp,
                Stop::Idle => {
                    let calls =
                        self.threads.values().filter(|it| !it.has_retired()).filter_map(|thread| thread.call.as_ref());
                    Ending::Stuck(calls.map(ToString::to_string).collect())
                }
            });
        }
    }
}
