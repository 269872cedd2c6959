use super::region::{CLIENT_REGION, REGIONS};
use super::*;
use crate::faults::{FaultKind, Partition, When};
use crate::scenario::Step;
use crate::workloads::Operation;
use std::collections::{BTreeMap, BTreeSet};

fn draw(seed: u64) -> Scenario {
    Scenario::draw(seed, &Overrides::default())
}

#[test]
fn a_seed_always_draws_the_same() {
    for seed in [0, 1, 2, u64::MAX] {
        assert_eq!(draw(seed), draw(seed));
    }
    assert_ne!(draw(1), Scenario { seed: 1, ..draw(2) });
}

#[test]
fn what_is_drawn_is_valid() {
    for seed in 0..effort::scaled(300) {
        for faults in [FaultsMode::None, FaultsMode::Light, FaultsMode::Full] {
            let overrides = Overrides { faults: Some(faults), ..Overrides::default() };
            let scenario = Scenario::draw(seed, &overrides);
            assert_eq!(scenario.validate(), Ok(()), "seed {seed}, faults {faults}");
        }
    }
    for nodes in [1, 15, 3].into_iter().chain(2..15).take(effort::scaled(60)) {
        for clients in [1, 2, 40, 200] {
            for ops in [0, 1, 1_000, effort::scaled(100_000).min(100_000)] {
                let overrides =
                    Overrides { nodes: Some(nodes), clients: Some(clients), ops: Some(ops), ..Overrides::default() };
                let scenario = Scenario::draw(u64::from(nodes), &overrides);
                assert_eq!(scenario.validate(), Ok(()), "{overrides:?}");
                assert_eq!((scenario.nodes, scenario.clients.len()), (nodes, clients as usize));
                assert!((ops..ops + clients as usize).contains(&scenario.operations()), "{overrides:?}");
            }
        }
    }
}

#[test]
fn the_bytes_of_a_seed_draw_the_same_as_the_seed() {
    for seed in 0..effort::scaled(20) {
        let bytes = expand(seed);
        assert_eq!(Scenario::arbitrary(&mut Unstructured::new(&bytes)).unwrap(), draw(seed));
        // The seed's own bytes replace missing ones.
        for length in [8, 9, 100, 200, 2_000, bytes.len() - 1] {
            assert_eq!(Scenario::arbitrary(&mut Unstructured::new(&bytes[..length])).unwrap(), draw(seed));
        }
    }
}

#[test]
fn the_bytes_decide_everything_but_the_choices_during_the_run() {
    for seed in 0..12 {
        let mut bytes = expand(seed);
        bytes[..8].copy_from_slice(&1_000_u64.to_le_bytes());
        assert_eq!(
            Scenario::arbitrary(&mut Unstructured::new(&bytes)).unwrap(),
            Scenario { seed: 1_000, ..draw(seed) }
        );
    }
}

#[test]
fn the_first_seeds_have_all_features() {
    let scenarios: Vec<Scenario> = (0..30).map(draw).collect();
    // One seed in 36 draws it, which is too few for a share among 30.
    assert!(scenarios.iter().any(|s| s.workload.kind() == WorkloadKind::Generated));
    frequencies(
        &scenarios,
        [
            ("the protocol", |s| s.protocol().is_some()),
            ("upkeep", |s| s.engine.upkeep.is_some()),
            ("encryption", |s| !s.engine.encrypted.is_empty()),
            ("layouts", |s| !s.engine.layouts.is_empty()),
        ],
    );
}

#[test]
fn any_bytes_draw_a_valid_scenario() {
    bolero::check!().with_type::<Vec<u8>>().with_iterations(effort::scaled(500)).for_each(|bytes| {
        let scenario = Scenario::arbitrary(&mut Unstructured::new(bytes)).unwrap();
        assert_eq!(scenario.validate(), Ok(()));
    });
    for byte in [0, 0xff] {
        let bytes = vec![byte; expand(0).len()];
        assert_eq!(Scenario::arbitrary(&mut Unstructured::new(&bytes)).unwrap().validate(), Ok(()));
    }
}

