//! Writes that are no changes of configuration, such as a new setting of a rotation.

use meridian_domain::access::Principal;
use meridian_domain::access::reach::{DirectWrite, GuardOptions, Reach, Setting};
use meridian_domain::change::guard::enforce;
use meridian_domain::key::Space;
use meridian_domain::level;
use meridian_domain::txn::Txn;

use super::reached;
use crate::{Call, ConfigFixture, Rejection, change_id, code};

const EMERGENCY: GuardOptions<'static> =
    GuardOptions { reason: "leak", ticket: "T-1", propose: None, break_glass: true };

/// Changes a setting that reaches all environments.
fn write(fixture: &mut ConfigFixture, guard: GuardOptions<'_>) -> Result<(), Rejection> {
    let after = vec![("every", "1d".into())];
    let setting =
        Setting { what: "rotation".into(), path: "environment".into(), before: vec![], after };
    let write = DirectWrite { summary: "rotate".into(), exception: None, setting: Some(setting) };
    let call = Call { claimed_name: "ann", guard, ..fixture.tenant.call(&Principal::Anonymous) };
    let planned = Txn::guarded(vec![], vec![Space::ROTATION.put("xshop".into(), "1d".into())]);
    let txn = enforce(call, Reach::Direct(write), planned)?;
    assert!(fixture.tenant.apply(&txn));
    Ok(())
}

fn is_written(fixture: &ConfigFixture) -> bool {
    fixture.tenant.keys.contains_key(&(Space::ROTATION, "xshop".into()))
}

#[test]
fn an_emergency_needs_a_reason_and_is_recorded() {
    let mut fixture = ConfigFixture::guarded();
    assert_eq!(code(write(&mut fixture, GuardOptions::default())), "APPROVAL_NEEDED");
    assert_eq!(code(write(&mut fixture, GuardOptions { reason: "", ..EMERGENCY })), "CHANGE_LACKS");
    write(&mut fixture, EMERGENCY).unwrap();
    assert!(is_written(&fixture));
    let record = fixture.last_change().record;
    assert_eq!((&*record.reason, &*record.ticket), ("leak", "T-1"));
    assert_eq!(reached(&record), ["prod", "prod-eu"]);
}

#[test]
fn a_record_has_the_setting_once_all_members_can_show_it() {
    for (level, items) in [(level::GUARD_RECORDS - 1, 0), (level::GUARD_RECORDS, 1)] {
        let mut fixture = ConfigFixture::guarded();
        fixture.tenant.level = level;
        write(&mut fixture, EMERGENCY).unwrap();
        assert_eq!(fixture.last_change().record.items.len(), items, "level {level}");
    }
}

#[test]
fn a_proposal_keeps_its_options_and_takes_effect_when_it_is_applied() {
    for break_glass in [false, true] {
        let mut fixture = ConfigFixture::guarded();
        let options = GuardOptions { propose: Some("daily"), break_glass, ..EMERGENCY };
        write(&mut fixture, options).unwrap();
        let set = fixture.plan(&change_id("daily")).set;
        assert_eq!((&*set.reason, &*set.ticket, set.break_glass), ("leak", "T-1", break_glass));
        assert!(!is_written(&fixture));
        fixture.approve_plan("bob", "daily");
        fixture.apply_as_ann("daily").unwrap();
        assert!(is_written(&fixture));
    }
}
