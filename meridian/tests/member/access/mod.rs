//! Authentication and access control over real sockets, including the effect of revoked permissions on open streams.

mod acting_as;
mod advice;
mod audit;
mod break_glass;
mod bypass;
mod certificates;
pub mod configuration;
pub mod credentials;
mod daily;
mod etcd_logins;
mod etcdctl;
mod exceptions;
mod expiring_tokens;
mod github;
mod going_back;
mod guard;
mod issuer_rules;
pub mod jwt;
mod leavers;
mod logins;
mod methods;
mod people;
mod permissions;
mod persons;
mod program_keys;
mod protocols;
mod public_tokens;
mod pull_requests;
mod purposes;
mod readers;
mod roles;
mod sensitive;
pub mod team;

use std::future::Future;

use meridian_proto::authpb::Permission;
use meridian_proto::authpb::permission::Type;
use meridian_proto::etcdserverpb as pb;
use meridian_proto::etcdserverpb::auth_client::AuthClient;
use tonic::transport::Channel;
use tonic::{Request, Status};

use crate::test_member::TestMember;

/// A member with authentication enabled and the users `root`, `alice` with the role `r`, and `nobody` without a role.
pub struct SecuredMember {
    pub member: TestMember,
    pub root: String,
}

/// A request with a token.
pub fn with<T>(token: &str, message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("token", token.parse().unwrap());
    request
}

/// A request with a token for a tenant.
pub fn with_under<T>(token: &str, tenant: &'static str, message: T) -> Request<T> {
    let mut request = with(token, message);
    request.metadata_mut().insert("meridian-tenant", tenant.parse().unwrap());
    request
}

pub fn role(name: &str, kind: Type, key: &str, end: &str) -> pb::AuthRoleGrantPermissionRequest {
    pb::AuthRoleGrantPermissionRequest {
        name: name.into(),
        perm: Some(Permission {
            perm_type: kind.into(),
            key: key.to_owned().into(),
            range_end: end.to_owned().into(),
        }),
    }
}

pub fn grant(user: &str, role: &str) -> pb::AuthUserGrantRoleRequest {
    pb::AuthUserGrantRoleRequest { user: user.into(), role: role.into() }
}

pub fn user(name: &str) -> pb::AuthUserAddRequest {
    pb::AuthUserAddRequest { name: name.into(), password: password(name), ..Default::default() }
}

fn password(name: &str) -> String {
    format!("{name}'s password")
}

/// Creates the user `root` and enables authentication in a tenant.
pub async fn enable_authentication(auth: &mut AuthClient<Channel>, tenant: &'static str) {
    let under = |message| with_under("", tenant, message);
    auth.user_add(under(user("root"))).await.unwrap();
    let mut request = Request::new(grant("root", "root"));
    let name = tenant.parse().unwrap();
    request.metadata_mut().insert("meridian-tenant", name);
    auth.user_grant_role(request).await.unwrap();
    let mut request = Request::new(pb::AuthEnableRequest {});
    let name = tenant.parse().unwrap();
    request.metadata_mut().insert("meridian-tenant", name);
    auth.auth_enable(request).await.unwrap();
}

impl SecuredMember {
    pub async fn start() -> Self {
        Self::with(&[]).await
    }

    /// Starts a member with these flags.
    pub async fn with(flags: &[(&'static str, &str)]) -> Self {
        let member = TestMember::with(flags).await;
        let mut auth = AuthClient::new(member.channel().await);
        enable_authentication(&mut auth, "default").await;
        let root = log_in(&mut auth, "default", "root").await.unwrap();
        for name in ["alice", "nobody"] {
            auth.user_add(with(&root, user(name))).await.unwrap();
        }
        let add = pb::AuthRoleAddRequest { name: "r".into() };
        auth.role_add(with(&root, add)).await.unwrap();
        auth.user_grant_role(with(&root, grant("alice", "r"))).await.unwrap();
        Self { member, root }
    }

    pub async fn auth(&self) -> AuthClient<Channel> {
        AuthClient::new(self.member.channel().await)
    }

    /// Adds a permission to the role `r`.
    pub async fn permit(&self, kind: Type, key: &str, end: &str) {
        let grant = with(&self.root, role("r", kind, key, end));
        self.auth().await.role_grant_permission(grant).await.unwrap();
    }

    /// Removes a permission from the role `r`.
    pub async fn forbid(&self, key: &str, end: &str) {
        let revoke = pb::AuthRoleRevokePermissionRequest {
            role: "r".into(),
            key: key.to_owned().into(),
            range_end: end.to_owned().into(),
        };
        let revoke = with(&self.root, revoke);
        self.auth().await.role_revoke_permission(revoke).await.unwrap();
    }

    pub async fn log_in(&self, name: &str) -> String {
        log_in(&mut self.auth().await, "default", name).await.unwrap()
    }
}

/// Logs in with the default password of a test user and returns the session.
pub async fn log_in(
    auth: &mut AuthClient<Channel>,
    tenant: &'static str,
    name: &str,
) -> Result<String, Status> {
    log_in_as(auth, tenant, name, &password(name)).await
}

/// Logs in and returns the session.
pub async fn log_in_as(
    auth: &mut AuthClient<Channel>,
    tenant: &'static str,
    name: &str,
    password: &str,
) -> Result<String, Status> {
    let mut request =
        Request::new(pb::AuthenticateRequest { name: name.into(), password: password.into() });
    request.metadata_mut().insert("meridian-tenant", tenant.parse().unwrap());
    Ok(auth.authenticate(request).await?.into_inner().token)
}

/// Waits for a future, for at most one minute.
pub async fn within_timeout<T>(future: impl Future<Output = T>) -> T {
    let timeout = std::time::Duration::from_secs(60);
    tokio::time::timeout(timeout, future).await.unwrap()
}
