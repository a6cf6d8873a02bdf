//! The reserve above a quota recognises rows by their letters, which must be those of configuration.

use meridian_configuration::key::{Key, RowKind};
use meridian_configuration::name::{ChangeId, Environment};
use meridian_core::key::Space;
use meridian_core::level;
use meridian_core::reserve::quota_for_row;
use meridian_core::tenant::Quota;

#[test]
fn a_full_tenant_has_room_for_rules_and_records_of_changes_but_not_for_content() {
    let quota = Quota { keys: 10, ..Quota::default() };
    let keys = |space, key: &[u8], level| quota_for_row(quota, space, key, level).keys;
    let change = ChangeId::new("c-1").unwrap();
    let records = [Key::Waiting(change.clone()), Key::History { at_ms: 1, change }, Key::Retention];
    for key in records {
        let key = key.encode();
        assert_eq!(keys(Space::CONFIG, &key, level::NEWEST), 1_034, "{key:?}");
        assert_eq!(keys(Space::CONFIG, &key, level::AUDIT), 10, "{key:?}");
    }
    for kind in [RowKind::OpenException, RowKind::ReviewedException] {
        assert_eq!(keys(Space::CONFIG, &[kind as u8], level::NEWEST), 9_226);
        assert_eq!(keys(Space::CONFIG, &[kind as u8], level::OPERATOR_RESERVE), 1_034);
    }
    let environment = Key::Environment(Environment::new("prod").unwrap()).encode();
    assert_eq!(keys(Space::CONFIG, &environment, level::NEWEST), 10);
    assert_eq!(keys(Space::RAW, b"history", level::NEWEST), 10);
    assert_eq!(keys(Space::ACCESS, b"user/a", level::STOP_RESERVE - 1), 1_034);
    assert_eq!(keys(Space::ACCESS, b"user/a", level::NEWEST), 9_226);
    assert_eq!(keys(Space::ALERT, b"a", level::NEWEST), 12_298);
    assert_eq!(keys(Space::ALERT, b"a", level::FIRST), 4_106);
    let unlimited = quota_for_row(Quota::default(), Space::ACCESS, b"a", level::NEWEST);
    assert_eq!(unlimited, Quota::default());
}
