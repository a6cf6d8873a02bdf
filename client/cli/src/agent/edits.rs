//! What the agent does if somebody else changes a file or an object that it has written.
//!
//! ```text
//!   content found     documents     on_edit     action
//!   none              any           any         write, and reload
//!   edited            changed       any         write, and reload
//!   edited            unchanged     report      none; the edit is reported
//!   edited            unchanged     restore     write, and reload: programs may have read it
//! ```

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use serde::Deserialize;

/// After this many restores within [`RESTORE_PERIOD`], the agent only reports edits. Otherwise two
/// writers would reload the programs for ever.
pub(super) const RESTORES_MAX: usize = 3;
const RESTORE_PERIOD: Duration = Duration::from_mins(10);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum OnEdit {
    /// The edit is reported, and stays until the documents change.
    #[default]
    Report,
    /// The content is written again.
    Restore,
}

impl OnEdit {
    /// Why an edit stays, for the log.
    pub(super) fn why_kept(self) -> &'static str {
        match self {
            Self::Report => "it stays until its documents change",
            Self::Restore => "it is not restored again, because another program seems to write it",
        }
    }
}

/// The times of the last restores of one destination.
#[derive(Debug, Default)]
pub(super) struct Restores(VecDeque<Instant>);

impl Restores {
    /// Whether an edit is undone although the documents are unchanged.
    pub(super) fn allow(&self, on_edit: OnEdit) -> bool {
        let recent = self.0.iter().filter(|at| at.elapsed() <= RESTORE_PERIOD);
        on_edit == OnEdit::Restore && recent.count() < RESTORES_MAX
    }

    pub(super) fn count(&mut self) {
        self.0.push_front(Instant::now());
        self.0.truncate(RESTORES_MAX);
    }
}
