//! Tests of the codes and texts that clients see.

use meridian_store::access::required::{Requirement, Target};
use meridian_store::access::verb::Verb;

use super::*;

#[test]
fn errors_have_exactly_the_texts_and_codes_of_etcd() {
    let cases: Vec<(RequestError, Code, &str)> = vec![
        (Rejection::EmptyKey.into(), Code::InvalidArgument, "etcdserver: key is not provided"),
        (
            Rejection::Compacted { compacted: 3 }.into(),
            Code::OutOfRange,
            "etcdserver: mvcc: required revision has been compacted",
        ),
        (Unavailable::NoLeader.into(), Code::Unavailable, "etcdserver: no leader"),
        (
            EtcdError::Joining.into(),
            Code::FailedPrecondition,
            "etcdserver: rpc not supported for learner",
        ),
        (
            EtcdError::MessageTooLarge { bytes: 5, limit: 2_097_152 }.into(),
            Code::ResourceExhausted,
            "grpc: received message larger than max (5 vs. 2097152)",
        ),
    ];
    for (refusal, code, text) in cases {
        let status = refusal.into_status();
        assert_eq!(status.code(), code, "{text}");
        assert_eq!(status.message(), text);
        assert!(status.metadata().get(CODE_KEY).is_some(), "{text}");
    }
}

#[test]
fn the_error_of_a_fault_contains_an_incident_id_and_no_path() {
    let fault = Fault::Directory { path: "/secret/place".into(), what: "x".into() };
    let status = RequestError::from(fault).into_status();
    assert!(status.message().contains("incident"), "{}", status.message());
    assert!(!status.message().contains("secret"), "{}", status.message());
}

#[test]
fn errors_of_locks_have_the_code_unknown_as_in_etcd() {
    let status = RequestError::from(Rejection::LeaseNotFound).into_unknown_status();
    assert_eq!(status.code(), Code::Unknown);
    assert_eq!(status.message(), "etcdserver: requested lease not found");
}

#[test]
fn authentication_errors_have_the_codes_of_etcd() {
    use Code::{FailedPrecondition, InvalidArgument, PermissionDenied, Unauthenticated, Unknown};
    let needs = Box::new(Requirement { verb: Verb::Write, target: Target::Tenant });
    let cases = [
        (Rejection::RootUserMissing, FailedPrecondition, "root user does not exist"),
        (Rejection::RootRoleMissing, FailedPrecondition, "root user does not have root role"),
        (Rejection::UserExists, FailedPrecondition, "user name already exists"),
        (Rejection::UserNotFound, FailedPrecondition, "user name not found"),
        (Rejection::UserNameEmpty, InvalidArgument, "user name is empty"),
        (Rejection::RoleExists, FailedPrecondition, "role name already exists"),
        (Rejection::RoleNotFound, FailedPrecondition, "role name not found"),
        (Rejection::RoleNameEmpty, InvalidArgument, "role name is empty"),
        (Rejection::RoleNotGranted, FailedPrecondition, "role is not granted to the user"),
        (
            Rejection::PermissionNotGranted,
            FailedPrecondition,
            "permission is not granted to the role",
        ),
        (Rejection::PermissionNotGiven, InvalidArgument, "permission not given"),
        (Rejection::InvalidAuthManagement, InvalidArgument, "invalid auth management"),
        (
            Rejection::AuthFailed,
            InvalidArgument,
            "authentication failed, invalid user ID or password",
        ),
        (Rejection::AuthNotEnabled, FailedPrecondition, "authentication is not enabled"),
        (Rejection::AuthOld, InvalidArgument, "revision of auth store is old"),
        (Rejection::InvalidToken, Unauthenticated, "invalid auth token"),
        (Rejection::PermissionDenied, PermissionDenied, "permission denied"),
        (Rejection::Forbidden { needs }, PermissionDenied, "permission denied"),
    ];
    for (rejection, code, text) in cases {
        let status = RequestError::from(rejection).into_status();
        assert_eq!((status.code(), status.message()), (code, &*format!("etcdserver: {text}")));
    }
    let status = RequestError::from(Rejection::NoPasswordUser).into_status();
    assert_eq!(status.code(), Unknown);
    let text = "auth: authentication failed, password was given for no password user";
    assert_eq!(status.message(), text);
}
