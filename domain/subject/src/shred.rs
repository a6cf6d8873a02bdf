//! Shredding a tenant: the requests from the first person to the last deleted key.
//!
//! ```text
//!   RequestShred   one person requests it     \  row `scheduled-shred`
//!   ConfirmShred   another person agrees       > the waiting time begins
//!   CancelShred    until the deletion begins  /
//!   ShredTenant    the cluster destroys the keys of the tenant, and records the erasure   one transaction
//!   DeleteKeys     the cluster deletes everything else
//! ```
//!
//! One person alone cannot destroy a tenant, and everybody has time to notice it. Time is part of the requests: the leader proposes
//! [`ShredTenant`] when the waiting time is over by its clock.

use std::slice::from_ref;

use meridian_access::decide::is_allowed;
use meridian_access::description::Description;
use meridian_access::principal::Caller;
use meridian_access::reach::Reach;
use meridian_access::request::{Call, FeatureWrite, LeaderWrite, Read, Required};
use meridian_configuration::change::plan::{author, check_approver};
use meridian_configuration::secret::rows;
use meridian_core::actor;
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::{Range, RevisionBounds};
use meridian_core::level;
use meridian_core::name::TenantName;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Requirement, Requirements, Target};
use meridian_core::revision::Revision;
use meridian_core::txn::{Compare, Op, Operand, Relation, Txn};
use meridian_core::verb::Verb;
use meridian_core::view::View;
use meridian_secret::destroyed_keys::delete_destroyed_keys;

use crate::record::{self, Deleted, Erased, Erasure};
use crate::rejection::{SubjectRejection, WAIT_SECONDS_MAX};
use crate::scheduled::{self, Confirmed, ScheduledShred};
use crate::{protection, unfinished};

/// The waiting time if the request names none: three days.
pub const WAIT_SECONDS_DEFAULT: u64 = 72 * 60 * 60;

/// The longest key, in bytes, that [`DeleteKeys`] deletes together with others, and only if nobody has written it again. A request
/// has no room for several copies of a longer one.
pub const KEY_BYTES_MAX: usize = 64 << 10;

/// Whether [`ShredTenant`] deletes a space. The access rules stay, so that somebody can read the certificate and the audit
/// trail, and so do the records of erasures.
pub fn is_shredded(space: Space) -> bool {
    let kept = [Space::ACCESS, Space::CREDENTIALS, Space::CLUSTER, Space::SUBJECT];
    !kept.contains(&space)
}

/// The permissions of those who request and confirm the deletion.
fn shred() -> Requirements {
    // Not only secrets are deleted.
    let everything = |space| Target::Keys { space, range: KeyRange::all() };
    Requirements::from_iter([
        Requirement::new(Verb::KeysShred, Target::Tenant),
        Requirement::new(Verb::Delete, everything(Space::RAW)),
        Requirement::new(Verb::Delete, everything(Space::CONFIG)),
    ])
}

/// The permission of those who may shred the tenant, or another one for administrators who may not.
pub(crate) fn shred_or(other: Requirement, caller: Option<&Caller>) -> Requirements {
    let shred = Requirement::new(Verb::KeysShred, Target::Tenant);
    let may_shred = caller.is_some_and(|caller| is_allowed(&caller.rights, from_ref(&shred)));
    let required = if may_shred { shred } else { other };
    Requirements::from_iter([required])
}

/// Reads the requested deletion, with the revision of its row.
fn requested(view: &dyn View) -> Result<(ScheduledShred, Revision), Rejection> {
    let (scheduled, revision) = scheduled::read(view)?;
    let scheduled = scheduled.ok_or(SubjectRejection::ShredNotRequested)?;
    Ok((scheduled, revision))
}

/// Reads the requested deletion of the tenant's data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadScheduledShred;

impl Read for ReadScheduledShred {
    type Answer = Option<ScheduledShred>;

    fn required_permissions(&self, _: &dyn View, caller: Option<&Caller>) -> Required {
        Ok(shred_or(Requirement::new(Verb::TenantRead, Target::Tenant), caller))
    }

    fn answer(&self, call: Call<'_>) -> Result<Self::Answer, Rejection> {
        Ok(scheduled::read(call.view)?.0)
    }

    fn is_heavy(&self, _: &dyn View) -> bool {
        false
    }
}

/// Requests the deletion of all data of the tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestShred {
    /// The time between the confirmation and the deletion.
    pub wait_seconds: u64,
}

impl FeatureWrite for RequestShred {
    fn describe(&self) -> Description {
        Description::new("request the erasure of the tenant")
    }

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(shred())
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let view = call.view;
        view.cluster().require_level(level::SECRETS)?;
        if view.tenant().name.as_str() == TenantName::DEFAULT {
            return Err(SubjectRejection::IsDefault.into());
        }
        if self.wait_seconds > WAIT_SECONDS_MAX {
            return Err(SubjectRejection::WaitTooLong.into());
        }
        if let (Some(present), _) = scheduled::read(view)? {
            let author = present.author;
            return Err(SubjectRejection::ShredRequested { author }.into());
        }
        unfinished::check_swap_finished(view)?;

