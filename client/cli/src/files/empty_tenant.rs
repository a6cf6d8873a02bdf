//! A tenant without configuration, in which a directory is validated without a cluster.

use meridian_domain::kv::{Range, RangeReply};
use meridian_domain::rejection::Rejection;
use meridian_domain::secret::rows;
use meridian_domain::view::{EmptyView, Overlay, View};

/// A view of a tenant without keys, except for secrets.
pub(super) struct EmptyTenant(EmptyView<'static>);

impl EmptyTenant {
    pub(super) fn new() -> Result<Self, Rejection> {
        EmptyView::new().map(Self)
    }
}

impl Overlay for EmptyTenant {
    fn base(&self) -> &dyn View {
        &self.0
    }

    /// Only the cluster knows its secrets, so each that a file refers to counts as existing.
    fn read(&self, range: &Range) -> Result<RangeReply, Rejection> {
        let kvs: Vec<_> = rows::assumed(range)?.into_iter().collect();
        let count = i64::from(!kvs.is_empty());
        Ok(RangeReply { kvs, more: false, count })
    }
}
