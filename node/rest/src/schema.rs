//! Converts protobuf messages to OpenAPI schemas, with the comments of the protobuf schema as descriptions.
//!
//! The schemas describe the JSON that [`super::bind`] accepts and [`super::answer`] returns: names as in the protobuf
//! schema, numbers as numbers, bytes in base64, and, in requests, no additional properties.

use std::collections::BTreeMap;

use meridian_domain::access::verb::Verb;
use prost_reflect::{FieldDescriptor, FileDescriptor, Kind, MessageDescriptor};
use serde_json::{Map, Value, json};

use super::constraints::{AUTH_METHODS, CONSTRAINTS, Constraint, MESSAGE_RULES, REQUIRED};
use super::message::{DOCUMENTS, FORMATS, TEXTS};
use super::readable;

/// The schemas that are referenced so far, by the names of their messages.
#[derive(Default)]
pub struct Schemas {
    found: BTreeMap<String, Value>,
}

impl Schemas {
    /// Returns a reference to the schema of a message, and adds the schema if necessary.
    pub fn reference(&mut self, message: &MessageDescriptor) -> Value {
        let name = message.name().to_owned();
        if !self.found.contains_key(&name) {
            // Inserted before its fields are converted, because messages may be recursive.
            self.found.insert(name.clone(), Value::Null);
            let mut schema = self.message_schema(message, &[]);
            add_always_present(message, &mut schema);
            self.found.insert(name.clone(), schema);
        }
        json!({"$ref": format!("#/components/schemas/{name}")})
    }

    /// The schema of a message without some fields.
    pub fn message_schema(&mut self, message: &MessageDescriptor, lacking: &[&str]) -> Value {
        let of = message.name();
        let fields = message.fields();
        let fields = fields.filter(|field| {
            !lacking.contains(&field.name()) && !FORMATS.contains(&(of, field.name()))
        });
        let mut properties: Map<String, Value> = fields.map(|field| self.member(&field)).collect();
        properties.append(&mut readable::schemas(message));
        for (_, format) in TEXTS.iter().filter(|(message, _)| *message == of) {
            let description =
                format!("The document as text in the format {format}, instead of `document`.");
            let text = json!({"type": "string", "description": description});
            properties.insert((*format).into(), text);
        }
        let mut schema = Map::new();
        schema.insert("type".into(), "object".into());
        let mut description = comment(&message.parent_file(), message.path());
        schema.insert("properties".into(), properties.into());
        schema.insert("additionalProperties".into(), false.into());
        let mut alternatives = message.oneofs().filter(|one| !one.is_synthetic());
        if let Some(one) = alternatives.next() {
            if one.fields().len() == message.fields().len() {
                schema.insert("minProperties".into(), 1.into());
                schema.insert("maxProperties".into(), 1.into());
            } else {
                let names = one.fields().map(|field| format!("`{}`", field.name()));
                let names: Vec<String> = names.collect();
                description +=
                    &format!(" At most one of these fields is set: {}.", names.join(", "));
            }
        }
        if let Some((_, rule)) = MESSAGE_RULES.iter().find(|(known, _)| *known == of) {
            description = format!("{description} {rule}");
        }
        schema.insert("description".into(), description.into());
        let required = REQUIRED.iter().find(|(known, _)| *known == of);
        let required = required.map_or(&[][..], |(_, fields)| fields);
        let required = required.iter().filter(|name| !lacking.contains(name));
        let required: Vec<&str> = required.copied().collect();
        if !required.is_empty() {
            schema.insert("required".into(), required.into());
        }
        schema.into()
    }

    /// The name and schema of a field as a property of its message.
    fn member(&mut self, field: &FieldDescriptor) -> (String, Value) {
        let (message, name) = (field.parent_message(), field.name());
        let mut documents = DOCUMENTS.iter();
        let document = documents.find(|(of, which, _)| (*of, *which) == (message.name(), name));
        match document {
            Some((.., called)) => {
                let description = comment(&message.parent_file(), field.path());
                let description = description.replace(", as JSON", "");
                ((*called).to_owned(), json!({"description": description}))
            }
            None => (name.to_owned(), self.field(field)),
        }
    }

