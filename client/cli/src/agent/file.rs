//! The configuration file of the agent: the files to write, and their documents.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use meridian_domain::config::format::Format;
use meridian_domain::config::format::env_readers::Reader;
use meridian_domain::config::format::variables::{Case, Naming, Separator};
use meridian_domain::schema::field_error::FieldError;
use meridian_domain::schema::fields::closest;
use serde::{Deserialize, Deserializer};

use super::destination::{Content, Source};
use super::edits::OnEdit;
use super::kubernetes::settings::{self, ClusterSettings, ObjectEntry};
use super::owner;
use super::replace::Access;
use crate::config::is_text;
use crate::config::layer_file::text_extension;
use crate::connection::sdk_variables;

/// Maximum number of files of an agent.
const FILES_MAX: usize = 256;
/// Maximum number of documents of a file.
const DOCUMENTS_MAX: usize = 32;

/// The configuration of the agent.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct AgentConfig {
    /// The default environment of the files.
    #[serde(default)]
    pub(super) environment: String,
    /// The region for which documents are resolved.
    #[serde(default)]
    pub(super) region: String,
    /// The instance labels for which documents are resolved.
    #[serde(default)]
    pub(super) labels: BTreeMap<String, String>,
    /// The name of this instance in reports; default: the name of the host.
    pub(super) instance: Option<String>,
    /// Upper limit of a random delay before programs are reloaded, so that not all instances reload together.
    #[serde(default, with = "time")]
    pub(super) splay: Duration,
    /// Directory for the last documents, to start from while no member is reachable.
    pub(super) cache: Option<PathBuf>,
    /// The endpoint for programs on this host.
    pub(super) http: Option<meridian_agent::Settings>,
    #[serde(rename = "file", default)]
    pub(super) files: Vec<FileEntry>,
    pub(super) kubernetes: Option<ClusterSettings>,
    #[serde(rename = "config_map", default)]
    pub(super) config_maps: Vec<ObjectEntry>,
    #[serde(rename = "secret", default)]
    pub(super) secrets: Vec<ObjectEntry>,
}

/// A file that the agent keeps up to date.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct FileEntry {
    /// Path of the file.
    pub(super) to: PathBuf,
    /// The only document of the file, as APPLICATION/DOCUMENT.
    pub(super) document: Option<String>,
    /// The documents of the template, by their names in the template.
    #[serde(default)]
    pub(super) documents: BTreeMap<String, String>,
    /// Overrides the agent's environment.
    pub(super) environment: Option<String>,
    /// json, yaml, toml, properties, env or text; default: the file extension.
    pub(super) format: Option<String>,
    /// For `env`: names are not converted to capitals.
    #[serde(default)]
    keep_case: bool,
    /// For `env`: the text between the levels of a name.
    separator: Option<String>,
    /// For `env`: the program that reads the file.
    reader: Option<String>,
    /// The same as the reader `docker`.
    #[serde(default)]
    unquoted: bool,
    /// The file is rendered again and again, but a warning is printed once.
    #[serde(skip)]
    last_warning: Arc<Mutex<String>>,
    /// Path of a Jinja template, instead of a format.
    pub(super) template: Option<PathBuf>,
    /// File mode in octal.
    mode: Option<String>,
    /// Name or id of the user that owns the file; default: the owner of the old file.
    #[serde(default, alias = "user", deserialize_with = "name_or_id")]
    pub(super) owner: Option<String>,
    /// Name or id of its group; default: that of the old file.
    #[serde(default, deserialize_with = "name_or_id")]
    pub(super) group: Option<String>,
    /// The command to run after the file changed.
    #[serde(default)]
    pub(super) reload: Vec<String>,
    /// Overrides the agent's delay.
    #[serde(default, deserialize_with = "optional_time")]
    pub(super) splay: Option<Duration>,
    /// The signal to send after the file changed, for example HUP.
    pub(super) signal: Option<String>,
    /// The file with the id of the process that receives the signal.
    pub(super) pid_file: Option<PathBuf>,
    /// What to do if somebody edits the file.
    #[serde(default)]
    pub(super) on_edit: OnEdit,
    /// Time limit of the reload command.
    #[serde(default = "default_timeout", with = "time")]
    pub(super) timeout: Duration,
}

