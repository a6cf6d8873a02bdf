//! Renders the keys of an object, and refuses content that it must not or cannot hold.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use meridian_domain::config::format::variables::{self, Naming};

use super::settings::{Kind, ObjectEntry, check_key};
use crate::agent::destination::Source;
use crate::agent::file::naming;
use crate::agent::render;
use crate::run::{DocumentValue, secret_as_document};

/// Kubernetes' limit for all values of an object together.
const BYTES_MAX: usize = 1 << 20;
/// Linux starts no program with a longer `NAME=value` (`MAX_ARG_STRLEN`).
const VARIABLE_BYTES_MAX: usize = (128 << 10) - 1;

/// The field `data` of an object: texts, which are Base64 in a `Secret`.
pub(super) type Data = BTreeMap<String, String>;

/// Renders the documents of [`ObjectEntry::sources`]. Blocks.
pub(super) fn render(
    kind: Kind,
    entry: &ObjectEntry,
    documents: Vec<DocumentValue>,
) -> Result<Data, String> {
    // The inputs decide, because a template can encode a secret beyond recognition.
    let secret = std::iter::zip(entry.sources(), &documents).find(|(_, it)| it.may_have_secrets);
    if let (Kind::ConfigMap, Some((Source { path, .. }, _))) = (kind, secret) {
        return Err(format!(
            "{path} contains a secret, which a ConfigMap would expose: move it to a [[secret]]"
        ));
    }

    let keys = keys(entry, documents)?;
    let bytes: usize = keys.values().map(Vec::len).sum();
    if bytes > BYTES_MAX {
        return Err(format!(
            "the content has {bytes} bytes, but Kubernetes allows 1 MiB: split it into several objects"
        ));
    }

    let encoded = keys.into_iter().map(|(key, bytes)| {
        let text = match kind {
            Kind::Secret => STANDARD.encode(bytes),
            Kind::ConfigMap => {
                String::from_utf8(bytes).map_err(|_| format!("{key} is not UTF-8"))?
            }
        };
        Ok((key, text))
    });
    encoded.collect()
}

fn keys(
    entry: &ObjectEntry,
    documents: Vec<DocumentValue>,
) -> Result<BTreeMap<String, Vec<u8>>, String> {
    let (mut keys, mut origins) = (BTreeMap::new(), BTreeMap::new());
    let mut add = |key: String, bytes: Vec<u8>, origin: &str| {
        check_key(&key)?;
        if let Some(other) = origins.insert(key.clone(), origin.to_owned()) {
            return Err(format!("{other} and {origin} both set the key {key}: rename one of them"));
        }
        keys.insert(key, bytes);
        Ok(())
    };

    let mut documents = documents.into_iter();
    let naming = naming(entry.keep_case, entry.separator.as_deref())?;
    let mut parts = vec![];
    for (path, document) in entry.variables.iter().zip(&mut documents) {
        if document.value.as_object().is_none() {
            return Err(format!("{path} has no names for variables: write it as a file"));
        }
        parts.push((path.clone(), document.value, naming.case));
    }
    for (application, all) in entry.secrets_of.iter().zip(&mut documents) {
        for (key, value) in all.value.as_object().into_iter().flatten() {
            let exists = |other: &str| all.value.step(other).is_some();
            let (document, cases) = secret_as_document(key, value.clone(), naming.case, exists);
            let origin = format!("the secret {application}/{key}");
            parts.extend(cases.into_iter().map(|case| (origin.clone(), document.clone(), case)));
        }
    }

    let mut of_documents = BTreeMap::new();
    for (index, (path, document, case)) in parts.iter().enumerate() {
        let found = variables::from_document(document, None, Naming { case: *case, ..naming });
        for (name, value) in found.map_err(|reason| format!("{path}: {reason}"))? {
            if name.len() + 1 + value.len() > VARIABLE_BYTES_MAX {
                return Err(format!(
                    "{name} exceeds 128 KiB, so no container would start: write it as a file"
                ));
            }
            if index < entry.variables.len() {
                of_documents.insert(name.clone(), value.clone());
            } else if of_documents.get(&name) == Some(&value) {
                // The document refers to the secret.
                continue;
            }
            add(name, value.into_bytes(), path)?;
        }
    }

    for file in &entry.files {
        let key = file.to.to_string_lossy().into_owned();
        let bytes = render::file(file, file.names().zip(&mut documents).collect());
        let bytes = bytes.map_err(|reason| format!("{key}: {reason}"))?;
        add(key, bytes, "a file")?;
    }
    Ok(keys)
}