    /// The schema of a field, with its description.
    pub fn field(&mut self, field: &FieldDescriptor) -> Value {
        let description = comment(&field.parent_message().parent_file(), field.path());
        let schema = match field.kind() {
            Kind::Message(entry) if field.is_map() => {
                let value = self.kind(&entry.map_entry_value_field().kind());
                json!({"type": "object", "additionalProperties": value})
            }
            kind if field.is_list() => json!({"type": "array", "items": self.kind(&kind)}),
            kind => self.kind(&kind),
        };
        // OpenAPI 3.0 ignores everything beside a reference.
        let mut schema = match schema.get("$ref") {
            Some(_) => json!({"allOf": [schema]}),
            None => schema,
        };
        if let Some(schema) = schema.as_object_mut() {
            schema.insert("description".into(), description.into());
            let (message, name) = (field.parent_message(), field.name());
            if message.get_field_by_name(&format!("{name}_hex")).is_some() {
                // Random ids need all bits.
                schema.remove("format");
                schema.insert("maximum".into(), u64::MAX.into());
            }
            let mut rules = CONSTRAINTS.iter();
            let known = rules.find(|(of, which, _)| (*of, *which) == (message.name(), name));
            let mut required = REQUIRED.iter().filter(|(of, _)| *of == message.name());
            if let Some((.., rule)) = known {
                add_constraint(*rule, schema);
            } else if field.kind() == Kind::String
                && !field.is_list()
                && required.any(|(_, names)| names.contains(&name))
            {
                schema.insert("minLength".into(), 1.into());
            }
        }
        schema
    }

    fn kind(&mut self, kind: &Kind) -> Value {
        match kind {
            Kind::Message(message) => self.reference(message),
            Kind::Bool => json!({"type": "boolean"}),
            Kind::String => json!({"type": "string"}),
            Kind::Bytes => json!({"type": "string", "format": "byte"}),
            // Only these can be negative.
            Kind::Sint32 | Kind::Sint64 => json!({"type": "integer", "format": "int64"}),
            Kind::Int32 | Kind::Sfixed32 => integer_schema("int32", i32::MAX as u64),
            Kind::Uint32 | Kind::Fixed32 => integer_schema("int64", u64::from(u32::MAX)),
            Kind::Int64 | Kind::Sfixed64 | Kind::Uint64 | Kind::Fixed64 => {
                integer_schema("int64", i64::MAX as u64)
            }
            Kind::Float | Kind::Double => json!({"type": "number"}),
            Kind::Enum(names) => {
                let names: Vec<String> = names.values().map(|v| v.name().to_owned()).collect();
                json!({"type": "string", "enum": names})
            }
        }
    }

    /// All referenced schemas.
    pub fn finish(self) -> BTreeMap<String, Value> {
        self.found
    }
}

/// Lists the fields that a response always contains. `required` cannot say this: requests use the same schemas, and members of earlier
/// versions do not know the newest fields.
fn add_always_present(message: &MessageDescriptor, schema: &mut Value) {
    let is_described =
        |name: &str| schema.get("properties").is_some_and(|all| all.get(name).is_some());
    let fields = message.fields();
    let fields = fields.filter(|field| !field.supports_presence() && is_described(field.name()));
    let names: Value = fields.map(|field| field.name().to_owned()).collect();
    if let Some(schema) = schema.as_object_mut() {
        schema.insert("x-always-present".into(), names);
    }
}

/// Adds a constraint to the schema of a field.
fn add_constraint(rule: Constraint, schema: &mut Map<String, Value>) {
    let mut insert = |name: &str, value: Value| drop(schema.insert(name.into(), value));
    match rule {
        Constraint::Pattern(pattern) => insert("pattern", pattern.into()),
        Constraint::Patterns(pattern, most) => {
            insert("items", json!({"type": "string", "pattern": pattern}));
            insert("maxItems", most.into());
        }
        Constraint::OneOf(of) => insert("enum", of.into()),
        Constraint::OnlyTrue => insert("enum", json!([true])),
        Constraint::Verb => insert("enum", verbs()),
        Constraint::Verbs => {
            insert("items", json!({"type": "string", "enum": verbs()}));
            insert("minItems", 1.into());
        }
        Constraint::AuthMethods => insert("items", json!({"type": "string", "enum": AUTH_METHODS})),
        Constraint::Between(least, most) => {
            insert("minimum", least.into());
            insert("maximum", most.into());
        }
        Constraint::NonEmptyList(most) => {
            insert("minItems", 1.into());
            insert("maxItems", most.into());
        }
    }
}

fn verbs() -> Value {
    Verb::ALL.iter().map(|verb| verb.name()).collect()
}

fn integer_schema(format: &str, most: u64) -> Value {
    json!({"type": "integer", "format": format, "minimum": 0, "maximum": most})
}

/// The comment of an element in the protobuf schema, as one paragraph.
pub fn comment(file: &FileDescriptor, path: &[i32]) -> String {
    let info = file.file_descriptor_proto().source_code_info.as_ref();
    let mut all = info.into_iter().flat_map(|info| &info.location);
    let found = all.find(|location| location.path == path);
    let text = found.map_or("", |location| location.leading_comments());
    let words: Vec<&str> = text.split_whitespace().collect();
    words.join(" ")
}
