//! Responses may get further fields in later versions, so their schemas allow them: strict clients that were generated from this
//! description keep working. Requests stay closed, because members reject unknown fields.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

const CLOSED: &str = "additionalProperties";
const SCHEMAS: &str = "#/components/schemas/";

/// Allows further fields in all schemas that responses use.
pub(super) fn open_responses(paths: &mut Map<String, Value>, schemas: &mut Map<String, Value>) {
    let mut waiting = vec![];
    let operations = paths.values_mut().filter_map(Value::as_object_mut);
    for operation in operations.flat_map(Map::values_mut) {
        if let Some(responses) = operation.get_mut("responses") {
            open(responses, &mut waiting);
        }
    }
    let mut done = BTreeSet::new();
    while let Some(name) = waiting.pop() {
        if let Some(schema) = schemas.get_mut(&name)
            && done.insert(name)
        {
            open(schema, &mut waiting);
        }
    }
}

/// Opens a schema and those in it, and collects the names of the schemas that it refers to.
fn open(schema: &mut Value, referenced: &mut Vec<String>) {
    match schema {
        Value::Object(members) => {
            if members.get(CLOSED) == Some(&Value::Bool(false)) {
                members.remove(CLOSED);
            }
            let name = members.get("$ref").and_then(Value::as_str);
            referenced.extend(name.and_then(|name| name.strip_prefix(SCHEMAS)).map(str::to_owned));
            members.values_mut().for_each(|member| open(member, referenced));
        }
        Value::Array(elements) => elements.iter_mut().for_each(|each| open(each, referenced)),
        _ => {}
    }
}
