//! The encoding of everything that leaves the process: to clients, to other members, and to disk.
//!
//! The messages are generated in [`meridian_api`], which is all that a client needs, and have their paths here, too. The modules of this
//! crate convert between them and the types of [`meridian_store`]: converting to messages always succeeds, converting from messages
//! may return an error.
//!
//! Deliberately absent: sockets, status codes, async code.

use std::sync::LazyLock;

use prost_reflect::DescriptorPool;

pub mod api;
pub mod etcd;
pub mod json;

pub use meridian_api::{
    authpb, etcdserverpb, flagd, health, mvccpb, peer, record, rpc, timestamp, v3electionpb,
    v3lockpb,
};

#[expect(
    clippy::expect_used,
    reason = "the bytes are generated from the schema; tests decode them"
)]
fn decode(descriptors: &[u8]) -> DescriptorPool {
    DescriptorPool::decode(descriptors).expect("the compiled-in descriptors are valid")
}

/// The descriptors of all messages and services, for code that uses reflection. They are decoded at the first call.
pub fn descriptors() -> &'static DescriptorPool {
    static POOL: LazyLock<DescriptorPool> = LazyLock::new(|| decode(meridian_api::DESCRIPTORS));
    &POOL
}

/// Only the descriptors of etcd's keys and watches. All of them would cost an agent several MB.
pub fn key_descriptors() -> &'static DescriptorPool {
    static POOL: LazyLock<DescriptorPool> = LazyLock::new(|| decode(meridian_api::KEY_DESCRIPTORS));
    &POOL
}

/// The descriptors with the comments of the schema, for generated documentation. Decoded again at each call.
pub fn descriptors_with_comments() -> DescriptorPool {
    decode(meridian_api::DESCRIPTORS_WITH_COMMENTS)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::api::v1 as api;

    #[test]
    fn the_documented_descriptors_have_comments() {
        let pool = super::descriptors_with_comments();
        let message = pool.get_message_by_name("meridian.v1.ConfigTarget").unwrap();
        let file = message.parent_file();
        let info = file.file_descriptor_proto().source_code_info.as_ref().unwrap();
        let path = message.path();
        let comment = info.location.iter().find(|location| location.path == path);
        let comment = comment.unwrap().leading_comments();
        assert_eq!(
            comment.trim(),
            "The environment, region and labels for which a document is resolved."
        );
    }

    /// Words in the names of fields that contain secrets.
    const SECRET: &[&str] = &["password", "passphrase", "token", "shares"];
    /// The files in whose messages every `value` is one, and their names for it.
    const FILES: &[&str] = &["secret.proto", "rotation.proto"];
    const VALUES: &[&str] = &["value", "values"];
    /// Tokens that stand for a value, and sealed values.
    const HARMLESS: &[&str] = &[
        "meridian.v1.DetokenizeRequest.tokens",
        "meridian.v1.RetokenizeRequest.tokens",
        "meridian.v1.RetokenizeResponse.tokens",
        "meridian.v1.SecretRow.value",
        "meridian.v1.TokenizeResponse.tokens",
    ];

    #[test]
    fn debug_output_contains_no_secrets() {
        use prost_reflect::Kind;

        let is_redacted = |field: &prost_reflect::FieldDescriptor| {
            let options = field.options();
            let option = options.get_field_by_name("debug_redact").unwrap();
            option.as_bool().unwrap()
        };
        let mut forgotten = vec![];
        for message in super::descriptors().all_messages() {
            let file = message.parent_file();
            let has_values = message.name().contains("Secret")
                || FILES.iter().any(|name| file.name().ends_with(name));
            for field in message.fields() {
                let name = field.name().to_lowercase();
                let is_secret = SECRET.iter().any(|word| name.contains(word))
                    || has_values && VALUES.contains(&&*name);
                if is_secret
                    && matches!(field.kind(), Kind::String | Kind::Bytes)
                    && !HARMLESS.contains(&field.full_name())
                    && !is_redacted(&field)
                {
                    forgotten.push(field.full_name().to_owned());
                }
            }
        }
        assert_eq!(forgotten, [""; 0], "add the option debug_redact");

        let canary = || "canary".to_owned();
        let set = api::SetSecret {
            name: "shop/db".into(),
            value: canary().into(),
            ..api::SetSecret::default()
        };
        let edit = api::ConfigEdit { edit: Some(api::config_edit::Edit::SetSecret(set)) };
        let unseal =
            api::UnsealRequest { secret: Some(api::unseal_request::Secret::Passphrase(canary())) };
        let login =
            super::etcdserverpb::AuthenticateRequest { name: "ann".into(), password: canary() };
        for (shown, part) in [
            (format!("{edit:?}"), "shop/db"),
            (format!("{unseal:?}"), "Secret(..)"),
            (format!("{login:#?}"), "ann"),
        ] {
            assert!(shown.contains(part) && !shown.contains("canary"), "{shown}");
        }
    }

    #[test]
    fn every_service_of_etcd_is_described() {
        let pool = super::descriptors();
        let mut methods = vec![];
        for service in pool.services() {
            for method in service.methods() {
                methods.push(format!("/{}/{}", service.full_name(), method.name()));
            }
        }
        for path in [
            "/etcdserverpb.KV/RangeStream",
            "/etcdserverpb.Watch/Watch",
            "/etcdserverpb.Lease/LeaseLeases",
            "/etcdserverpb.Cluster/MemberPromote",
            "/etcdserverpb.Maintenance/Downgrade",
            "/etcdserverpb.Auth/RoleRevokePermission",
            "/v3lockpb.Lock/Unlock",
            "/v3electionpb.Election/Observe",
            "/grpc.health.v1.Health/Watch",
            "/flagd.evaluation.v1.Service/ResolveAll",
            "/flagd.evaluation.v2.Service/EventStream",
            "/flagd.sync.v1.FlagSyncService/SyncFlags",
            "/meridian.v1.TenantService/Change",
            "/meridian.v1.ClusterService/Status",
            "/meridian.v1.ConfigService/Watch",
            "/meridian.v1.ChangeService/Commit",
            "/meridian.v1.SchemaService/Check",
        ] {
            assert!(methods.iter().any(|m| m == path), "{path} is not in {methods:?}");
        }
    }
}
