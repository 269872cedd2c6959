//! `orrery inspect`

mod lsm_picture;
mod picture;

use std::fmt::Write as _;
use std::io::{self, Write as _};
use std::ops::Bound;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, bail};
use clap::Args;
use engine::disk::AnyDisk;
use engine::disk::DeferringDisk;
use engine::mvcc::{Isolation, Store, Txn, View};
use engine::plugin::Plugins;
use engine::sql::{Inconsistency, Outdated, inconsistencies, outdated_objects};
use engine::storage::{
    AnyStorage, BTree, BTreeOptions, BitCask, BitCaskOptions, Engine, HashUse, KeyRange, Level, Lsm, LsmLevel,
    LsmOptions, PoolUse, Report, Storage, Survey,
};
use serde::Serialize;
use server::directory::{self, Content};

use crate::key::KeyFlag;

#[derive(Args)]
#[command(after_help = "No server may use the database meanwhile. It stays as it was.")]
pub struct Arguments {
    /// The directory of a database: of a node, or of a program that embeds one
    directory: PathBuf,
    /// Read everything, and check it: the store, all indexes and constraints, and of a node also node.json and the Raft log
    #[arg(long)]
    check: bool,
    /// Draw the tree as an SVG picture. This reads everything too
    #[arg(long, value_name = "FILE")]
    svg: Option<PathBuf>,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    key: KeyFlag,
}

#[derive(Serialize)]
struct Inspection {
    #[serde(flatten)]
    report: Report,
    /// Whether everything was read and is in order.
    checked: bool,
    #[serde(flatten)]
    findings: Findings,
}

#[derive(Default, Serialize)]
struct Findings {
    /// What the stored rows contradict.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    inconsistent: Vec<Inconsistency>,
    /// What a check has found that still works, but could not be created today.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    outdated: Vec<Outdated>,
}

pub fn run(arguments: &Arguments, plugins: &Plugins) -> anyhow::Result<ExitCode> {
    let Arguments { directory, check, svg, json, key } = arguments;
    if let Some(file) = svg {
        commands::files::check_writable(file)?;
    }
    let content = directory::content(directory)?;
    let Some(dir) = content.store() else {
        bail!("{} has no database", directory.display());
    };
    let key = key.read()?;
    // Opening a store recovers it, which must not change its files.
    let disk = AnyDisk::new(DeferringDisk::dry_run(directory::files_to_read(directory, key.as_ref())?));
    let checks = *check || svg.is_some();
    if checks && content == Content::Node {
        directory::check_start(directory, key.as_ref(), plugins)
            .with_context(|| format!("a server cannot start on {} as it is", directory.display()))?;
    }
    let engine = Engine::of(&disk, dir)?;
    let (report, findings) = match engine {
        None => bail!("{} has no data yet", directory.display()),
        Some(Engine::BitCask) => {
            let store = BitCask::open(disk, dir, BitCaskOptions { compact_on_open: false, ..Default::default() })?;
            if checks {
                // Each value has a checksum, which is compared when the value is read.
                store.scan(ALL).try_for_each(|pair| pair.map(drop))?;
            }
            (Report::of(&store)?, if *check { examine(store, plugins)? } else { Findings::default() })
        }
        Some(Engine::BTree) => {
            let store = BTree::open(disk, dir, BTreeOptions::default())?;
            let report = Report::of(&store)?;
            let report = if checks { Report { pages: Some(store.survey()?), ..report } } else { report };
            (report, if *check { examine(store, plugins)? } else { Findings::default() })
        }
        Some(Engine::Lsm) => {
            let store = Lsm::open(disk, dir, LsmOptions::default())?;
            if checks {
                store.check()?;
            }
            (Report::of(&store)?, if *check { examine(store, plugins)? } else { Findings::default() })
        }
        Some(engine @ Engine::Plugin(_)) => {
            let store = AnyStorage::open_with(disk, dir, engine, plugins.engines())?;
            if checks {
                store.scan(ALL).try_for_each(|pair| pair.map(drop))?;
            }
            (Report::of(&store)?, if *check { examine(store, plugins)? } else { Findings::default() })
        }
    };
    if let Some(file) = svg {
        let picture = match &report.pages {
            Some(survey) => picture::draw(survey),
            None if engine == Some(Engine::Lsm) => lsm_picture::draw(&report.lsm_levels),
            None => bail!("{} has no tree to draw", directory.display()),
        };
        commands::files::write(file, picture.as_bytes())?;
    }
    let is_consistent = findings.inconsistent.is_empty();
    let inspection = Inspection { report, checked: checks && is_consistent, findings };
    let text = if *json { serde_json::to_string(&inspection)? + "\n" } else { inspection.text() };
    io::stdout().write_all(text.as_bytes())?;
    if !is_consistent {
        bail!("the rows in {} contradict their indexes or constraints", directory.display());
    }
    Ok(ExitCode::SUCCESS)
}

