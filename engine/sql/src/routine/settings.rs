//! The settings that a routine changes with SET or `set_config`.
//!
//! A change is *pending* in the session's [`Inputs`] until the client's statement succeeds. A frame adopts the new ones after each
//! of its statements, so that the next one runs with them.

use super::Result;
use super::frame::Frame;
use crate::settings::inputs::Inputs;
use crate::settings::{Pending, Variables};
use crate::syntax::ast::Setting;

#[derive(Clone)]
pub(super) struct Changes {
    /// The settings, if they differ from those of the caller.
    pub own: Option<Box<Variables>>,
    /// The pending changes that the frame has seen.
    pub pending: Vec<Pending>,
}

pub(super) fn pending(variables: Option<&Variables>) -> Vec<Pending> {
    variables.and_then(Variables::inputs).map(Inputs::settings).unwrap_or_default()
}

impl Frame<'_> {
    #[inline(never)]
    pub fn adopt_settings(&mut self) -> Result<()> {
        let pending = pending(self.environment().variables);
        // A change that is repeated moves to the end. It is new then, because others may have overridden it.
        let mut seen = std::mem::take(&mut self.changes.pending).into_iter();
        for setting in &pending {
            if !seen.any(|old| old == *setting) {
                self.settings().apply(setting)?;
            }
        }
        self.changes.pending = pending;
        Ok(())
    }

    /// Puts the pending changes that `is_meant` selects back to what they were.
    #[inline(never)]
    pub fn undo_settings(&self, before: &[Pending], is_meant: impl Fn(&Setting) -> bool) {
        let Some(inputs) = self.environment().variables.and_then(Variables::inputs) else { return };
        let (kept, new): (Vec<_>, Vec<_>) = inputs
            .take_settings()
            .into_iter()
            .filter(|own| !is_meant(&own.setting))
            .partition(|own| before.contains(own));
        for setting in before.iter().filter(|old| is_meant(&old.setting) || kept.contains(old)).cloned().chain(new) {
            inputs.set(setting);
        }
    }
}
