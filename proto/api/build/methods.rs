//! Generates the code that uses `src/rpc/method.rs`.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use prost_build::Service;
use protox::prost_reflect::{Kind, MethodDescriptor};

use super::services::{PACKAGE, path, snake_case};

/// A module with a constant for each method without streams.
pub fn constants(service: &Service) -> String {
    let module = snake_case(service.name.strip_suffix("Service").unwrap_or(&service.name));
    let mut code = format!("/// The methods of `{}`.\npub mod {module}_methods {{", service.name);
    for method in service.methods.iter().filter(|m| !m.client_streaming && !m.server_streaming) {
        let (name, path) =
            (method.name.trim_start_matches("r#").to_uppercase(), path(service, method));
        let (request, response) = (&method.input_type, &method.output_type);
        let _ = writeln!(
            code,
            "pub const {name}: crate::rpc::method::Unary<super::{request}, super::{response}> =
                crate::rpc::method::Unary::new({path:?});"
        );
    }
    code + "}"
}

/// The implementations of `HasRevision`.
pub fn revisions(methods: &[MethodDescriptor]) -> String {
    let mut implementations = BTreeSet::new();
    for method in methods.iter().filter(|it| it.parent_service().package_name() == PACKAGE) {
        let response = method.output();
        if response.get_field_by_name("revision").is_some_and(|f| f.kind() == Kind::Int64) {
            implementations.insert(format!(
                "impl HasRevision for crate::v1::{} {{
                    fn revision(&self) -> i64 {{ self.revision }}
                }}\n",
                response.name()
            ));
        }
    }
    implementations.into_iter().collect()
}