#[test]
fn a_changed_byte_changes_one_component() {
    let bytes = expand(5);
    let original = draw(5);
    let mut position = 8;
    for (name, size) in REGIONS {
        if name == "clocks" || name == "faults" || name == "network" || name == "disk" {
            let mut bytes = bytes.clone();
            for byte in &mut bytes[position..position + size] {
                *byte ^= 0xa5;
            }
            let changed = Scenario::arbitrary(&mut Unstructured::new(&bytes)).unwrap();
            assert_ne!(changed, original, "{name}");
            let restored = match name {
                "clocks" => Scenario { clocks: original.clocks.clone(), ..changed },
                "faults" => Scenario { faults: original.faults.clone(), ..changed },
                "network" => Scenario { network: original.network, ..changed },
                _ => Scenario { disk: original.disk.clone(), ..changed },
            };
            // On a slow network or disk, ticks get longer so that elections can end.
            let tick_ms = original.engine.tick_ms;
            let timing = |scenario: Scenario| Scenario {
                engine: crate::EngineOptions { tick_ms, ..scenario.engine.clone() },
                client_timeout_ms: 0,
                liveness_us: 0,
                ..scenario
            };
            assert_eq!(timing(restored), timing(original.clone()), "{name}");
        }
        position += size;
    }
    // The second client's second step.
    let mut bytes = bytes.clone();
    let step = position + CLIENT_REGION + 48;
    for byte in &mut bytes[step..step + 48] {
        *byte ^= 0xa5;
    }
    let mut changed = Scenario::arbitrary(&mut Unstructured::new(&bytes)).unwrap();
    assert_ne!(changed, original);
    changed.clients[1].steps[1] = original.clients[1].steps[1].clone();
    assert_eq!(changed, original);
}

#[test]
fn an_override_shifts_nothing_else() {
    for seed in 0..effort::scaled(50) {
        let original = draw(seed);
        let other = |overrides: Overrides| Scenario::draw(seed, &overrides);

        let more = other(Overrides { ops: Some(original.operations() * 2), ..Overrides::default() });
        assert!(original.faults.iter().all(|fault| more.faults.contains(fault)));
        assert_eq!((&more.engine, &more.network, &more.disk), (&original.engine, &original.network, &original.disk));
        assert_eq!((&more.clocks, more.nodes), (&original.clocks, original.nodes));
        // Pauses get shorter, and long runs may have more keys. Apart from that, the longer program begins with the
        // shorter one.
        if more.workload == original.workload {
            for (more, less) in more.clients.iter().zip(&original.clients) {
                let operations = |program: &crate::ClientProgram| -> Vec<Operation> {
                    program.steps.iter().map(|step| step.operation.clone()).collect()
                };
                assert_eq!(operations(more)[..less.steps.len()], operations(less));
            }
        }

        let quiet = other(Overrides { faults: Some(FaultsMode::None), ..Overrides::default() });
        assert!(quiet.faults.is_empty());
        assert_eq!((&quiet.clients, &quiet.workload), (&original.clients, &original.workload));
        assert_eq!((&quiet.engine, quiet.nodes), (&original.engine, original.nodes));

        let mut bank = other(Overrides { scenario: Some(WorkloadKind::Bank), ..Overrides::default() });
        assert_eq!(bank.name(), "bank");
        // Some workloads decide this.
        bank.engine.locks = original.engine.locks;
        bank.engine.earlier_files = original.engine.earlier_files;
        if original.protocol().is_none() {
            bank.faults.retain(|fault| !matches!(fault.kind, FaultKind::Protocol { .. }));
        }
        assert_eq!(
            (&bank.faults, &bank.engine, &bank.network),
            (&original.faults, &original.engine, &original.network)
        );
        let thinking = |scenario: &Scenario| -> Vec<Vec<u64>> {
            scenario.clients.iter().map(|client| client.steps.iter().map(|step| step.think_us).collect()).collect()
        };
        assert_eq!(thinking(&bank), thinking(&original));

        let fewer = other(Overrides { nodes: Some(3), ..Overrides::default() });
        assert_eq!((&fewer.clients, &fewer.network), (&original.clients, &original.network));
        let shared = fewer.clocks.len().min(original.clocks.len());
        assert_eq!(fewer.clocks[..shared], original.clocks[..shared]);
    }
}

