//! The records that tell compliance reports of rollouts in tagged environments.

use meridian_domain::change::guard::scope::ROLLOUTS;
use meridian_domain::change::history::Record;
use meridian_domain::config::row::{Row, RowState};
use meridian_domain::key::{KeyRange, Space};

use crate::{ChangeOperation, ChangeSet, ConfigFixture, Edit, RetentionState, change_id, path};

fn starts(fixture: &ConfigFixture) -> Vec<Record> {
    let range = KeyRange::prefix(vec![ROLLOUTS].into());
    let rows = Space::COMPLIANCE.rows(&fixture.tenant, range).unwrap().into_iter();
    rows.map(|row| RowState::decode(&Row::decode(&row.value).unwrap().state).unwrap()).collect()
}

#[test]
fn a_start_is_recorded_without_texts_and_expires_with_the_history() {
    let mut fixture = ConfigFixture::guarded();
    let edits = vec![path("shop/limits@environment/prod", "/max", "200")];
    let set = ChangeSet { reason: "a password".into(), ..ChangeSet::new(change_id("sale"), edits) };
    fixture.operation("ann", ChangeOperation::Propose(set)).unwrap();
    fixture.approve_plan("bob", "sale");
    assert!(crate::rollouts::start(&mut fixture).unwrap());
    let record = &starts(&fixture)[0];
    assert_eq!(&*record.reason, "given");
    assert_eq!((&record.items[0].before, &record.items[0].after), (&None, &None));

    let state = RetentionState { changes: 1, age_ms: 0 };
    fixture.break_glass("ann", vec![Edit::KeepHistory { state }]).unwrap();
    assert_eq!(starts(&fixture).len(), 1);
    fixture.commit("ann", vec![path("pay/own@environment/dev", "/a", "1")]).unwrap();
    assert_eq!(starts(&fixture), []);
}
