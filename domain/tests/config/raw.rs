//! Raw keys that are bound to schemas, written with etcd's requests.

use meridian_domain::access::Principal;
use meridian_domain::change::set::Edit;
use meridian_domain::change::set::schema::SchemaEdit;
use meridian_domain::checks::CHECKS;
use meridian_domain::config::binding::rows::{KeySelector, SchemaRef};
use meridian_domain::config::format::Format;
use meridian_domain::intent::Intent;
use meridian_domain::key::Space;
use meridian_domain::kv::Put;
use meridian_domain::plan::plan;
use meridian_domain::txn::{Op, Txn};

use super::schemas::{at_most, put, violations};
use super::{ConfigFixture, code};

fn keys(key: &'static str) -> KeySelector {
    KeySelector { key: bytes::Bytes::from_static(key.as_bytes()), prefix: true }
}

fn bind_keys(key: &'static str, to: &str) -> Edit {
    Edit::Schema(SchemaEdit::BindKeys {
        keys: keys(key),
        to: SchemaRef::parse(to).unwrap(),
        format: Format::Json,
    })
}

fn raw(key: &'static str, value: &'static str) -> Op {
    Op::Put(Put {
        space: Space::RAW,
        key: key.into(),
        value: Some(value.into()),
        lease: Some(0),
        prev_kv: false,
    })
}

#[test]
fn raw_keys_are_validated_with_their_schema() {
    let mut fixture = ConfigFixture::with_sample_data();
    fixture.tenant.put("conf/a", r#"{"max":7}"#, 0);
    let small = put("small", &at_most(5));
    let edits = vec![small, bind_keys("conf/", "small")];
    let all = violations(fixture.commit("ann", edits));
    assert_eq!((all[0].document.as_str(), all[0].path.as_str()), ("key conf/a", "/max"));
    assert_eq!(all[0].value, "", "who writes schemas need not see keys");
    let before = fixture.tenant.rules_revision;
    let edits = vec![put("small", &at_most(10)), bind_keys("conf/", "small")];
    fixture.commit("ann", edits).unwrap();
    assert!(fixture.tenant.rules_revision > before, "puts that were planned are planned again");

    let mut write = |op: Op| fixture.tenant.write("anonymous", Intent::Txn(Txn::single(op)));
    assert!(write(raw("conf/b", r#"{"max":10}"#)).unwrap());
    assert!(write(raw("other", "anything")).unwrap());
    let all = violations(write(raw("conf/b", r#"{"max":11}"#)));
    assert_eq!((all[0].value.as_str(), all[0].path.as_str()), ("11", "/max"));
    let all = violations(write(raw("conf/b", "no json")));
    assert!(all[0].rule.contains("line 1"), "{}", all[0].rule);
    // Both branches of a transaction are checked.
    let inside = Txn { compares: vec![], success: vec![], failure: vec![raw("conf/c", "[]]")] };
    let plan = plan(
        &CHECKS,
        fixture.tenant.call(&Principal::Anonymous),
        Intent::Txn(Txn::single(Op::Txn(inside))),
    );
    assert_eq!(code(plan), "CONFIG_INVALID");

    // A new schema version is checked against the stored keys and increments the rules revision.
    assert_eq!(code(fixture.commit("ann", vec![put("small", &at_most(9))])), "CONFIG_INVALID");
    let before = fixture.tenant.rules_revision;
    fixture.commit("ann", vec![put("small", &at_most(20))]).unwrap();
    assert!(fixture.tenant.rules_revision > before);
    let unbind = Edit::Schema(SchemaEdit::UnbindKeys { keys: keys("conf/") });
    fixture.commit("ann", vec![unbind]).unwrap();
    let mut write = |op: Op| fixture.tenant.write("anonymous", Intent::Txn(Txn::single(op)));
    assert!(write(raw("conf/b", "no json")).unwrap());
}
