//! A `meridian server` in a separate process, with authentication enabled and the sessions of the bypass tests.

use std::time::Duration;

use meridian_proto::api::v1::CreateTenantRequest;
use meridian_proto::api::v1::tenant_service_client::TenantServiceClient;
use meridian_proto::authpb::permission::Type;
use meridian_proto::etcdserverpb as pb;
use meridian_proto::etcdserverpb::auth_client::AuthClient;
use meridian_proto::etcdserverpb::kv_client::KvClient;
use meridian_proto::etcdserverpb::lease_client::LeaseClient;
use serde_json::Value;
use test_support::launcher::Member;
use tonic::transport::{Channel, Endpoint};

use super::super::protocols::{MemberAddress, Protocol, RequestResult};
use super::super::{enable_authentication, grant, log_in, role, user, with, within_timeout};
use crate::requests::put;

/// A server in a separate process, killed when this is dropped.
pub(super) struct Server {
    member: Member,
    _dir: tempfile::TempDir,
}

impl Server {
    async fn start() -> (Self, Channel) {
        let dir = tempfile::tempdir().unwrap();
        let mut member = Member::new(dir.path(), "default");
        member.launch(|command| command);
        let endpoint = Endpoint::from_shared(member.client.clone()).unwrap();
        let server = Self { member, _dir: dir };

        let channel = within_timeout(async {
            loop {
                if let Ok(channel) = endpoint.connect().await {
                    let mut kv = KvClient::new(channel.clone());
                    if kv.put(put("ready", "")).await.is_ok() {
                        return channel;
                    }
                }
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        });
        (server, channel.await)
    }
}

pub(super) struct BypassTest {
    pub(super) member: MemberAddress,
    pub(super) root: String,
    pub(super) eve: String,
    pub(super) foreign: String,
    _server: Server,
}

impl BypassTest {
    pub(super) async fn start() -> Self {
        let (server, channel) = Server::start().await;
        let mut auth = AuthClient::new(channel.clone());
        enable_authentication(&mut auth, "default").await;
        let root = log_in(&mut auth, "default", "root").await.unwrap();
        for name in ["eve", "bob"] {
            auth.user_add(with(&root, user(name))).await.unwrap();
        }
        for name in ["r", "of-others"] {
            let add = pb::AuthRoleAddRequest { name: name.into() };
            auth.role_add(with(&root, add)).await.unwrap();
        }
        auth.user_grant_role(with(&root, grant("eve", "r"))).await.unwrap();
        for permission in
            [role("r", Type::Readwrite, "a/", "a0"), role("r", Type::Write, "w/", "w0")]
        {
            auth.role_grant_permission(with(&root, permission)).await.unwrap();
        }
        let mut leases = LeaseClient::new(channel.clone());
        let mut kv = KvClient::new(channel.clone());
        for id in [6, 7, 8] {
            let request = pb::LeaseGrantRequest { ttl: 10_000, id };
            leases.lease_grant(with(&root, request)).await.unwrap();
        }
        for (key, lease) in [("a/1", 7), ("a/2", 8), ("b/1", 8), ("b/2", 6), ("b/3", 0), ("w/1", 0)]
        {
            let put = pb::PutRequest { lease, ..put(key, &format!("value of {key}")) };
            kv.put(with(&root, put)).await.unwrap();
        }
        let create = CreateTenantRequest { name: "other".into(), ..Default::default() };
        let mut tenants = TenantServiceClient::new(channel.clone());
        tenants.create(with(&root, create)).await.unwrap();
        enable_authentication(&mut auth, "other").await;
        let foreign = log_in(&mut auth, "other", "root").await.unwrap();
        let eve = log_in(&mut auth, "default", "eve").await.unwrap();
        let member = MemberAddress { authority: server.member.endpoint.clone(), channel };
        Self { member, root, eve, foreign, _server: server }
    }

    /// Sends a request with a token to the tenant `default`.
    pub(super) async fn send_request(
        &self,
        protocol: Protocol,
        token: &str,
        name: &str,
        request: &Value,
    ) -> Option<RequestResult> {
        let bearer = format!("Bearer {token}");
        let headers = [("authorization", bearer.as_str())];
        self.member.send_request(protocol, name, &request.to_string(), &headers).await
    }
}
