//! The exchange of a protected tenant with another one.

use meridian_domain::change::guard::Passage;
use meridian_domain::change::guard::exchange::{self, AGREEMENT_MS, ExchangeStep, RecordExchange};
use meridian_domain::config::key::Key;
use meridian_domain::name::TenantName;

use super::reached;
use crate::{ConfigFixture, Edit, Intent, change_id, code, layer, path};

/// A tenant that has just agreed to an exchange with the tenant `copy`.
fn agreed() -> ConfigFixture {
    let mut fixture = ConfigFixture::guarded();
    fixture.break_glass("ann", vec![Edit::AllowExchange { tenant: "copy".into() }]).unwrap();
    fixture
}

#[test]
fn an_agreement_is_for_one_tenant_and_ends() {
    let tenant = agreed().tenant;
    let check = |other, later_ms| {
        code(exchange::check(&tenant, &TenantName::new(other).unwrap(), tenant.now_ms + later_ms))
    };
    assert_eq!(check("copy", AGREEMENT_MS - 1), "accepted");
    assert_eq!(check("copy", AGREEMENT_MS), "TENANT_SWAP_NOT_AGREED");
    assert_eq!(check("other", 0), "TENANT_SWAP_NOT_AGREED");
}

#[test]
fn only_rows_that_differ_are_listed() {
    let (first, mut second) =
        (ConfigFixture::with_sample_data(), ConfigFixture::with_sample_data());
    let edit = path("pay/own@defaults", "/max", r#""${ref:shop/limits#/max}""#);
    second.commit("ann", vec![edit]).unwrap();
    let rows = exchange::changed_rows(&first.tenant, &second.tenant).unwrap();
    let keys: Vec<_> = rows.iter().filter_map(|row| Key::decode(&row.key)).collect();
    assert_eq!(keys, [Key::Content(layer("pay/own@defaults"))]);
}

#[test]
fn the_exchange_and_its_exception_are_recorded() {
    let mut fixture = agreed();
    let before = RecordExchange {
        other: TenantName::new("copy").unwrap(),
        change: change_id("exchange"),
        author: "user:root".into(),
        at_ms: fixture.tenant.now_ms + 1,
        reason: "restore".into(),
        step: ExchangeStep::Before,
    };
    let passage = Passage { bypassed: vec!["an approval".into()], ..Passage::default() };
    let after = before.after(vec![], &passage).unwrap();
    for write in [before].into_iter().chain(after) {
        assert!(fixture.tenant.write("system", Intent::feature(write)).unwrap());
    }
    let entry = fixture.last_change();
    assert_eq!(&*entry.exception.unwrap().reason, "restore");
    assert_eq!(&*entry.record.reason, "restore");
    assert_eq!(entry.record.bypassed, ["an approval".into()]);
    assert_eq!(reached(&entry.record), ["prod", "prod-eu"]);
}

#[test]
fn only_a_recent_record_of_the_same_exchange_counts_as_an_earlier_attempt() {
    let mut fixture = agreed();
    let (change, now_ms) = (fixture.last_change().change, fixture.tenant.now_ms);

    // The first attempt finds an ordinary change with its name.
    let attempts = [
        ("copy", 1, true),
        ("copy", 2, false),
        ("other", 3, true),
        ("other", 3 + AGREEMENT_MS, true),
    ];
    for (other, later_ms, is_recorded) in attempts {
        let at_ms = now_ms + later_ms;
        let write = RecordExchange {
            other: TenantName::new(other).unwrap(),
            change: change.clone(),
            author: "user:root".into(),
            at_ms,
            reason: "".into(),
            step: ExchangeStep::After { rows: vec![], passage: Passage::default(), part: None },
        };
        fixture.tenant.write("system", Intent::feature(write)).unwrap();
        assert_eq!(
            fixture.last_change().at_ms == at_ms,
            is_recorded,
            "{other} after {later_ms} ms"
        );
    }
}
