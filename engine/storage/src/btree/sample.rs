//! Estimates the shape of the tree from evenly spaced nodes of each level, in a time that does not grow with the data.
//!
//! A level with few nodes is read whole, so the figures of a small tree are exact. [`super::survey`] reads everything.

use super::pages::Pages;
use super::search::Search as _;
use super::survey::{Level, Survey};
use crate::Error;
use engine_base::disk::Disk;

/// The most nodes of a level that are read.
const NODES: usize = 256;

pub(super) fn sample<D: Disk>(pages: &mut Pages<D>) -> Result<Survey, Error> {
    let mut survey = Survey::of_counters(pages)?;
    let (mut sample, mut nodes) = (vec![pages.root()?], 1);
    loop {
        let scaled = |sum: usize| sum as u64 * nodes / sample.len() as u64;
        let cells: Vec<_> = sample.iter().flat_map(|node| (0..node.count()).map(move |at| (node, at))).collect();
        let spills = cells.iter().filter_map(|(node, at)| node.cell(*at).spill);
        survey.long += scaled(spills.map(|spill| pages.chain_len(spill)).sum()) as u32;
        let used = scaled(sample.iter().map(super::Page::used).sum());
        survey.levels.insert(0, Level { nodes: nodes as u32, cells: scaled(cells.len()), used, each: Vec::new() });
        if sample[0].level() == 0 {
            return Ok(survey);
        }
        survey.estimated |= cells.len() > NODES;
        nodes = scaled(cells.len());
        let chosen = cells.iter().step_by(cells.len().div_ceil(NODES));
        sample = chosen.map(|(node, at)| pages.child(node, *at)).collect::<Result<_, _>>()?;
    }
}
