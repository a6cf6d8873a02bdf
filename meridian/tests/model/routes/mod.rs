//! The HTTP routes that can write, according to the product: all but those for `GET`.
//!
//! The REST API and etcd's gateway have [tables] of routes to gRPC methods, so any step can take them. The other routes are
//! [declared] in the source, and steps name them by verb and path.

pub mod declared;
pub mod tables;

/// Routes of the tables that need not succeed, with the reason.
const EXEMPT: &[(&str, &str)] = &[
    ("POST /v1/config/watch", ENDLESS),
    ("POST /v3/watch", ENDLESS),
    ("POST /v3/election/observe", ENDLESS),
    ("POST /v3/maintenance/snapshot", "it only reads, and returns the data of all sequences"),
    ("POST /v1/members", ONE_MEMBER),
    ("PUT /v1/placement", ONE_MEMBER),
    ("POST /v1/placement/plan", ONE_MEMBER),
    ("POST /v1/placement/pause", ONE_MEMBER),
    ("POST /v1/placement/resume", ONE_MEMBER),
    ("POST /v3/cluster/member/add", ONE_MEMBER),
    ("POST /v3/cluster/member/promote", ONE_MEMBER),
    ("POST /v3/cluster/member/remove", ONE_MEMBER),
    (
        "POST /v3/auth/disable",
        "without authentication there are no people, and nothing is promised",
    ),
    ("POST /v1/accounts/create", NO_DATABASE),
    ("POST /v1/accounts/revoke", NO_DATABASE),
    (
        "POST /v1/rotations/resolve",
        "only a rotation whose database has failed waits for an operator",
    ),
    ("POST /v1/encryption/reset", "it needs a member that has lost its keys"),
    ("POST /v3/maintenance/downgrade", "it is always rejected"),
];
const ONE_MEMBER: &str = "it needs further members";
const NO_DATABASE: &str = "it needs a database";
const ENDLESS: &str = "it only reads, and its response does not end";

fn is_exempt(route: &str) -> bool {
    EXEMPT.iter().any(|(exempt, _)| *exempt == route)
}

/// The routes that a run must use successfully, each as verb and path.
pub fn required() -> Vec<String> {
    let all = tables::all().into_iter().filter(|route| !is_exempt(route));
    all.chain(declared::routes().map(str::to_owned)).collect()
}

#[test]
fn exempt_routes_exist() {
    let all = tables::all();
    for (route, _) in EXEMPT {
        assert!(all.iter().any(|known| known == route), "{route}");
    }
}
