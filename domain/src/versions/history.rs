//! The history of one key: its versions and deletions, the newest first.

use bytes::Bytes;
use meridian_access::authorize::authorize;
use meridian_access::permissions::keys::on_range;
use meridian_access::principal::Caller;
use meridian_access::request::{Call, Read, Required};
use meridian_core::kv::RecordedVersion;
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::verb::Verb;
use meridian_core::view::View;

use super::{PAGE_BYTES_MAX, SPACE, Selection};
use crate::browse::page_length;

/// Reads a page of the history of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct History {
    pub key: Bytes,
    /// Only versions before this revision; zero for all.
    pub before: Revision,
    /// The maximum number of versions; see [`page_length`].
    pub limit: usize,
}

/// A page of a history.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HistoryPage {
    pub versions: Vec<RecordedVersion>,
    /// The `before` of the next page; zero if this is the last one.
    pub next: Revision,
    /// Versions that were replaced up to this revision are gone.
    pub compacted: Revision,
    /// Whether the actors were removed. They need `read_meta`, as in the history of configuration.
    pub hides_actors: bool,
}

impl History {
    fn selection(&self) -> Selection {
        Selection { key: self.key.clone(), is_prefix: false }
    }
}

impl Read for History {
    type Answer = HistoryPage;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(self.selection().required(&[Verb::Read]))
    }

    fn answer(&self, call: Call<'_>) -> Result<HistoryPage, Rejection> {
        self.selection().check()?;
        let view = call.view;
        let metadata = on_range(Verb::ReadMeta, SPACE, self.selection().range());
        let mut page = HistoryPage {
            compacted: view.compacted(),
            hides_actors: authorize(view, call.principal, &metadata).is_err(),
            ..HistoryPage::default()
        };

        let mut before = if self.before > 0 { self.before } else { Revision::MAX };
        let mut bytes = 0;
        while let Some(mut version) = view.version_before(SPACE, &self.key, before)? {
            if page.versions.len() >= page_length(self.limit) || bytes >= PAGE_BYTES_MAX {
                page.next = before;
                break;
            }
            if page.hides_actors {
                version.actor = "".into();
            }
            before = version.revision;
            bytes += version.kv.as_ref().map_or(0, |kv| kv.value.len());
            page.versions.push(version);
        }
        Ok(page)
    }
}
