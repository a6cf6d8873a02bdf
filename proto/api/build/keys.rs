//! Selects what the crate has without the feature `full`: the methods that a client for keys calls,
//! and the types that they use.

use std::collections::BTreeSet;

use protox::prost_reflect::prost_types::FileDescriptorSet;
use protox::prost_reflect::{Kind, MethodDescriptor};

use super::code::Selection;

/// Whole services, and single methods.
const SELECTED: &[&str] = &[
    "etcdserverpb.KV",
    "etcdserverpb.Lease",
    "etcdserverpb.Watch",
    "meridian.v1.KeyService",
    "meridian.v1.TenantService",
    // The client logs in, finds near members and probes them.
    "etcdserverpb.Auth.Authenticate",
    "etcdserverpb.Cluster.MemberList",
    "etcdserverpb.Maintenance.Status",
];

pub fn select(all: &Selection) -> Selection {
    let methods: Vec<_> = all.methods.iter().filter(|it| is_selected(it)).cloned().collect();
    let types = used_types(&methods);
    let redacted = all.redacted.iter().filter(|message| types.contains(message.full_name()));
    Selection {
        files: reduced(all.files.clone(), &methods, &types),
        redacted: redacted.cloned().collect(),
        methods,
    }
}

fn is_selected(method: &MethodDescriptor) -> bool {
    SELECTED.contains(&method.parent_service().full_name())
        || SELECTED.contains(&method.full_name())
}

/// The full names of the messages and enums that these methods use.
fn used_types(methods: &[MethodDescriptor]) -> BTreeSet<String> {
    let mut used = BTreeSet::new();
    let mut open: Vec<_> =
        methods.iter().flat_map(|method| [method.input(), method.output()]).collect();
    while let Some(message) = open.pop() {
        if !used.insert(message.full_name().to_owned()) {
            continue;
        }

        // A nested type is generated with the message that declares it.
        open.extend(message.parent_message());
        open.extend(message.child_messages());
        for field in message.fields() {
            match field.kind() {
                Kind::Message(message) => open.push(message),
                Kind::Enum(values) => {
                    used.insert(values.full_name().to_owned());
                    open.extend(values.parent_message());
                }
                _ => {}
            }
        }
    }
    used
}

/// The files with only these methods and types.
fn reduced(
    mut files: FileDescriptorSet,
    methods: &[MethodDescriptor],
    types: &BTreeSet<String>,
) -> FileDescriptorSet {
    for file in &mut files.file {
        let package = file.package().to_owned();
        file.message_type.retain(|it| types.contains(&format!("{package}.{}", it.name())));
        file.enum_type.retain(|it| types.contains(&format!("{package}.{}", it.name())));

        for service in &mut file.service {
            let prefix = format!("{package}.{}.", service.name());
            service.method.retain(|it| {
                methods.iter().any(|kept| kept.full_name().strip_prefix(&prefix) == Some(it.name()))
            });
        }
        file.service.retain(|service| !service.method.is_empty());

        // Comments refer to declarations by their positions, which have changed.
        file.source_code_info = None;
    }
    files
}