fn examine(storage: impl Storage, plugins: &Plugins) -> anyhow::Result<Findings> {
    let store = Store::new(storage)?;
    let mut txn = Txn::new(store.applied(), Isolation::default(), true);
    let (view, functions) = (View::new(&store, &mut txn), plugins.functions());
    let (outdated, mut inconsistent) = (outdated_objects(&view, &functions)?, inconsistencies(&view, &functions)?);
    // An earlier version may have stored such rows rightly, and these objects have a remedy.
    inconsistent.retain(|one| {
        !outdated.iter().any(|old| (old.kind, &old.name, &old.table) == (one.kind, &one.name, &one.table))
    });
    Ok(Findings { inconsistent, outdated })
}

const ALL: KeyRange = (Bound::Unbounded, Bound::Unbounded);

impl Inspection {
    fn text(&self) -> String {
        let Self { report, checked, findings } = self;
        let Report { engine, keys, size, disk_size, free_disk_size, pages, lsm_levels } = report;
        let mut text = String::new();
        let mut line = |label: &str, value: String| writeln!(text, "{label:<8} {value}").expect("a string takes it");
        line("engine", (*engine).to_owned());
        line("data", format!("{keys} keys, {} with their values", bytes(*size)));
        line("disk", format!("{}, of which {} are free", bytes(*disk_size), bytes(*free_disk_size)));
        if let Some(Survey { page_size, pages, free, long, heap, levels, hash, log, pool, estimated, .. }) = pages {
            line("log", format!("{} since the last checkpoint", bytes(*log)));
            line("pages", format!("{pages} of {page_size} bytes, {free} free, {long} for long values"));
            if !heap.is_empty() {
                line("heap", format!("{} pages, {} % filled", heap.pages, heap.fill_percent(*page_size)));
            }
            if let Some(HashUse { depth, directory, buckets, overflow, .. }) = hash {
                line(
                    "hash",
                    format!("depth {depth}; pages: {directory} directory, {buckets} buckets, {overflow} overflow"),
                );
            }
            let PoolUse { capacity, pages, dirty, hits, misses, reads, writes, .. } = pool;
            line("pool", format!("{pages} of {capacity} pages in use, {dirty} dirty, {hits} hits, {misses} misses"));
            line("traffic", format!("{reads} pages read, {writes} written"));
            for (level, all @ Level { nodes, cells, .. }) in levels.iter().enumerate().rev() {
                let (what, of) = if level == 0 { ("leaves", "pairs") } else { ("branches", "children") };
                let filled = all.fill_percent(*page_size);
                let each = *cells as f64 / f64::from(*nodes);
                line(&format!("level {level}"), format!("{what}: {nodes}, {filled} % filled, {each:.1} {of} each"));
            }
            if *estimated {
                line("", "The levels are estimated from a sample. --check counts them.".to_owned());
            }
        }
        for (number, level) in lsm_levels.iter().enumerate() {
            line(&format!("level {number}"), describe(level));
        }
        for Inconsistency { kind, name, table, reason, .. } in &findings.inconsistent {
            line("broken", format!("{kind} {name:?} of table {table:?}: {reason}"));
        }
        for Outdated { kind, name, table, reason, remedy, .. } in &findings.outdated {
            line("outdated", format!("{kind} {name:?} of table {table:?}: {reason}"));
            line("", format!("To do: {remedy}."));
        }
        if *checked {
            line("check", "everything was read, and is in order".to_owned());
        }
        text
    }
}

fn describe(level: &LsmLevel) -> String {
    let LsmLevel { runs, tables, entries, tombstones, bytes: size, .. } = level;
    format!("runs: {runs}, tables: {tables}, {}, {entries} entries, {tombstones} of them tombstones", bytes(*size))
}

/// A size for people.
fn bytes(count: u64) -> String {
    const UNITS: [&str; 4] = ["KiB", "MiB", "GiB", "TiB"];
    if count < 1 << 10 {
        return format!("{count} bytes");
    }
    let unit = (count.ilog2() as usize / 10).min(UNITS.len());
    format!("{:.1} {}", count as f64 / (1_u64 << (10 * unit)) as f64, UNITS[unit - 1])
}
