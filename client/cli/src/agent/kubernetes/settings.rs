//! The sections `[kubernetes]`, `[[config_map]]` and `[[secret]]` of the configuration file.

use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;

use meridian_domain::config::format::Format;
use meridian_domain::config::name::Application;
use serde::Deserialize;

use crate::agent::destination::{Content, Source};
use crate::agent::edits::OnEdit;
use crate::agent::file::{AgentConfig, FileEntry, naming};
use crate::config::DocumentPath;

/// Maximum number of objects of each kind.
const OBJECTS_MAX: usize = 256;
/// Maximum number of documents, and of workloads, of an object.
const PARTS_MAX: usize = 64;
/// Kubernetes' limit for names and keys.
const NAME_BYTES_MAX: usize = 253;
/// The name of an object is also part of the name of an annotation.
const OBJECT_NAME_BYTES_MAX: usize = 230;

/// The access to Kubernetes. The defaults are those of a pod.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::agent) struct ClusterSettings {
    /// The agent writes only objects that name this owner.
    pub(super) owner: String,
    pub(super) namespace: Option<String>,
    pub(super) server: Option<String>,
    pub(super) token_file: Option<PathBuf>,
    pub(super) ca_file: Option<PathBuf>,
}

/// A `ConfigMap` or `Secret` that the agent keeps up to date.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::agent) struct ObjectEntry {
    pub(super) name: String,
    /// Overrides the agent's environment.
    environment: Option<String>,
    /// Documents whose values become one key each, for `envFrom`.
    #[serde(default)]
    pub(super) variables: Vec<String>,
    /// Applications whose secrets become one key each.
    #[serde(default)]
    pub(super) secrets_of: Vec<String>,
    #[serde(default)]
    pub(super) keep_case: bool,
    pub(super) separator: Option<String>,
    /// Keys that contain a whole file, for volumes.
    #[serde(rename = "file", default)]
    pub(super) files: Vec<FileEntry>,
    #[serde(default)]
    pub(super) restart: Vec<Workload>,
    /// What to do if somebody edits the object.
    #[serde(default = "restore")]
    pub(super) on_edit: OnEdit,
}

/// Unlike for files, because each release of a workload can reset its objects.
fn restore() -> OnEdit {
    OnEdit::Restore
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    ConfigMap,
    Secret,
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::ConfigMap => "configmap",
            Self::Secret => "secret",
        })
    }
}

/// A workload as kubectl names it, such as `deployment/shop`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(try_from = "String")]
pub(in crate::agent) struct Workload {
    pub(super) kind: String,
    pub(super) name: String,
}

impl TryFrom<String> for Workload {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let (kind, name) = text.split_once('/').unwrap_or_default();
        let kind = kind.to_ascii_lowercase();
        if !matches!(&*kind, "deployment" | "statefulset" | "daemonset") || !is_name(name) {
            return Err(format!(
                "{text:?} is not deployment/NAME, statefulset/NAME or daemonset/NAME"
            ));
        }
        Ok(Self { kind, name: name.into() })
    }
}

/// Validates the sections. The error is a message for people.
pub(in crate::agent) fn check(plan: &AgentConfig) -> Result<(), String> {
    if plan.config_maps.is_empty() && plan.secrets.is_empty() {
        return match plan.kubernetes {
            Some(_) => Err("[kubernetes] needs a [[config_map]] or a [[secret]]".into()),
            None => Ok(()),
        };
    }
    if plan.kubernetes.as_ref().is_none_or(|cluster| cluster.owner.is_empty()) {
        return Err("add the section [kubernetes] with `owner`, a name for this agent".into());
    }

    for (kind, entries) in [(Kind::ConfigMap, &plan.config_maps), (Kind::Secret, &plan.secrets)] {
        if entries.len() > OBJECTS_MAX {
            return Err(format!("it must contain at most {OBJECTS_MAX} {kind}s"));
        }
        let mut names = BTreeSet::new();
        for entry in entries {
            entry.check().map_err(|reason| format!("{kind}/{}: {reason}", entry.name))?;
            if !names.insert(&entry.name) {
                return Err(format!("{kind}/{}: two entries write this object", entry.name));
            }
        }
    }
    Ok(())
}