        let new = ScheduledShred {
            author: author(call)?,
            requested_ms: call.now_ms,
            wait_ms: self.wait_seconds * 1_000,
            epoch: view.cluster().epoch().number,
            confirmed: None,
        };
        Ok(Txn::guarded(unfinished::guards(view)?, vec![scheduled::put(&new)]))
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

/// Confirms the deletion that another person has requested.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfirmShred {
    /// The waiting time that the caller has seen, so that nobody confirms another request.
    pub wait_seconds: u64,
}

impl FeatureWrite for ConfirmShred {
    fn describe(&self) -> Description {
        Description::new("confirm the erasure of the tenant")
    }

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(shred())
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let (mut scheduled, revision) = requested(call.view)?;
        let caller = author(call)?;
        check_approver(call.view, call.principal, &scheduled.author, &caller)?;
        if scheduled.wait_ms != self.wait_seconds.saturating_mul(1_000) {
            return Err(SubjectRejection::ShredChanged.into());
        }
        if scheduled.confirmed.is_some() {
            return Ok(Txn::default());
        }
        scheduled.confirmed = Some(Confirmed { author: caller, at_ms: call.now_ms });
        let guards = vec![scheduled::unchanged(revision)];
        Ok(Txn::guarded(guards, vec![scheduled::put(&scheduled)]))
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

/// Cancels the requested deletion. Administrators of the tenant can do this, too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CancelShred;

impl FeatureWrite for CancelShred {
    fn describe(&self) -> Description {
        Description::new("cancel the erasure of the tenant")
    }

    fn required_permissions(&self, _: &dyn View, caller: Option<&Caller>) -> Required {
        Ok(shred_or(Requirement::new(Verb::PolicyWrite, Target::Tenant), caller))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let (_, revision) = requested(call.view)?;
        let guards = vec![scheduled::unchanged(revision)];
        Ok(Txn::guarded(guards, vec![scheduled::delete()]))
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

/// Destroys the keys of a tenant after the waiting time. The member then deletes all its other data with [`DeleteKeys`]. While
/// automation is halted, this does not begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShredTenant;

impl LeaderWrite for ShredTenant {
    fn describe(&self) -> Description {
        Description::new("erase the tenant")
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Shred
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let view = call.view;
        let (scheduled, revision) = requested(view)?;
        let is_due = scheduled.is_due(call.now_ms);
        let Some(confirmed) = scheduled.confirmed.as_ref().filter(|_| is_due) else {
            return Err(SubjectRejection::ShredNotDue.into());
        };
        let mut deleted = vec![];
        for space in (0..=u8::MAX).map(Space).filter(|space| is_shredded(*space)) {
            let range = Range { count_only: true, ..Range::of(space, KeyRange::all()) };
            let count = view.range(&range)?.count as u64;
            let what = format!("keys in the space {space}").into();
            deleted.extend((count > 0).then_some(Deleted { what, count }));
        }
        let erasure = Erasure {
            number: record::next_number(view)?,
            what: Erased::Tenant,
            author: format!(
                "{}, confirmed by {}",
                actor::name(&scheduled.author),
                actor::name(&confirmed.author)
            )
            .into(),
            erased_ms: call.now_ms,
            deleted,
            end: None,
        };
        let guards = vec![scheduled::unchanged(revision), record::unchanged(erasure.number, 0)];
        let ops = vec![
            rows::delete_tenant_keys(),
            delete_destroyed_keys(),
            scheduled::delete(),
            protection::remove(),
            unfinished::remove_position(),
            record::put(&erasure),
        ];
        Ok(Txn::guarded(guards, ops))
    }
}

/// Deletes a range of keys of a tenant that is being shredded. Does nothing if one of them was written again since then.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeleteKeys {
    pub space: Space,
    pub range: KeyRange,
    /// The revision of the record of the erasure.
    pub until: Revision,
}

impl LeaderWrite for DeleteKeys {
    fn describe(&self) -> Description {
        let Self { space, .. } = self;
        Description::new(format!("delete the rows of the erased tenant in the space {space}"))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Shred
    }

    /// It completes what has begun.
    fn is_automation(&self, _: &dyn View) -> bool {
        false
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let newer = Range {
            limit: 1,
            keys_only: true,
            bounds: RevisionBounds { mod_min: self.until + 1, ..RevisionBounds::default() },
            ..Range::of(self.space, self.range.clone())
        };
        if !call.view.range(&newer)?.kvs.is_empty() {
            return Ok(Txn::default());
        }
        let all_old = Compare {
            space: self.space,
            range: self.range.clone(),
            relation: Relation::Less,
            operand: Operand::Mod(self.until + 1),
        };
        let delete = Op::delete(self.space, self.range.clone());
        if self.range.start.len() > KEY_BYTES_MAX {
            return Ok(Txn::single(delete));
        }
        Ok(Txn::guarded(vec![all_old], vec![delete]))
    }
}