#[test]
fn the_faults_of_a_long_run_go_on_until_its_end() {
    let overrides = Overrides { scenario: Some(WorkloadKind::Register), ops: Some(20_000), ..Overrides::default() };
    for seed in [1, 2, 3, 4, 5, 11] {
        let Scenario { faults, safety_us, .. } = Scenario::draw(seed, &overrides);
        let fifths: BTreeSet<u64> = faults.iter().filter_map(|fault| Some(fault.when.us()? * 5 / safety_us)).collect();
        assert!((0..5).all(|fifth| fifths.contains(&fifth)), "seed {seed}: {fifths:?}");
    }
}

type Property = fn(&Scenario) -> bool;

/// Asserts that each property holds for 5 to 90 percent of the scenarios.
fn frequencies<const N: usize>(scenarios: &[Scenario], properties: [(&str, Property); N]) {
    for (name, property) in properties {
        let count = scenarios.iter().filter(|scenario| property(scenario)).count();
        let share = count * 100 / scenarios.len();
        assert!((5..=90).contains(&share), "{name}: {share} % of {} seeds", scenarios.len());
    }
}

#[test]
fn everything_is_drawn_in_a_few_hundred_seeds() {
    let scenarios: Vec<Scenario> = (0..700).map(draw).collect();
    let mut names: BTreeMap<&str, usize> = BTreeMap::new();
    let mut kinds: BTreeMap<&str, usize> = BTreeMap::new();
    let mut operations: BTreeMap<&str, usize> = BTreeMap::new();
    let mut nodes: BTreeMap<u8, usize> = BTreeMap::new();
    for scenario in &scenarios {
        *names.entry(scenario.name()).or_default() += 1;
        *nodes.entry(scenario.nodes).or_default() += 1;
        let present: BTreeSet<&str> = scenario.faults.iter().map(|fault| fault.kind.name()).collect();
        for kind in present {
            *kinds.entry(kind).or_default() += 1;
        }
        for step in scenario.clients.iter().flat_map(|client| &client.steps) {
            *operations.entry(step.operation.name()).or_default() += 1;
        }
    }
    for kind in WorkloadKind::ALL {
        assert!(names[kind.name()] >= 10, "{names:?}");
    }
    // Only users write the others.
    for name in FaultKind::NAMES.into_iter().filter(|name| !["aimed", "delayed", "statement"].contains(name)) {
        assert!(kinds.get(name).is_some_and(|&count| count >= 20), "{name}: {kinds:?}");
    }
    // JSON names the variant of an operation, and the schema lists all variants.
    let variant =
        |step: &Step| serde_json::to_value(&step.operation).unwrap().as_object().unwrap().keys().next().cloned();
    let steps = scenarios.iter().flat_map(|scenario| &scenario.clients).flat_map(|client| &client.steps);
    let drawn: BTreeSet<String> = steps.filter_map(variant).collect();
    let schema = schemars::schema_for!(Operation).to_value();
    let variants = schema["oneOf"].as_array().unwrap().iter();
    let mut declared: BTreeSet<String> = variants.map(|v| v["required"][0].as_str().unwrap().to_owned()).collect();
    assert!(declared.remove("run"), "only a scenario file has this one");
    assert_eq!(drawn, declared);
    assert!(operations.values().all(|&count| count >= 100), "{operations:?}");
    assert_eq!(nodes.keys().copied().collect::<Vec<_>>(), [1, 2, 3, 4, 5, 7, 9]);
    assert!(nodes[&5] > 280 && nodes[&3] > 200, "{nodes:?}");
    frequencies(
        &scenarios,
        [
            ("dense runs", |s| s.operations() < 160),
            ("loss", |s| s.network.loss_ppm > 0),
            ("duplication", |s| s.network.duplicate_ppm > 0),
            ("reordering", |s| s.network.reorder_ppm > 0),
            ("EIO on read", |s| s.disk.eio_read_ppm > 0),
            ("EIO on write", |s| s.disk.eio_write_ppm > 0),
            ("EIO on sync", |s| s.disk.eio_sync_ppm > 0),
            ("stalls", |s| s.disk.stall_ppm > 0),
            ("lost writes", |s| s.disk.lose_unsynced_ppm > 0),
            ("all unsynced lost", |s| s.disk.lose_unsynced_ppm == 1_000_000),
            ("torn writes", |s| s.disk.tear_ppm > 0),
            ("lost names", |s| s.disk.lose_dir_ppm > 0),
            ("skew", |s| s.clocks.iter().any(|clock| clock.skew_us != 0)),
            ("drift", |s| s.clocks.iter().any(|clock| clock.drift_ppm != 0)),
            ("crashes", |s| s.faults.iter().any(|f| matches!(f.kind, FaultKind::Crash { .. }))),
            ("crashes between disk operations", |s| {
                s.faults.iter().any(|f| matches!(f.kind, FaultKind::Crash { after_disk_ops: Some(_), .. }))
            }),
            ("power failures", |s| {
                s.faults.iter().any(|f| matches!(f.kind, FaultKind::Crash { power_loss: true, .. }))
            }),
            ("the unrestricted mode", |s| s.mode == Mode::Unrestricted),
            ("an engine that acts up", |s| s.buggify != 0),
            ("tiny pieces of work", |s| s.knobs.get("mvcc.sweep_batch") == Some(&1)),
            ("nodes that are gone in the end", |s| s.core.len() < usize::from(s.nodes)),
            ("voters wiped in an election", |s| {
                s.faults.iter().any(|f| matches!((f.when, &f.kind), (When::Votes { .. }, FaultKind::Wipe { .. })))
            }),
            ("faults that wait for something", |s| s.faults.iter().any(|fault| fault.when.us().is_none())),
            ("replays", |s| s.network.replay_ppm > 0),
            ("rotten reads", |s| s.disk.rot_read_ppm > 0),
            ("misdirected reads", |s| s.disk.misdirect_read_ppm > 0),
            ("power lost in flight", |s| s.disk.crash_in_flight_ppm > 0),
            ("large sectors", |s| s.disk.sector == 4_096),
            ("one statement kept", |s| s.engine.cached_statements == 1),
            ("storage in memory", |s| s.engine.storage == StorageOptions::Memory),
            ("storage in pages", |s| matches!(s.engine.storage, StorageOptions::BTree { .. })),
            ("outcomes that expire", |s| s.engine.outcome_retention.is_some()),
            ("storage in sorted tables", |s| matches!(s.engine.storage, StorageOptions::Lsm { .. })),
            ("nodes that follow their readers", |s| s.engine.upkeep.is_some()),
            ("earlier files", |s| s.engine.earlier_files),
            ("ballast", |s| s.ballast().is_some()),
            ("nodes that join", |s| !s.joiners().is_empty()),
            ("log compaction", |s| s.engine.log_margin.is_some()),
            ("garbage collection", |s| s.engine.retention.is_some()),
            ("leaders that come and go throughout", |s| {
                s.faults.iter().any(|f| matches!(f.kind, FaultKind::ShortReigns { for_us, .. } if for_us >= 3_000_000))
            }),
            ("one entry a message", |s| s.engine.max_entries_per_append == 1),
            ("a majority down at once", |s| most_down(s) * 2 > usize::from(s.nodes) && s.nodes > 2),
        ],
    );
}

