//! The paths of etcd's JSON gateway and their gRPC methods. Meridian's REST API is in the crate `meridian-rest`.

use std::collections::HashMap;
use std::sync::LazyLock;

use prost_reflect::MethodDescriptor;

/// Services with the paths below `/v3` of their methods. `RangeStream` and Meridian's services have no paths.
const TABLE: &[(&str, &[(&str, &str)])] = &[
    (
        "etcdserverpb.KV",
        &[
            ("/kv/range", "Range"),
            ("/kv/put", "Put"),
            ("/kv/deleterange", "DeleteRange"),
            ("/kv/txn", "Txn"),
            ("/kv/compaction", "Compact"),
        ],
    ),
    ("etcdserverpb.Watch", &[("/watch", "Watch")]),
    (
        "etcdserverpb.Lease",
        &[
            ("/lease/grant", "LeaseGrant"),
            ("/lease/revoke", "LeaseRevoke"),
            ("/kv/lease/revoke", "LeaseRevoke"),
            ("/lease/keepalive", "LeaseKeepAlive"),
            ("/lease/timetolive", "LeaseTimeToLive"),
            ("/kv/lease/timetolive", "LeaseTimeToLive"),
            ("/lease/leases", "LeaseLeases"),
            ("/kv/lease/leases", "LeaseLeases"),
        ],
    ),
    (
        "etcdserverpb.Cluster",
        &[
            ("/cluster/member/add", "MemberAdd"),
            ("/cluster/member/remove", "MemberRemove"),
            ("/cluster/member/update", "MemberUpdate"),
            ("/cluster/member/list", "MemberList"),
            ("/cluster/member/promote", "MemberPromote"),
        ],
    ),
    (
        "etcdserverpb.Maintenance",
        &[
            ("/maintenance/alarm", "Alarm"),
            ("/maintenance/status", "Status"),
            ("/maintenance/defragment", "Defragment"),
            ("/maintenance/hash", "Hash"),
            ("/maintenance/hashkv", "HashKV"),
            ("/maintenance/snapshot", "Snapshot"),
            ("/maintenance/transfer-leadership", "MoveLeader"),
            ("/maintenance/downgrade", "Downgrade"),
        ],
    ),
    (
        "etcdserverpb.Auth",
        &[
            ("/auth/enable", "AuthEnable"),
            ("/auth/disable", "AuthDisable"),
            ("/auth/status", "AuthStatus"),
            ("/auth/authenticate", "Authenticate"),
            ("/auth/user/add", "UserAdd"),
            ("/auth/user/get", "UserGet"),
            ("/auth/user/list", "UserList"),
            ("/auth/user/delete", "UserDelete"),
            ("/auth/user/changepw", "UserChangePassword"),
            ("/auth/user/grant", "UserGrantRole"),
            ("/auth/user/revoke", "UserRevokeRole"),
            ("/auth/role/add", "RoleAdd"),
            ("/auth/role/get", "RoleGet"),
            ("/auth/role/list", "RoleList"),
            ("/auth/role/delete", "RoleDelete"),
            ("/auth/role/grant", "RoleGrantPermission"),
            ("/auth/role/revoke", "RoleRevokePermission"),
        ],
    ),
    ("v3lockpb.Lock", &[("/lock/lock", "Lock"), ("/lock/unlock", "Unlock")]),
    (
        "v3electionpb.Election",
        &[
            ("/election/campaign", "Campaign"),
            ("/election/proclaim", "Proclaim"),
            ("/election/leader", "Leader"),
            ("/election/observe", "Observe"),
            ("/election/resign", "Resign"),
        ],
    ),
];

/// Path, service and method of all routes of the gateway.
pub fn all() -> impl Iterator<Item = (String, &'static str, &'static str)> {
    TABLE.iter().flat_map(|(service, paths)| {
        let paths = paths.iter();
        paths.map(move |(path, method)| (format!("/v3{path}"), *service, *method))
    })
}

static METHODS: LazyLock<HashMap<String, MethodDescriptor>> = LazyLock::new(|| {
    let pool = meridian_store_proto::descriptors();
    let find = |service: &str, method: &str| {
        let service = pool.get_service_by_name(service)?;
        service.methods().find(|known| known.name() == method)
    };
    all().filter_map(|(path, service, method)| Some((path, find(service, method)?))).collect()
});

/// The method of a path. `/v3beta` is an old name of `/v3`.
pub fn find(path: &str) -> Option<&'static MethodDescriptor> {
    match path.strip_prefix("/v3beta") {
        Some(below) => METHODS.get(&format!("/v3{below}")),
        None => METHODS.get(path),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn every_path_of_the_table_has_an_existing_method() {
        for (path, service, method) in all() {
            let found = find(&path).unwrap();
            assert_eq!(found.full_name(), format!("{service}.{method}"));
        }
    }

    #[test]
    fn every_method_of_etcd_except_range_stream_has_a_path() {
        for service in meridian_store_proto::descriptors().services() {
            let name = service.full_name();
            let is_other = ["meridian.", "flagd."].iter().any(|other| name.starts_with(other));
            if is_other || service.name() == "Health" {
                continue;
            }
            for method in service.methods() {
                let has = METHODS.values().any(|known| known.full_name() == method.full_name());
                assert_eq!(has, method.name() != "RangeStream", "{}", method.full_name());
            }
        }
    }

    #[test]
    fn the_old_path_prefix_is_supported() {
        assert_eq!(find("/v3beta/kv/range").unwrap().name(), "Range");
        assert!(find("/v3alpha/kv/range").is_none());
        assert!(find("/v1/kv/range").is_none() && find("/v3/access/can").is_none());
        assert!(find("/v3betakv/range").is_none() && find("/kv/range").is_none());
        assert!(find("/v3/kv/range/").is_none());
        assert!(find("/v3").is_none());
    }
}
