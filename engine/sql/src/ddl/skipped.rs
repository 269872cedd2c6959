//! The notices of IF EXISTS and IF NOT EXISTS. They have PostgreSQL's words, because scripts filter their logs by these.

use super::Change;

impl Change<'_> {
    /// `kind` is a word such as `table`.
    pub(super) fn skip_missing(&self, kind: &str, name: &str) {
        self.skip(kind, name, "does not exist");
    }

    pub(super) fn skip_existing(&self, kind: &str, name: &str) {
        self.skip(kind, name, "already exists");
    }

    pub(super) fn skip(&self, kind: &str, name: &str, state: &str) {
        if self.is_postgres() {
            self.notice(format!("{} \"{name}\" {state}, skipping", kind.to_lowercase()));
        }
    }
}
