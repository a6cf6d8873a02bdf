//! Records for the tests of this folder.

use meridian_store::audit::record::{AuditAction, Origin, Outcome, Record};
use meridian_store::name::TenantId;
use meridian_store::stamp::Stamp;

/// A denial of somebody.
pub(super) fn denial(actor: &str) -> Record {
    Record {
        tenant: TenantId(1),
        stamp: Stamp { unix_ms: 1 },
        log_id: None,
        actor: actor.into(),
        origin: Origin::default(),
        request_id: None,
        deed: AuditAction::Denial,
        verb: None,
        object: "".into(),
        revision: 0,
        rules_revision: None,
        outcome: Outcome::Done,
        rows: vec![],
        rows_count: 0,
        rows_root: None,
        sequence: None,
        more: 0,
    }
}
