//! What exceptions allow, and the records of their use.

use meridian_domain::access::reach::Exception;
use meridian_domain::change::guard::exception_uses::ReviewException;
use meridian_domain::config::row::RefusalState;

use crate::{ConfigFixture, Edit, Environment, Intent, code, content, path};

#[test]
fn an_emergency_that_only_disables_flags_is_a_kill_switch() {
    let mut fixture = ConfigFixture::guarded();
    let flags =
        r#"{"flags":{"pay":{"variants":{"on":true,"off":false},"default":"on","off":"off"}}}"#;
    fixture.break_glass("ann", vec![content("shop/flags@defaults", flags)]).unwrap();
    for (enabled, used) in [("false", Exception::KillSwitch), ("true", Exception::EmergencyChange)]
    {
        let edit = path("shop/flags@environment/prod", "/flags/pay/enabled", enabled);
        fixture.break_glass("ann", vec![edit]).unwrap();
        assert_eq!(fixture.last_change().exception.unwrap().exception, used);
    }
}

#[test]
fn somebody_else_reviews_an_emergency() {
    let mut fixture = ConfigFixture::guarded();
    let change = fixture.break_glass("ann", vec![path("shop/limits@defaults", "/a", "1")]).unwrap();
    let review = || Intent::feature(ReviewException { change: change.clone(), text: "ok".into() });
    assert_eq!(code(fixture.tenant.write("as:ann", review())), "OWN_APPROVAL");
    fixture.tenant.write("as:bob", review()).unwrap();
    assert_eq!(&*fixture.last_change().exception.unwrap().review.unwrap().reviewer, "as:bob");
}

#[test]
fn a_use_lists_up_to_64_paths() {
    for (documents, paths) in [(64, 64), (65, 0)] {
        let mut fixture = ConfigFixture::guarded();
        let edit = |number| content(&format!("shop/d{number}@environment/prod"), "1");
        fixture.break_glass("ann", (0..documents).map(edit).collect()).unwrap();
        assert_eq!(fixture.last_change().exception.unwrap().paths.len(), paths);
    }
}

#[test]
fn an_environment_refuses_an_exception_for_its_children_too() {
    let mut fixture = ConfigFixture::guarded();
    let refuse = |exception| Edit::RefuseExceptions {
        environment: Environment::new("prod").unwrap(),
        state: RefusalState { exceptions: [exception].into(), ..RefusalState::default() },
    };
    assert_eq!(
        code(fixture.commit("ann", vec![refuse(Exception::KillSwitch)])),
        "EXCEPTION_NOT_REFUSABLE"
    );
    fixture.put_secret("shop/db@prod-eu", 1).unwrap();
    fixture.commit("ann", vec![refuse(Exception::SecretReplacement)]).unwrap();
    assert_eq!(code(fixture.put_secret("shop/db@prod-eu", 2)), "APPROVAL_NEEDED");
    fixture.put_secret("shop/db@dev", 3).unwrap();
}
