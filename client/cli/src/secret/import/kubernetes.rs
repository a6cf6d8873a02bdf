//! Secrets in manifests of Kubernetes: one object, several documents, or a list as `kubectl get` prints it.

use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use meridian_domain::config::format::{json, yaml};
use serde_json::Value as Json;

use super::{ExternalSecret, ExternalSecrets, ImportOptions, read_file};
use crate::failure::Failure;

/// Types of Secrets that Kubernetes or its tools create and use themselves.
const INTERNAL: [(&str, &str); 3] = [
    ("kubernetes.io/service-account-token", "Kubernetes creates the tokens of service accounts"),
    ("bootstrap.kubernetes.io/token", "it is a token with which nodes join Kubernetes"),
    ("helm.sh/release.v1", "it is a release of Helm"),
];

#[derive(Debug, Args)]
pub(crate) struct Kubernetes {
    /// File with manifests in JSON or YAML; - is standard input
    file: PathBuf,
    /// Import only the Secrets of this namespace
    #[arg(long, short, value_name = "NAME")]
    namespace: Option<String>,
    #[command(flatten)]
    pub(super) options: ImportOptions,
}

impl Kubernetes {
    pub(super) fn read(&self) -> Result<ExternalSecrets, Failure> {
        let text = read_file(&self.file)?;
        let documents = parse(&text).map_err(|error| {
            let shown = self.file.display();
            Failure::usage(format!("{shown} contains no manifests: {error}"))
                .hint("write them with `kubectl get secrets -o json`")
        })?;
        let mut found = ExternalSecrets::default();
        for document in &documents {
            self.convert(document, &mut found);
        }
        if found.values.is_empty() && found.skipped.is_empty() {
            return Err(Failure::not_found("the file contains no Secret".to_owned()));
        }
        Ok(found)
    }

    fn convert(&self, object: &Json, found: &mut ExternalSecrets) {
        if let Some(items) = object.get("items").and_then(Json::as_array) {
            for item in items {
                self.convert(item, found);
            }
            return;
        }
        let text = |pointer: &str| object.pointer(pointer).and_then(Json::as_str);
        let namespace = text("/metadata/namespace").unwrap_or("default");
        let is_wanted = self.namespace.as_deref().is_none_or(|only| only == namespace);
        if text("/kind") != Some("Secret") || !is_wanted {
            return;
        }
        let name = text("/metadata/name").unwrap_or_default();
        let source = format!("{namespace}/{name}");
        let kind = text("/type").unwrap_or_default();
        if let Some((_, reason)) = INTERNAL.iter().find(|(internal, _)| *internal == kind) {
            found.ignore(source, reason);
            return;
        }
        let members = |name: &str| object.get(name).and_then(Json::as_object);
        let plain = members("stringData");
        for (key, value) in members("data").into_iter().flatten() {
            // Kubernetes prefers `stringData`, too.
            if plain.is_some_and(|plain| plain.contains_key(key)) {
                continue;
            }
            let source = format!("{source} {key}");
            let decoded = value.as_str().map(|text| STANDARD.decode(text.trim()));
            match decoded {
                Some(Ok(value)) => found.values.push(ExternalSecret {
                    source,
                    name: format!("{name}/{key}"),
                    content: value,
                    note: None,
                }),
                _ => found.skip(source, "the value is not base64"),
            }
        }
        for (key, value) in plain.into_iter().flatten() {
            let source = format!("{source} {key}");
            match value.as_str() {
                Some(value) => found.values.push(ExternalSecret {
                    source,
                    name: format!("{name}/{key}"),
                    content: value.as_bytes().to_vec(),
                    note: None,
                }),
                None => found.skip(source, "the value is not text"),
            }
        }
    }
}

/// The documents of a file.
fn parse(text: &str) -> Result<Vec<Json>, String> {
    if text.trim_start().starts_with('{') {
        let document = serde_json::from_str(text).map_err(|error| error.to_string())?;
        return Ok(vec![document]);
    }
    let mut documents = vec![String::new()];
    for line in text.lines() {
        if line == "---" || line.starts_with("--- ") {
            documents.push(String::new());
        } else if let Some(document) = documents.last_mut() {
            document.push_str(line);
            document.push('\n');
        }
    }
    let mut parsed = vec![];
    for document in documents {
        let content = yaml::read_content(document.as_bytes()).map_err(|error| error.to_string())?;
        if let Some(content) = content {
            let text = json::write(&content);
            parsed.push(serde_json::from_str(&text).map_err(|error| error.to_string())?);
        }
    }
    Ok(parsed)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    const MANIFESTS: &str = "\
# two documents
apiVersion: v1
kind: Secret
metadata: {name: shop, namespace: prod}
type: Opaque
data: {password: cGFzcw==, binary: //8=, broken: '?', both: b2xk}
stringData:
  both: new
---
kind: ConfigMap
metadata: {name: other}
---
kind: List
items:
- kind: Secret
  type: helm.sh/release.v1
  metadata: {name: release}
- kind: Secret
  metadata: {name: second}
  data: {empty: ''}
";

    fn read(text: &str, namespace: Option<&str>) -> ExternalSecrets {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("manifests");
        std::fs::write(&file, text).unwrap();
        let kubernetes = Kubernetes {
            file,
            namespace: namespace.map(Into::into),
            options: ImportOptions { application: None, env: None, overwrite: false, apply: false },
        };
        kubernetes.read().unwrap()
    }

    #[test]
    fn secrets_of_all_documents_are_found() {
        let found = read(MANIFESTS, None);
        let mut values: Vec<(&str, &[u8])> =
            found.values.iter().map(|value| (&*value.name, &*value.content)).collect();
        values.sort_unstable();
        assert_eq!(
            values,
            [
                ("second/empty", &b""[..]),
                ("shop/binary", b"\xff\xff"),
                ("shop/both", b"new"),
                ("shop/password", b"pass"),
            ]
        );
        let skipped: Vec<&str> = found.skipped.iter().map(|left| &*left.source).collect();
        assert_eq!(skipped, ["prod/shop broken", "default/release"]);
        assert_eq!(read(MANIFESTS, Some("prod")).values.len(), 3);
    }

    #[test]
    fn files_of_powershell_are_read_and_those_of_sops_are_not() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("manifests");
        let bytes: Vec<u8> = "\u{feff}a: b".encode_utf16().flat_map(u16::to_le_bytes).collect();
        std::fs::write(&file, bytes).unwrap();
        assert_eq!(read_file(&file).unwrap(), "a: b");
        std::fs::write(&file, "data: {key: 'ENC[AES256_GCM,data:abc=,type:str]'}").unwrap();
        assert!(read_file(&file).unwrap_err().to_text(false).contains("sops decrypt"));
    }

    #[test]
    fn the_output_of_kubectl_in_json_is_read() {
        let text = r#"{"kind":"List","items":[{"kind":"Secret","metadata":{"name":"a"},"data":{"b":"Yw=="}}]}"#;
        let found = read(text, None);
        let names: Vec<&str> = found.values.iter().map(|value| &*value.name).collect();
        assert_eq!(names, ["a/b"]);
        assert!(parse("{").is_err() && parse("a: [").is_err());
    }
}
