//! The header of etcd's responses: cluster, member, revision and term.

use meridian_store::view::View as _;
use meridian_store_proto::etcdserverpb::ResponseHeader;

use super::Pipeline;
use crate::request::RequestContext;

impl Pipeline {
    /// A header with all fields.
    pub fn header(&self, revision: i64) -> ResponseHeader {
        ResponseHeader {
            cluster_id: self.ids.cluster,
            member_id: self.ids.member,
            revision,
            raft_term: self.leadership.borrow().term,
        }
    }

    /// A header without a revision, for membership requests and watches that end because of compaction.
    pub fn header_without_revision(&self) -> ResponseHeader {
        self.header(0)
    }

    /// The revision of a request's tenant in the state of this member, after all writes that the member has answered. For requests
    /// that consist of several writes.
    pub fn applied_revision(&self, ctx: &RequestContext) -> i64 {
        let tenant = self.store.tenant_named(ctx.tenant.as_str());
        tenant.map_or(0, |tenant| tenant.view().revision())
    }
}
