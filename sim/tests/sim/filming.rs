//! Tests films: filming does not change a run, events belong to the right node, and a correct engine makes no mistakes.

use scenarios::{Overrides, Scenario};
use sim::universe::Watch;
use sim_core::event::{Event, What};

fn draw(seed: u64) -> Scenario {
    Scenario::draw(
        seed,
        &Overrides { duration_us: Some(2_000_000), ..crate::short_cluster(effort::scaled(200).max(20)) },
    )
}

/// Plays a seed on film. Returns the digest and the film.
fn filmed(seed: u64) -> (String, Vec<Event>) {
    let (report, footage) = sim::watch(&draw(seed), Watch { film: true, ..Watch::default() });
    (report.digest, footage.film)
}

#[test]
fn a_filmed_run_goes_as_it_does_without_a_film_and_shows_no_mistake() {
    for seed in 0..effort::scaled(20) {
        let (digest, film) = filmed(seed);
        assert_eq!(digest, sim::play(&draw(seed)).digest, "seed {seed}");
        let mistakes: Vec<&Event> = film.iter().filter(|event| matches!(event.what, What::Mistake { .. })).collect();
        assert!(mistakes.is_empty(), "seed {seed}: {:#?}", &mistakes[..mistakes.len().min(3)]);
    }
}

#[test]
fn a_film_does_not_change_which_steps_are_checked() {
    let mut scenario = draw(1);
    scenario.knobs.insert("check.skip".into(), 0);
    let checks = |film| {
        let (mut report, _) = sim::watch(&scenario, Watch { film, ..Watch::default() });
        report.probes.retain(|name, _| name.starts_with(engine::check::PREFIX));
        assert!(!report.probes.is_empty());
        (report.probes, report.digest)
    };
    assert_eq!(checks(true), checks(false));
}

#[test]
fn a_probe_belongs_to_the_node_that_has_passed_it() {
    let (mut recoveries, mut starts) = (0, 0);
    let wipes = |seed: &u64| draw(*seed).faults.iter().any(|fault| fault.kind.name() == "wipe");
    for seed in (0..).filter(wipes).take(3) {
        let (_, film) = filmed(seed);
        for (place, event) in film.iter().enumerate() {
            match &event.what {
                // Nodes pass this probe when they are opened, right after their start.
                What::Probe { name, .. } if name == "a disk without a log" => {
                    let opened = |other: &Event| {
                        matches!(other.what, What::Starts { .. })
                            && (other.node, other.at_ns) == (event.node, event.at_ns)
                    };
                    assert!(event.node.is_some() && film[..place].iter().any(opened), "seed {seed}: {event:?}");
                    recoveries += 1;
                }
                // After a start, the film must tell the role again before anything else, unless the node stops at once.
                What::Starts { .. } => {
                    let of_node = |other: &&Event| other.node == event.node;
                    let next = film[place + 1..].iter().filter(of_node).find(|other| {
                        matches!(
                            other.what,
                            What::Role { .. } | What::Log { .. } | What::Stops { .. } | What::Applies { .. }
                        )
                    });
                    assert!(
                        next.is_none_or(|next| matches!(next.what, What::Role { .. } | What::Stops { .. })),
                        "seed {seed}: {event:?}, then {next:?}"
                    );
                    starts += 1;
                }
                _ => {}
            }
        }
    }
    assert!(recoveries > 0 && starts > 15, "{recoveries} lost logs and {starts} starts test nothing");
}
