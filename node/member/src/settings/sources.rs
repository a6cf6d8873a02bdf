//! The sources of settings and their precedence.
//!
//! ```text
//!   no file                 ETCD_* variables  <-  MERIDIAN_* variables  <-  flags       the rightmost source wins
//!   a Meridian file         file              <-  MERIDIAN_* variables  <-  flags
//!   an etcd file            file              <-  MERIDIAN_* variables  <-  flags that only Meridian has
//! ```
//!
//! This matches etcd: with a file etcd ignores its variables, and with an etcd file also its flags.

use std::path::Path;

use clap::ArgMatches;
use clap::parser::ValueSource;

use super::etcd::{self, file, variables};
use super::{Settings, SettingsError, check, table};

/// Settings, and notes about them for the log, which is not open yet.
#[derive(Debug)]
pub struct Loaded {
    pub settings: Settings,
    /// Log lines.
    pub notes: Vec<String>,
}

/// Settings by flag, collected from several sources. Later ones override earlier ones.
#[derive(Default)]
struct CollectedSettings {
    given: Vec<(&'static str, String)>,
    notes: Vec<String>,
}

impl CollectedSettings {
    fn take(&mut self, flag: &etcd::Flag, value: &str) -> Result<(), SettingsError> {
        let outcome = etcd::read(flag, value)?;
        self.given.extend(outcome.setting);
        self.notes.extend(outcome.notes);
        Ok(())
    }
}

/// Reads the settings from the command line, the environment, and the file that they name.
#[inline] // See `Settings::load`.
pub fn load(
    matches: &ArgMatches,
    environment: impl IntoIterator<Item = (String, String)>,
) -> Result<Loaded, SettingsError> {
    let environment: Vec<_> = environment.into_iter().collect();
    let named = matches.get_one::<String>("config").cloned();
    let path = named.or_else(|| variable(&environment, &variables::variable_name("config-file")));
    let mut collected = CollectedSettings::default();
    collected.notes.extend(notes_on_unknown(&environment));
    let text = path.as_deref().map(|path| read(Path::new(path)));
    let text = text.transpose()?;
    let mut own_file = path.as_deref().map(Path::new);
    let has_etcd_file =
        own_file.zip(text.as_deref()).is_some_and(|(path, text)| is_etcd_file(path, text));
    if let (true, Some(path), Some(text)) = (has_etcd_file, own_file, &text) {
        own_file = None;
        take_file(path, text, &mut collected)?;
    } else {
        if path.is_none() {
            take_variables(environment, &mut collected)?;
        }
        for flag in etcd_only_flags() {
            if let Some(value) = matches.get_one::<String>(flag.name) {
                collected.take(flag, value)?;
            }
        }
    }
    for (flag, value) in table::overrides(matches) {
        let is_typed = matches.value_source(flag) == Some(ValueSource::CommandLine);
        if has_etcd_file && is_typed && etcd::find(flag).is_some() {
            collected.notes.push(format!(
                "--{flag} is ignored: etcd's flags have no effect with a configuration file of etcd"
            ));
        } else {
            collected.given.push((flag, value));
        }
    }
    let settings = Settings::load(own_file, &collected.given)?;
    let mut notes = collected.notes;
    notes.extend(check::notes(&settings));
    Ok(Loaded { settings, notes })
}

/// Variables that `meridian` reads as a client or sets for other programs. They are often set in the container of a member.
const CLIENT_VARIABLES: &[&str] = &[
    "AS",
    "CACERT",
    "CERT",
    "ENDPOINTS",
    "INSTANCE",
    "KEY",
    "LOCK_KEY",
    "LOCK_TOKEN",
    "PASSWORD",
    "PASSWORD_FILE",
    "TENANT",
    "TOKEN",
    "USER",
];

/// Notes about `MERIDIAN_*` variables that are no settings: they are probably misspelled.
fn notes_on_unknown(environment: &[(String, String)]) -> Vec<String> {
    let is_known = |name: &str| {
        let flag = name.to_lowercase().replace('_', "-");
        // Kubernetes sets `PORT` and `SERVICE_HOST` for a service with the name `meridian`.
        flag == "config"
            || table::SETTINGS.iter().any(|setting| setting.flag == flag)
            || CLIENT_VARIABLES.contains(&name)
            || name.starts_with("PORT")
            || name.starts_with("SERVICE_")
    };
    let names = environment.iter().filter_map(|(name, _)| {
        let setting = name.strip_prefix("MERIDIAN_")?;
        (!is_known(setting)).then_some(name)
    });
    names
        .map(|name| format!("the variable {name} does not match a setting and is ignored"))
        .collect()
}

/// Flags of etcd without a Meridian setting of the same name.
fn etcd_only_flags() -> impl Iterator<Item = &'static etcd::Flag> {
    etcd::FLAGS.iter().filter(|flag| table::find(flag.name).is_none())
}

fn variable(environment: &[(String, String)], name: &str) -> Option<String> {
    let found = environment.iter().find(|(known, _)| known == name);
    found.map(|(_, value)| value.clone()).filter(|value| !value.is_empty())
}

fn read(path: &Path) -> Result<String, SettingsError> {
    std::fs::read_to_string(path)
        .map_err(|source| SettingsError::Unreadable { path: path.into(), source })
}

/// Whether a file is a configuration file of etcd: by its extension, or because it is YAML and not TOML.
fn is_etcd_file(path: &Path, text: &str) -> bool {
    match path.extension().and_then(|extension| extension.to_str()) {
        Some("yml" | "yaml" | "json") => true,
        Some("toml") => false,
        _ => text.parse::<toml::Table>().is_err() && file::read(text).is_ok(),
    }
}

fn take_file(
    path: &Path,
    text: &str,
    collected: &mut CollectedSettings,
) -> Result<(), SettingsError> {
    let shown = path.display();
    let file = file::read(text)
        .map_err(|error| SettingsError::Invalid(format!("--config-file {shown}: {error}")))?;
    for key in file.unknown {
        collected.notes.push(format!("{shown}: `{key}` is not a flag of etcd and is ignored"));
    }
    for (flag, value) in file.given {
        collected.take(flag, &value)?;
    }
    Ok(())
}

fn take_variables(
    environment: Vec<(String, String)>,
    collected: &mut CollectedSettings,
) -> Result<(), SettingsError> {
    let variables = variables::read(environment);
    for name in variables.unknown {
        collected
            .notes
            .push(format!("the variable {name} does not match a flag of etcd and is ignored"));
    }
    for (flag, value) in variables.given {
        collected.take(flag, &value)?;
    }
    Ok(())
}
