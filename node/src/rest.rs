//! Serves the REST API, which calls the gRPC services of the store and of all features.

use std::sync::Arc;

use meridian_delivery::Programs;
use meridian_rest::{RestState, router};
use meridian_server::feature::Setup;

use crate::Feature;

pub const FEATURE: Feature = Feature { install, routes: meridian_rest::store_routes::ROUTES };

fn install(member: &mut Setup, _: &Arc<Programs>) {
    member.add_http(|callers, paths| {
        let state = RestState { grpc: callers.grpc.clone(), logins: Arc::clone(&callers.logins) };
        paths.add_api(router(&state, crate::routes().collect()));
    });
}

#[cfg(test)]
mod tests {
    use meridian_rest::openapi::document;
    use serde_json::json;

    #[test]
    fn only_requests_are_closed() {
        let document = document(&crate::routes().collect::<Vec<_>>());
        let schemas = &document["components"]["schemas"];
        let is_closed = |name: &str| schemas[name]["additionalProperties"] == json!(false);
        let mut closed_requests = 0;
        let paths = document["paths"].as_object().unwrap();
        for operation in paths.values().flat_map(|path| path.as_object().unwrap().values()) {
            let text = operation["responses"].to_string();
            assert!(!text.contains(r#""additionalProperties":false"#), "{text}");
            for name in text.split("#/components/schemas/").skip(1) {
                let name = name.split('"').next().unwrap();
                assert!(!is_closed(name), "{name}");
            }
            let body = operation["requestBody"].to_string();
            closed_requests += usize::from(body.contains(r#""additionalProperties":false"#));
        }
        assert!(closed_requests > 10, "{closed_requests}");
    }
}