/// Parses the settings for the names of variables.
pub(super) fn naming(keep_case: bool, separator: Option<&str>) -> Result<Naming, String> {
    let separator = separator.map(str::parse::<Separator>).transpose()?;
    let case = if keep_case { Case::Unchanged } else { Case::Upper };
    Ok(Naming { case, separator: separator.unwrap_or_default() })
}

fn default_timeout() -> Duration {
    Duration::from_secs(30)
}

fn optional_time<'de, D: Deserializer<'de>>(reader: D) -> Result<Option<Duration>, D::Error> {
    time::deserialize(reader).map(Some)
}

fn name_or_id<'de, D: Deserializer<'de>>(reader: D) -> Result<Option<String>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "expected a name or an id")]
    enum NameOrId {
        Name(String),
        Id(u32),
    }
    Ok(Some(match NameOrId::deserialize(reader)? {
        NameOrId::Name(name) => name,
        NameOrId::Id(id) => id.to_string(),
    }))
}

mod time {
    use serde::{Deserialize as _, Deserializer, de};

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        reader: D,
    ) -> Result<std::time::Duration, D::Error> {
        let text = String::deserialize(reader)?;
        humantime::parse_duration(&text).map_err(de::Error::custom)
    }
}

/// The text of an error. For an unknown key, it ends with the name that was probably meant.
fn with_suggestion(error: &toml::de::Error, file: &str) -> String {
    let text = crate::terminal::input::toml_error(error);
    let document = toml::from_str(file).ok();
    let field_error = document.as_ref().and_then(FieldError::of::<AgentConfig>);
    let Some(FieldError::Unknown { name, known }) = field_error else {
        return text;
    };

    match closest(&name, known) {
        Some(closest) => format!("{}\ndid you mean `{closest}`?", text.trim_end()),
        None => text,
    }
}

impl AgentConfig {
    /// Parses and validates the text of the configuration file. The error is a message for people.
    pub(super) fn read(text: &str) -> Result<Self, String> {
        let plan: Self = toml::from_str(text).map_err(|error| with_suggestion(&error, text))?;
        if plan.files.len() > FILES_MAX {
            return Err(format!("it must contain at most {FILES_MAX} files"));
        }
        settings::check(&plan)?;
        match &plan.http {
            Some(http) => http.check()?,
            None if plan.files.is_empty() && plan.kubernetes.is_none() => {
                return Err("it must contain files, each as [[file]], a [[config_map]], a [[secret]], or the section [http]".into());
            }
            None => {}
        }
        let mut paths: BTreeSet<&Path> = BTreeSet::new();
        for item in &plan.files {
            item.check().map_err(|reason| format!("{}: {reason}", item.to.display()))?;
            if !paths.insert(&item.to) {
                return Err(format!("{}: two entries write this file", item.to.display()));
            }
        }
        Ok(plan)
    }

    /// Takes missing settings from the variables of the SDKs, and prints contradictions.
    pub(super) fn obey_variables(&mut self) {
        use sdk_variables::{CACHE, ENVIRONMENT, REGION, choose};

        self.environment = choose("`environment`", &self.environment, ENVIRONMENT);
        self.region = choose("`region`", &self.region, REGION);
        let cache = self.cache.take().unwrap_or_default();
        let cache = choose("`cache`", &cache.to_string_lossy(), CACHE);
        self.cache = (!cache.is_empty()).then(|| cache.into());

        // The client reads this variable itself, and an empty name switches the reports off.
        if let Some(instance) = &self.instance {
            choose("`instance`", instance, "MERIDIAN_INSTANCE");
        }
    }
}

