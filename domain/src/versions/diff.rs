//! The keys whose values differ between two revisions.

use bytes::Bytes;
use meridian_access::principal::Caller;
use meridian_access::request::{Call, Read, Required};
use meridian_core::key::KeyRange;
use meridian_core::limits::KEYS_SEARCHED_MAX;
use meridian_core::rejection::Rejection;
use meridian_core::revision::{GENESIS, Revision};
use meridian_core::verb::Verb;
use meridian_core::view::View;

use super::{Difference, PAGE_BYTES_MAX, SPACE, Selection, check_readable};
use crate::browse::{PageStart, page_length};

/// Reads a page of the differences between two revisions, in either order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Diff {
    pub keys: Selection,
    /// For one key, zero means the state before its last change up to `to`.
    pub from: Revision,
    /// Zero is the current revision.
    pub to: Revision,
    pub page: PageStart,
}

/// A page of differences, in the order of the keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DiffPage {
    pub differences: Vec<Difference>,
    /// The start of the next page; empty if this is the last one. A page may be short although it
    /// is not the last, because each one compares at most [`KEYS_SEARCHED_MAX`] keys.
    pub next: Bytes,
    /// The revisions that were compared.
    pub from: Revision,
    pub to: Revision,
}

impl Diff {
    /// The two revisions, with their defaults.
    fn revisions(&self, view: &dyn View) -> Result<(Revision, Revision), Rejection> {
        let to = if self.to == 0 { view.revision() } else { self.to };
        check_readable(view, "to_revision", to)?;

        let mut from = self.from;
        if from == 0 && !self.keys.is_prefix {
            let last = view.version_before(SPACE, &self.keys.key, to + 1)?;
            from = last.map_or(to, |last| (last.revision - 1).max(GENESIS));
        }
        check_readable(view, "from_revision", from)?;
        Ok((from, to))
    }
}

impl Read for Diff {
    type Answer = DiffPage;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(self.keys.required(&[Verb::Read]))
    }

    fn answer(&self, call: Call<'_>) -> Result<DiffPage, Rejection> {
        self.keys.check()?;
        let view = call.view;
        let (from, to) = self.revisions(view)?;
        let mut page = DiffPage { from, to, ..DiffPage::default() };

        // The permission is for the selected keys, so a cursor must not lead outside of them.
        let mut range = self.keys.range();
        if self.keys.is_prefix {
            range = KeyRange { start: self.page.start(&self.keys.key), ..range };
        }
        if range.is_empty() {
            return Ok(page);
        }

        let mut bytes = 0;
        let changed = view.changed_keys(SPACE, &range, from.min(to)).enumerate();
        for (compared, (key, _)) in changed {
            if page.differences.len() >= page_length(self.page.limit)
                || bytes >= PAGE_BYTES_MAX
                || compared >= KEYS_SEARCHED_MAX
            {
                page.next = key;
                break;
            }
            if let Some(difference) = Difference::between(view, key, from, to)? {
                bytes += difference.bytes();
                page.differences.push(difference);
            }
        }
        Ok(page)
    }

    fn takes_turn(&self, _: &dyn View) -> bool {
        self.keys.is_prefix
    }
}
