//! Shredding a tenant: two people agree, the cluster waits, and only what existed before is deleted.

use meridian_core::codec::StoredRow as _;
use meridian_domain::access::verb::Verb;
use meridian_domain::incident::halt::{Scope as HaltScope, SetHalt};
use meridian_domain::intent::FeatureWrite;
use meridian_domain::key::{KeyRange, Space};
use meridian_domain::kv::{Range, compare};
use meridian_domain::level;
use meridian_domain::subject::shred::{
    CancelShred, ConfirmShred, DeleteKeys, ReadScheduledShred, RequestShred, ShredTenant,
};
use meridian_domain::subject::{Erased, ListErasures, ScheduledShred};
use meridian_domain::time::HOUR_MS;
use meridian_domain::view::View as _;

use super::*;

struct ShredFixture {
    tenant: TestTenant,
}

impl ShredFixture {
    fn new() -> Self {
        let mut tenant = TestTenant::of(7, "shop");
        tenant.level = level::SECRETS;
        tenant.put("old", "1", 0);
        Self { tenant }
    }

    fn write(&mut self, user: &str, write: impl FeatureWrite + 'static) -> &'static str {
        code(self.tenant.write(user, Intent::feature(write)))
    }

    /// `ann` requests it with a waiting time of an hour.
    fn request(&mut self) -> &'static str {
        self.write("as:ann", RequestShred { wait_seconds: 3_600 })
    }

    fn confirm(&mut self, name: &str, wait_seconds: u64) -> &'static str {
        self.tenant.now_ms = NOW_MS + 1;
        self.write(&format!("as:{name}"), ConfirmShred { wait_seconds })
    }

    fn shred(&mut self, now_ms: u64) -> &'static str {
        let present_ms = std::mem::replace(&mut self.tenant.now_ms, now_ms);
        let outcome = self.write("system", ShredTenant);
        self.tenant.now_ms = present_ms;
        outcome
    }

    fn scheduled(&self) -> Option<ScheduledShred> {
        let read = answer(self.tenant.call(&Principal::Anonymous), &ReadScheduledShred);
        read.unwrap().content
    }
}

#[test]
fn a_tenant_is_shredded_after_two_people_agreed_and_the_waiting_time() {
    let mut fixture = ShredFixture::new();
    assert_eq!(fixture.confirm("ben", 3_600), "SHRED_NOT_REQUESTED");
    assert_eq!(fixture.request(), "accepted");
    assert_eq!(fixture.request(), "SHRED_REQUESTED");
    assert_eq!(fixture.shred(u64::MAX), "SHRED_NOT_DUE");
    assert_eq!(fixture.confirm("ann", 3_600), "OWN_APPROVAL");
    assert_eq!(fixture.confirm("", 3_600), "OWN_APPROVAL");
    // Somebody has seen another request.
    assert_eq!(fixture.confirm("ben", 7_200), "SHRED_CHANGED");
    assert_eq!(fixture.confirm("ben", 3_600), "accepted");
    let due_ms = fixture.scheduled().unwrap().due_ms();
    assert_eq!(due_ms, Some(NOW_MS + 1 + HOUR_MS));
    // A repeated confirmation does not begin again.
    assert_eq!(fixture.confirm("cat", 3_600), "accepted");
    assert_eq!(fixture.scheduled().unwrap().due_ms(), due_ms);

    assert_eq!(fixture.shred(NOW_MS + HOUR_MS), "SHRED_NOT_DUE");
    assert_eq!(fixture.shred(NOW_MS + HOUR_MS + 1), "accepted");
    assert_eq!(fixture.scheduled(), None);
    let erasures = ListErasures { number: None };
    let erasures = answer(fixture.tenant.call(&Principal::Anonymous), &erasures);
    let erasures = erasures.unwrap().content;
    assert_eq!(erasures.len(), 1);
    assert_eq!(erasures[0].erasure.what, Erased::Tenant);
    let author = &*erasures[0].erasure.author;
    assert_eq!(author, "as:ann, confirmed by as:ben");
    assert_eq!(fixture.shred(u64::MAX), "SHRED_NOT_REQUESTED");
}

#[test]
fn a_cancelled_a_halted_and_a_restored_deletion_do_not_happen() {
    let mut fixture = ShredFixture::new();
    fixture.request();
    fixture.confirm("ben", 3_600);
    assert_eq!(fixture.write("anonymous", CancelShred), "accepted");
    assert_eq!(fixture.shred(u64::MAX), "SHRED_NOT_REQUESTED");
    assert_eq!(fixture.write("anonymous", CancelShred), "SHRED_NOT_REQUESTED");

    fixture.request();
    fixture.confirm("ben", 3_600);
    let halt = SetHalt { scope: HaltScope::Tenant, reason: "an incident".into() };
    assert_eq!(fixture.write("anonymous", halt), "accepted");
    assert_ne!(fixture.shred(u64::MAX), "accepted");

    // The cluster was restored, perhaps because of this deletion.
    let mut fixture = ShredFixture::new();
    fixture.request();
    fixture.confirm("ben", 3_600);
    let row = (Space::SUBJECT, "scheduled-shred".into());
    let earlier = ScheduledShred { epoch: 1, ..fixture.scheduled().unwrap() };
    let stored = fixture.tenant.keys.get_mut(&row).unwrap();
    stored.value = earlier.encode();
    assert_eq!(fixture.scheduled(), None);
    assert_eq!(fixture.shred(u64::MAX), "SHRED_NOT_REQUESTED");
    assert_eq!(fixture.request(), "accepted");
    assert_eq!(fixture.scheduled().unwrap().confirmed, None);
}

#[test]
fn keys_that_were_written_again_are_not_deleted() {
    let mut fixture = ShredFixture::new();
    fixture.tenant.put("older", "1", 0);
    let until = fixture.tenant.revision;
    let delete = |end: &'static str| DeleteKeys {
        space: Space::RAW,
        range: KeyRange::from_wire("old".into(), end.into()),
        until,
    };
    // It was planned before the new value, and applied after it.
    let planned = delete("p").plan(fixture.tenant.call(&Principal::System));
    let planned = planned.unwrap();
    fixture.tenant.put("older", "2", 0);
    let guard = &planned.compares[0];
    let found = Range::of(guard.space, guard.range.clone());
    let found = fixture.tenant.range(&found).unwrap();
    assert!(!compare::holds(guard, &found.kvs));

    let keys = |tenant: &TestTenant| {
        let raw = tenant.keys.keys().filter(|(space, _)| *space == Space::RAW);
        raw.count()
    };
    assert_eq!(fixture.write("system", delete("p")), "accepted");
    assert_eq!(keys(&fixture.tenant), 2);
    assert_eq!(fixture.write("system", delete("older")), "accepted");
    assert_eq!(keys(&fixture.tenant), 1);
}

#[test]
fn administrators_of_the_tenant_can_cancel_what_they_cannot_request() {
    let required = CancelShred.required_permissions(&TestTenant::empty(), None);
    let required = required.unwrap();
    assert_eq!(required[0].verb, Verb::PolicyWrite);
}
