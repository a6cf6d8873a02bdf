//! Media types of documents.

/// The media types of each format. The first one is used in responses.
pub const FORMATS: &[(&str, &[&str])] = &[
    ("json", &["application/json"]),
    ("yaml", &["application/yaml", "application/x-yaml", "text/yaml", "text/x-yaml"]),
    ("toml", &["application/toml", "text/toml"]),
    ("properties", &["text/x-java-properties"]),
    ("text", &["text/plain; charset=utf-8", "text/plain"]),
];

/// The media type of a format for responses.
pub fn of_format(name: &str) -> &'static str {
    let name = if name.is_empty() { "json" } else { name };
    let found = FORMATS.iter().find(|(known, _)| *known == name);
    let types = found.map_or(&[][..], |(_, types)| types);
    types.first().copied().unwrap_or("application/octet-stream")
}
