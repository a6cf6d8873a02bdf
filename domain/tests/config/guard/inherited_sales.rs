//! The approved end of a sale in an environment that inherits the usual value.

use meridian_domain::level;

use crate::*;

const PROD: &str = "shop/sale@environment/prod";
const HOUR_MS: u64 = 3_600_000;

#[test]
fn the_end_keeps_its_approval_if_other_values_refer_to_it_with_or_without_its_start() {
    for (has_start, reference) in [(true, "${ref:#/off}"), (true, "none"), (false, "${ref:#/off}")]
    {
        let mut fixture = ConfigFixture::with_sample_data();
        fixture.tenant.level = level::NEWEST;
        let defaults =
            format!(r#"{{"off":0,"shown":"{reference}","host":"a","url":"${{ref:#/host}}"}}"#);
        fixture.commit("ann", vec![content("shop/sale@defaults", &defaults)]).unwrap();
        fixture.protect(1);
        let usual = fixture.get("shop/sale", "prod").unwrap();

        for (name, hours, value) in [("end", 2, "0"), ("start", 1, "30")] {
            let not_before_ms = fixture.tenant.now_ms + hours * HOUR_MS;
            // The end also states a value that the start leaves alone.
            let mut edits = vec![path(PROD, "/off", value)];
            edits.extend((name == "end").then(|| path(PROD, "/host", r#""a""#)));
            let set = ChangeSet { not_before_ms, ..ChangeSet::new(change_id(name), edits) };
            fixture.operation("ann", ChangeOperation::Propose(set)).unwrap();
            fixture.approve_plan("bob", name);
        }

        fixture.tenant.now_ms += HOUR_MS;
        if has_start {
            fixture.apply_as_ann("start").unwrap();
            assert_ne!(fixture.get("shop/sale", "prod").unwrap(), usual);
        }
        fixture.tenant.now_ms += HOUR_MS;
        fixture.apply_as_ann("end").unwrap();
        assert_eq!(fixture.get("shop/sale", "prod").unwrap(), usual, "{has_start} {reference}");
    }
}