impl ObjectEntry {
    /// The documents of the variables, the secrets, and the documents of the files.
    pub(super) fn sources(&self) -> Vec<Source> {
        let source = |content| {
            move |path: &String| Source { path: path.clone(), environment: None, content }
        };
        let variables = self.variables.iter().map(source(Content::Document(Format::Env)));
        let secrets = self.secrets_of.iter().map(source(Content::Secrets));
        let all = variables.chain(secrets).chain(self.files.iter().flat_map(FileEntry::sources));
        all.map(|source| Source {
            environment: source.environment.or_else(|| self.environment.clone()),
            ..source
        })
        .collect()
    }

    fn check(&self) -> Result<(), String> {
        if !is_name(&self.name) || self.name.len() > OBJECT_NAME_BYTES_MAX {
            return Err(format!(
                "a name has up to {OBJECT_NAME_BYTES_MAX} small letters, digits, `-` and `.`"
            ));
        }
        if self.restart.len() > PARTS_MAX {
            return Err(format!("it can restart at most {PARTS_MAX} workloads"));
        }
        naming(self.keep_case, self.separator.as_deref())?;

        for file in &self.files {
            let key = file.to.to_string_lossy();
            check_key(&key)?;
            if let Some(setting) = file.local_setting() {
                return Err(format!(
                    "{key}: `{setting}` is only for files on this host; remove it"
                ));
            }
            file.check().map_err(|reason| format!("{key}: {reason}"))?;
        }

        let sources = self.sources();
        if sources.is_empty() || sources.len() > PARTS_MAX {
            return Err(format!(
                "it needs 1 to {PARTS_MAX} documents, in `variables`, `secrets_of` or files"
            ));
        }
        for source in sources {
            match source.content {
                Content::Document(_) => drop(source.path.parse::<DocumentPath>()?),
                Content::Secrets => {
                    Application::new(&source.path).map_err(|it| it.to_string())?;
                }
            }
        }
        Ok(())
    }
}

/// Whether a text is a DNS subdomain (RFC 1123), and thus also safe in the path of a URL.
pub(super) fn is_name(text: &str) -> bool {
    let is_label = |label: &str| {
        !label.is_empty()
            && label.trim_matches('-') == label
            && label.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
    };
    text.len() <= NAME_BYTES_MAX && text.split('.').all(is_label)
}

/// Applies Kubernetes' rules for the keys of an object.
pub(super) fn check_key(key: &str) -> Result<(), String> {
    let is_plain = key.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
    if !is_plain || key.len() > NAME_BYTES_MAX || matches!(key, "" | ".") || key.starts_with("..") {
        return Err(format!(
            "{key:?} is not a key: use up to {NAME_BYTES_MAX} letters, digits, `-`, `_` and `.`"
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_objects_are_rejected_with_the_reason() {
        let object = "[[secret]]\nname = 'shop'\nvariables = ['shop/db']\n";
        let read =
            |more: &str| AgentConfig::read(&format!("[kubernetes]\nowner = 'a'\n{object}{more}"));
        assert!(read("restart = ['StatefulSet/db']").is_ok());
        assert!(AgentConfig::read(object).unwrap_err().contains("`owner`"));

        for (more, reason) in [
            ("restart = ['job/a']", "deployment/NAME"),
            ("restart = ['deployment/../a']", "deployment/NAME"),
            ("restarts = []", "did you mean `restart`?"),
            ("file = [{to = '/etc/a.json', document = 'shop/a'}]", "is not a key"),
            ("file = [{to = 'a.json', document = 'shop/a', mode = '0600'}]", "`mode`"),
            ("[[config_map]]\nname = 'Shop'", "small letters"),
            ("[[config_map]]\nname = 'shop'", "1 to 64 documents"),
            (object, "two entries"),
        ] {
            let refused = read(more).unwrap_err();
            assert!(refused.contains(reason), "{more}: {refused}");
        }
    }
}
