//! The names of faults, which all flags and files share.
//!
//! Each system stores faults in types of its own, because its traces contain them. It pairs these with a [`FaultName`], and
//! [`Selection::among`] picks those that the user has asked for. `crash`, `network` and `disk` name groups.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::spelling::suggest;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum FaultName {
    Crash,
    Kill,
    Terminate,
    PowerLoss,
    OldBlocks,
    Pause,
    Starve,
    Partition,
    Network,
    Messages,
    SlowNetwork,
    Reset,
    Disk,
    SlowDisk,
    DiskErrors,
    DroppedPages,
    FullDisk,
    WrongReads,
    Damage,
    Clock,
    Transfer,
    Members,
    Failover,
    Flood,
    Upgrade,
}

/// The word, the group and the description of each, in the order of the declaration.
const TABLE: [(FaultName, &str, Option<FaultName>, &str); 25] = [
    (FaultName::Crash, "crash", None, "nodes stop, in any of these ways"),
    (FaultName::Kill, "kill", Some(FaultName::Crash), "a process ends, and its writes stay"),
    (FaultName::Terminate, "terminate", Some(FaultName::Crash), "a process is asked to shut down"),
    (FaultName::PowerLoss, "power-loss", Some(FaultName::Crash), "unsynced writes are kept, lost or torn"),
    (FaultName::OldBlocks, "old-blocks", Some(FaultName::Crash), "a power loss exposes removed data"),
    (FaultName::Pause, "pause", None, "a process stands still"),
    (FaultName::Starve, "starve", None, "single threads wait for long"),
    (FaultName::Partition, "partition", None, "links are cut, one way or both"),
    (FaultName::Network, "network", None, "traffic suffers, in any of these ways"),
    (FaultName::Messages, "messages", Some(FaultName::Network), "lost, repeated or out of order"),
    (FaultName::SlowNetwork, "slow-network", Some(FaultName::Network), "traffic is late, or comes in pieces"),
    (FaultName::Reset, "reset", None, "connections break"),
    (FaultName::Disk, "disk", None, "disks fail, in any of these ways"),
    (FaultName::SlowDisk, "slow-disk", Some(FaultName::Disk), "calls take long"),
    (FaultName::DiskErrors, "disk-errors", Some(FaultName::Disk), "reads, writes and syncs fail"),
    (FaultName::DroppedPages, "dropped-pages", Some(FaultName::Disk), "a failed sync drops its pages"),
    (FaultName::FullDisk, "full-disk", Some(FaultName::Disk), "space runs out"),
    (FaultName::WrongReads, "wrong-reads", None, "a single read returns wrong data"),
    (FaultName::Damage, "damage", None, "durable data is destroyed"),
    (FaultName::Clock, "clock", None, "clocks are wrong, drift and jump"),
    (FaultName::Transfer, "transfer", None, "a leader hands over"),
    (FaultName::Members, "members", None, "nodes join, leave or are replaced"),
    (FaultName::Failover, "failover", None, "a node is lost, and another promoted"),
    (FaultName::Flood, "flood", None, "idle connections use up open files"),
    (FaultName::Upgrade, "upgrade", None, "nodes restart with a newer program"),
];

const ALIASES: [(&str, FaultName); 4] = [
    ("clocks", FaultName::Clock),
    ("disconnect", FaultName::Reset),
    ("partitions", FaultName::Partition),
    ("pauses", FaultName::Pause),
];

impl FaultName {
    /// Each group comes before its members.
    pub fn all() -> impl Iterator<Item = Self> {
        TABLE.into_iter().map(|(name, ..)| name)
    }

    pub fn word(self) -> &'static str {
        TABLE[self as usize].1
    }

    pub fn group(self) -> Option<Self> {
        TABLE[self as usize].2
    }

    pub fn about(self) -> &'static str {
        TABLE[self as usize].3
    }

    /// Whether `other` is this fault, or a member of this group.
    pub fn covers(self, other: Self) -> bool {
        self == other || other.group() == Some(self)
    }

    /// Joins words by commas, as `--faults` takes them.
    pub fn list(names: impl IntoIterator<Item = Self>) -> String {
        let names: BTreeSet<Self> = names.into_iter().collect();
        if names.is_empty() {
            return "none".into();
        }
        names.into_iter().map(Self::word).collect::<Vec<_>>().join(",")
    }
}

/// Which random faults a user allows: `none`, `light`, `full`, or names like `kill,disk`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Selection {
    None,
    /// Only crashes, unless a system has a mild mix of its own.
    Light,
    /// All that the system promises to survive.
    Full,
    Named(BTreeSet<FaultName>),
}

const AMOUNTS: [(&str, Selection); 3] =
    [("none", Selection::None), ("light", Selection::Light), ("full", Selection::Full)];