#[test]
fn each_client_has_enough_operations_to_save_some() {
    assert!((0..50).flat_map(|seed| draw(seed).clients).all(|client| client.steps.len() >= 16));
}

#[test]
fn sides_of_partitions_have_members() {
    let sided = |shape: &Partition, seed| {
        if let Partition::Halves { left, right } | Partition::Bridge { left, right, .. } = shape {
            assert!(!left.nodes.is_empty() && !right.nodes.is_empty(), "seed {seed}: {shape}");
        }
        if let Partition::OneWay { from, to } = shape {
            assert!(!from.nodes.is_empty() && !to.nodes.is_empty(), "seed {seed}: {shape}");
        }
        if let Partition::ClientSide { clients, nodes } = shape {
            assert!(!clients.is_empty() && !nodes.is_empty(), "seed {seed}: {shape}");
        }
    };
    for seed in 0..effort::scaled(300) {
        for fault in draw(seed).faults {
            match &fault.kind {
                FaultKind::Partition { shape: Partition::Flapping { shape, .. }, .. } => sided(shape, seed),
                FaultKind::Partition { shape, .. } => sided(shape, seed),
                _ => {}
            }
        }
    }
}

/// Returns the most nodes that are down at the same time, according to the schedule.
fn most_down(scenario: &Scenario) -> usize {
    let mut down = BTreeSet::new();
    let mut most = 0;
    for fault in &scenario.faults {
        match fault.kind {
            FaultKind::Crash { node, .. } => {
                down.insert(node);
            }
            FaultKind::Restart { node } => {
                down.remove(&node);
            }
            _ => {}
        }
        most = most.max(down.len());
    }
    assert!(down.is_empty(), "{down:?} never start again");
    most
}

