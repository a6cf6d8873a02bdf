//! The statuses and codes with which the rejections of the store and of features reach HTTP clients.

use http::StatusCode;
use meridian_domain::config::rejection::ConfigRejection;
use meridian_domain::incident::IncidentRejection;
use meridian_domain::rejection::Rejection;
use meridian_member::status::RequestError;
use meridian_member::status::problem::{HttpError, Problem};

fn shown(rejection: Rejection) -> (u16, String) {
    let problem = Problem::from(RequestError::from(rejection));
    (problem.status.as_u16(), problem.code.into_owned())
}

#[test]
fn http_statuses_distinguish_errors_with_the_same_grpc_code() {
    let expected = [
        (Rejection::UserNameEmpty, 401),
        (Rejection::InvalidToken, 401),
        (Rejection::PermissionDenied, 403),
        (ConfigRejection::OwnApproval.into(), 403),
        (ConfigRejection::Incomplete { what: "edits" }.into(), 400),
        (ConfigRejection::InvalidFreezeWindow { name: "w".into() }.into(), 409),
        (Rejection::ScopeIsPattern, 409),
        (ConfigRejection::TooMany { what: "labels", limit: 1 }.into(), 413),
        (ConfigRejection::Unreadable { what: "a row" }.into(), 503),
    ];
    for (rejection, status) in expected {
        let name = rejection.code().to_owned();
        assert_eq!(shown(rejection), (status, name));
    }
}

#[test]
fn an_error_contains_its_code_and_hint() {
    let problem = Problem::from(HttpError::NoSuchPath);
    let body: serde_json::Value = serde_json::from_str(&problem.json()).unwrap_or_default();
    assert_eq!(problem.status, StatusCode::NOT_FOUND);
    assert_eq!(body.get("code"), Some(&"NO_SUCH_PATH".into()));
    assert_eq!(body.get("hint"), Some(&"see /v1/openapi.json".into()));
    assert_eq!(body.get("missing"), None);
}

#[test]
fn an_error_names_the_kind_of_a_missing_object() {
    for what in ["document", "environment"] {
        let name = "x".into();
        let rejection = Rejection::from(ConfigRejection::NotFound { what, name });
        let problem = Problem::from(RequestError::from(rejection));
        assert_eq!(problem.code, "CONFIG_NOT_FOUND");
        assert_eq!(problem.missing.as_deref(), Some(what));
    }
    let tenant = Rejection::TenantNotFound { name: "x".into() };
    for (rejection, what) in [
        (tenant, Some("tenant")),
        (IncidentRejection::NoSuchIncident { number: 7 }.into(), Some("incident")),
        (Rejection::LeaseNotFound, Some("lease")),
        (Rejection::EmptyKey, None),
    ] {
        assert_eq!(Problem::from(RequestError::from(rejection)).missing.as_deref(), what);
    }
}