impl FileEntry {
    /// The documents of the file.
    pub(super) fn sources(&self) -> Vec<Source> {
        // Templates see all names of their documents.
        let format = self.format().filter(|_| self.template.is_none()).unwrap_or(Format::Json);
        let paths = self.document.iter().chain(self.documents.values()).cloned();
        paths
            .map(|path| Source {
                path,
                environment: self.environment.clone(),
                content: Content::Document(format),
            })
            .collect()
    }

    /// The names of [`Self::sources`] in the template.
    pub(super) fn names(&self) -> impl Iterator<Item = String> {
        self.document.iter().map(|_| "document".to_owned()).chain(self.documents.keys().cloned())
    }

    /// The first setting that has a meaning only for a file on this host.
    pub(super) fn local_setting(&self) -> Option<&'static str> {
        let settings = [
            ("mode", self.mode.is_some()),
            ("owner", self.owner.is_some()),
            ("group", self.group.is_some()),
            ("reload", !self.reload.is_empty()),
            ("signal", self.signal.is_some()),
            ("splay", self.splay.is_some()),
            ("on_edit", self.on_edit != OnEdit::default()),
            ("timeout", self.timeout != default_timeout()),
        ];
        settings.into_iter().find_map(|(name, is_set)| is_set.then_some(name))
    }

    /// The format of a file without a template.
    pub(super) fn format(&self) -> Option<Format> {
        match &self.format {
            Some(name) => Format::named(name),
            None => Format::of_file(self.to.file_name()?.to_str()?),
        }
    }

    /// Whether the document is the text of the file, for example a certificate or `nginx.conf`.
    pub(super) fn is_text(&self) -> bool {
        match &self.format {
            Some(name) => is_text(name),
            None => {
                self.template.is_none()
                    && self.format().is_none()
                    && text_extension(&self.to).is_some()
            }
        }
    }

    pub(super) fn warn(&self, warning: String) {
        let mut last = self.last_warning.lock().unwrap_or_else(PoisonError::into_inner);
        if *last != warning {
            eprintln!("meridian: {}: {warning}", self.to.display());
            *last = warning;
        }
    }

    pub(super) fn reader(&self) -> Result<Reader, &'static str> {
        match (&self.reader, self.unquoted) {
            (Some(_), true) => Err("`reader` and `unquoted` exclude each other"),
            (Some(_), _) if self.template.is_some() || self.format() != Some(Format::Env) => {
                Err("`reader` is only for the format env")
            }
            (Some(name), _) => name.parse(),
            (None, true) => Ok(Reader::Docker),
            (None, false) => Ok(Reader::Dotenv),
        }
    }

    /// How the paths of a document become variables.
    pub(super) fn naming(&self) -> Result<Naming, String> {
        naming(self.keep_case, self.separator.as_deref())
    }

    /// The file mode; none if `mode` is invalid.
    pub(super) fn mode(&self) -> Option<u32> {
        u32::from_str_radix(self.mode.as_deref().unwrap_or("0600"), 8)
            .ok()
            .filter(|mode| *mode <= 0o777)
    }

    /// Who may access the file.
    pub(super) fn access(&self) -> Result<Access, String> {
        Ok(Access {
            mode: self.mode().unwrap_or(0o600),
            owner: self.owner.as_deref().map(owner::user).transpose()?,
            group: self.group.as_deref().map(owner::group).transpose()?,
        })
    }

    /// Whether a program must be told that the file has changed.
    pub(super) fn needs_reload(&self) -> bool {
        !self.reload.is_empty() || self.signal.is_some()
    }

    pub(super) fn check(&self) -> Result<(), String> {
        let sources = self.sources().len();
        if sources == 0 || sources > DOCUMENTS_MAX {
            return Err(format!("it needs 1 to {DOCUMENTS_MAX} documents"));
        }
        self.naming()?;
        self.reader()?;
        if let Some(mode) = &self.mode
            && self.mode().is_none()
        {
            return Err(format!("{mode:?} is not a mode such as 0600"));
        }
        if !self.reload.is_empty() && self.signal.is_some() {
            return Err("`reload` and `signal` exclude each other".into());
        }
        if self.signal.is_some() != self.pid_file.is_some() {
            return Err("`signal` and `pid_file` must be used together".into());
        }
        if let Some(name) = &self.signal
            && super::reload::signal(name).is_none()
        {
            return Err(format!("{name:?} is not a signal such as HUP"));
        }
        if self.template.is_some() {
            return match self.format {
                None => Ok(()),
                Some(_) => Err("`template` and `format` exclude each other".into()),
            };
        }
        if sources != 1 {
            return Err("several documents need a `template`".into());
        }
        if self.format().is_some() || self.is_text() {
            return Ok(());
        }
        let formats = "json, yaml, toml, properties, env or text";
        Err(match &self.format {
            Some(name) => format!("{name:?} is not a format: use {formats}"),
            None => format!("the name of the file says no format; set `format` to {formats}"),
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]
    use super::*;

    #[test]
    fn owners_are_names_or_ids_and_delays_apply_to_all_files() {
        let text = "splay = \"30s\"\n[[file]]\nto = \"/a.yaml\"\ndocument = \"shop/a\"\nowner = \"root\"\ngroup = 33\n\
                    [[file]]\nto = \"/b.yaml\"\ndocument = \"shop/b\"\nuser = 7\nsplay = \"5s\"\n";
        let plan = AgentConfig::read(text).unwrap();
        let access = |owner, group| Ok(Access { mode: 0o600, owner, group });
        let found: Vec<_> = plan.files.iter().map(FileEntry::access).collect();
        assert_eq!(found, [access(Some(0), Some(33)), access(Some(7), None)]);
        let delays: Vec<_> = plan.files.iter().map(|file| file.splay).collect();
        assert_eq!(plan.splay, Duration::from_secs(30));
        assert_eq!(delays, [None, Some(Duration::from_secs(5))]);
    }

    #[test]
    fn invalid_entries_are_rejected_with_their_file() {
        let fine = "[[file]]\nto = \"/x/a.yaml\"\ndocument = \"shop/limits\"\n";
        let plan = AgentConfig::read(fine).unwrap();
        let item = plan.files.first().unwrap();
        assert_eq!((item.mode(), item.format()), (Some(0o600), Some(Format::Yaml)));
        for (more, reason) in [
            ("mode = \"999\"", "mode"),
            ("signal = \"HUP\"", "pid_file"),
            ("signal = \"NO\"\npid_file = \"/p\"", "not a signal"),
            ("template = \"t\"\nformat = \"json\"", "exclude each other"),
            ("documents = { x = \"shop/x\" }", "template"),
            ("what = 1", "unknown field"),
            ("owner = 1.5", "a name or an id"),
            ("splay = \"soon\"", "splay"),
            ("on_edit = \"ignore\"", "unknown variant"),
            ("format = \"ymal\"", "\"ymal\" is not a format"),
        ] {
            let refused = AgentConfig::read(&format!("{fine}{more}\n")).unwrap_err();
            assert!(refused.contains(reason), "{more}: {refused}");
        }
        assert!(AgentConfig::read(&format!("{fine}{fine}")).unwrap_err().contains("two entries"));
        assert!(AgentConfig::read("").is_err());
    }

    #[test]
    fn the_endpoint_needs_no_files_and_misspelt_keys_are_corrected() {
        let http = "[http]\nserve = [\"checkout/*\"]\n";
        assert!(AgentConfig::read(http).unwrap().files.is_empty());
        for (text, meant) in [
            ("[http]\nserve = []\nprefech = []", "did you mean `prefetch`?"),
            ("[http]\nserve = []\ntoken_file = \"a\"", "did you mean `token-file`?"),
            ("enviroment = \"prod\"", "did you mean `environment`?"),
            ("[http]\nserve = [\"checkout\"]", "http.serve"),
        ] {
            let refused = AgentConfig::read(text).unwrap_err();
            assert!(refused.contains(meant), "{text}: {refused}");
        }
    }
}