#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    #[error("there is no fault `{word}`: {advice}")]
    Unknown { word: String, advice: String },
    #[error("`{0}` cannot be in a list of faults: write it alone")]
    AmountInList(String),
    #[error("the fault `{name}` shows only after `{needed}`: name that too")]
    Needs { name: FaultName, needed: FaultName },
    #[error("it has no fault `{}`: choose among {}", .name.word(), FaultName::list(.offered.iter().copied()))]
    NotOffered { name: FaultName, offered: Vec<FaultName> },
}

impl FromStr for FaultName {
    type Err = Error;

    fn from_str(word: &str) -> Result<Self, Error> {
        let amounts = AMOUNTS.map(|(word, _)| word);
        let mut words = Self::all().map(|name| (name.word(), name)).chain(ALIASES);
        match words.find(|(known, _)| *known == word) {
            Some((_, name)) => Ok(name),
            None if amounts.contains(&word) => Err(Error::AmountInList(word.into())),
            None => {
                let advice = suggest(word, amounts.into_iter().chain(Self::all().map(Self::word)));
                Err(Error::Unknown { word: word.into(), advice })
            }
        }
    }
}

impl FromStr for Selection {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        if let Some((_, amount)) = AMOUNTS.into_iter().find(|(word, _)| *word == text) {
            return Ok(amount);
        }
        text.split(',').map(|word| word.trim().parse()).collect::<Result<_, _>>().map(Self::Named)
    }
}

impl fmt::Display for FaultName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.word())
    }
}

impl Selection {
    /// Returns the selected faults of a system. A name that matches none of them is an error.
    pub fn among<T: Copy>(&self, offered: &[(T, FaultName)]) -> Result<Vec<T>, Error> {
        let wanted = match self {
            Self::None => BTreeSet::new(),
            Self::Light => [FaultName::Crash].into(),
            Self::Full => names(offered).into_iter().collect(),
            Self::Named(names) => names.clone(),
        };
        for &name in &wanted {
            if !offered.iter().any(|(_, other)| name.covers(*other)) {
                return Err(Error::NotOffered { name, offered: names(offered) });
            }
        }
        let selected = offered.iter().filter(|(_, other)| wanted.iter().any(|name| name.covers(*other)));
        Ok(selected.map(|(fault, _)| *fault).collect())
    }

    /// Like [`Selection::among`], but only its own name selects a fault that the system does not promise to survive.
    pub fn among_promised<T: Copy>(
        &self,
        offered: &[(T, FaultName)],
        is_promised: impl Fn(T) -> bool,
    ) -> Result<Vec<T>, Error> {
        let is_named = |name: &FaultName| matches!(self, Self::Named(names) if names.contains(name));
        let allowed: Vec<_> =
            offered.iter().copied().filter(|(fault, name)| is_promised(*fault) || is_named(name)).collect();
        self.among(&allowed)
    }
}

/// The names in a system's table of faults.
pub fn names<T>(offered: &[(T, FaultName)]) -> Vec<FaultName> {
    offered.iter().map(|(_, name)| *name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn select(text: &str) -> Result<Vec<u8>, Error> {
        text.parse::<Selection>()?.among(&[(1, FaultName::Kill), (2, FaultName::PowerLoss), (3, FaultName::Pause)])
    }

    #[test]
    fn flags_and_files_have_the_same_words() {
        for name in FaultName::all() {
            assert_eq!(serde_json::to_value(name).unwrap(), name.word());
        }
    }

    #[test]
    fn names_groups_and_amounts_select_faults() {
        for (text, selected) in
            [("none", &[][..]), ("light", &[1, 2]), ("full", &[1, 2, 3]), ("crash", &[1, 2]), ("pauses, kill", &[1, 3])]
        {
            assert_eq!(select(text).unwrap(), selected, "{text}");
        }
    }

    #[test]
    fn a_group_stays_within_the_promise() {
        let offered = [(1, FaultName::Kill), (2, FaultName::OldBlocks)];
        let select =
            |text: &str| text.parse::<Selection>().unwrap().among_promised(&offered, |fault| fault == 1).unwrap();
        assert_eq!(select("crash"), [1]);
        assert_eq!(select("crash,old-blocks"), [1, 2]);
    }

    #[test]
    fn no_word_is_ignored() {
        let refusal = |text| select(text).unwrap_err().to_string();
        assert_eq!(refusal("kill,disk"), "it has no fault `disk`: choose among kill,power-loss,pause");
        assert_eq!(refusal("kil"), "there is no fault `kil`: did you mean `kill`?");
        assert_eq!(refusal("kill,none"), "`none` cannot be in a list of faults: write it alone");
    }
}
