//! Statements that control the transaction, and what a rollback returns to.

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Control {
    Begin,
    Commit,
    Rollback,
    Savepoint(String),
    RollbackTo(String),
    Release(String),
}

/// The states to which the open transaction can return, the oldest first. The first one is that of BEGIN, which has no
/// name. Without an open transaction there are none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Saved<T>(Vec<(Option<String>, T)>);

impl<T> Default for Saved<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T: Clone> Saved<T> {
    pub fn is_open(&self) -> bool {
        !self.0.is_empty()
    }

    /// The names of the savepoints, the oldest first.
    pub fn names(&self) -> Vec<&str> {
        self.0.iter().filter_map(|(name, _)| name.as_deref()).collect()
    }

    /// Follows a statement as the engine does: one that does not fit the state of the transaction changes nothing.
    /// Returns the state that it restores; `None` if that stays as it is `now`.
    pub fn follow(&mut self, control: &Control, now: &T) -> Option<T> {
        match control {
            Control::Begin if !self.is_open() => self.0.push((None, now.clone())),
            Control::Savepoint(name) if self.is_open() => self.0.push((Some(name.clone()), now.clone())),
            Control::Begin | Control::Savepoint(_) => {}
            Control::Commit => self.0.clear(),
            Control::Rollback => return self.0.drain(..).next().map(|(_, state)| state),
            Control::Release(name) => {
                if let Some(position) = self.find(name) {
                    self.0.truncate(position);
                }
            }
            Control::RollbackTo(name) => {
                let position = self.find(name)?;
                // The savepoint itself stays.
                self.0.truncate(position + 1);
                return Some(self.0[position].1.clone());
            }
        }
        None
    }

    /// The latest savepoint with a name.
    fn find(&self, name: &str) -> Option<usize> {
        self.0.iter().rposition(|(other, _)| other.as_deref() == Some(name))
    }
}

#[cfg(test)]
mod tests {
    use super::Control::{Begin, Commit, Release, Rollback, RollbackTo, Savepoint};
    use super::*;

    /// Counts the statements, and returns the counts that are restored.
    fn restored(controls: &[Control]) -> Vec<Option<usize>> {
        let mut saved = Saved::default();
        controls.iter().enumerate().map(|(now, control)| saved.follow(control, &now)).collect()
    }

    #[test]
    fn a_rollback_restores_the_latest_savepoint_of_its_name() {
        let [x, y] = ["x", "y"].map(String::from);
        let savepoints = [Begin, Savepoint(x.clone()), Savepoint(y.clone()), Savepoint(x.clone())];
        let after = |controls: &[Control]| restored(&[&savepoints, controls].concat())[4..].to_vec();
        assert_eq!(after(&[RollbackTo(x.clone()), RollbackTo(x.clone()), Rollback]), [Some(3), Some(3), Some(0)]);
        assert_eq!(after(&[Release(x.clone()), RollbackTo(x.clone()), RollbackTo(y.clone())]), [None, Some(1), None]);
        assert_eq!(after(&[Release(y), RollbackTo(x.clone())]), [None, Some(1)]);
        assert_eq!(after(&[Commit, RollbackTo(x), Rollback]), [None, None, None]);
    }

    #[test]
    fn savepoints_need_a_transaction_and_begin_does_not_nest() {
        let x = || "x".to_string();
        assert_eq!(
            restored(&[Savepoint(x()), RollbackTo(x()), Begin, Begin, Rollback]),
            [None, None, None, None, Some(2)]
        );
    }
}