#[test]
fn light_faults_are_light() {
    let overrides = Overrides { faults: Some(FaultsMode::Light), ..Overrides::default() };
    let mut crashes = 0;
    for seed in 0..effort::scaled(300) {
        let scenario = Scenario::draw(seed, &overrides);
        assert!(most_down(&scenario) <= 1, "seed {seed}");
        assert!(scenario.network.loss_ppm <= 10_001 && scenario.network.duplicate_ppm <= 10_001, "seed {seed}");
        crashes += usize::from(most_down(&scenario) == 1);
    }
    assert!(crashes > effort::scaled(60), "only {crashes} seeds had a crash");
}

#[test]
fn without_faults_nothing_goes_wrong() {
    let overrides = Overrides { faults: Some(FaultsMode::None), ..Overrides::default() };
    for seed in 0..effort::scaled(100) {
        let Scenario { network, disk, clocks, faults, .. } = Scenario::draw(seed, &overrides);
        assert!(faults.is_empty());
        assert_eq!((network.loss_ppm, network.duplicate_ppm, network.reorder_ppm), (0, 0, 0));
        assert_eq!((disk.eio_read_ppm, disk.eio_write_ppm, disk.eio_sync_ppm, disk.stall_ppm), (0, 0, 0, 0));
        assert_eq!((disk.lose_unsynced_ppm, disk.tear_ppm, disk.lose_dir_ppm), (0, 0, 0));
        assert!(clocks.iter().all(|clock| *clock == crate::Clock::default()));
    }
}

#[test]
fn a_drawn_scenario_survives_json() {
    for seed in 0..effort::scaled(50) {
        let scenario = draw(seed);
        let text = serde_json::to_string(&scenario).unwrap();
        assert_eq!(Scenario::from_json(&text), Ok(scenario));
    }
}

#[test]
fn some_clusters_have_different_stores() {
    let is_mixed = |scenario: &Scenario| (1..usize::from(scenario.nodes)).contains(&scenario.engine.node_storage.len());
    let mixed = (0..300).map(draw).filter(is_mixed).count();
    assert!(mixed >= 5, "only {mixed} of 300 seeds");
}

#[test]
fn some_clusters_have_a_heap_or_compression_on_only_some_nodes() {
    let scenarios: Vec<Scenario> = (0..300).map(draw).collect();
    for has in [|layout: &crate::Layout| layout.heap, |layout: &crate::Layout| layout.compressed] {
        let count = |scenario: &Scenario| scenario.engine.layouts.values().filter(|layout| has(layout)).count();
        let mixed = scenarios.iter().filter(|scenario| (1..usize::from(scenario.nodes)).contains(&count(scenario)));
        assert!(mixed.count() >= 3);
    }
}
