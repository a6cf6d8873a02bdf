//! Parses the paths of Spring Cloud Config.
//!
//! ```text
//!   /{app}/{profiles}[/{label}]                     an environment, as JSON
//!   [/{label}]/{app}-{profiles}.properties|yml|yaml|json    an environment with merged sources
//!   /{app}/{profile}/{label}/{path}                 a file; /{app}/{profile}/{path}?useDefaultLabel the same
//!   /encrypt /decrypt /key /actuator/health         other endpoints
//! ```
//!
//! In a name `(_)` and `%2F` mean `/`. Clients use either, depending on their version and the part of the path.

use percent_encoding::percent_decode_str;

/// The format of merged sources.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MergedFormat {
    /// Lines `name: value`.
    Properties,
    /// Nested, as YAML.
    Yaml,
    /// Nested, as JSON.
    Json,
}

/// The applications, profiles and labels of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EnvironmentRequest {
    /// Applications, optionally with a document, separated by commas: `checkout`, `checkout/limits`.
    pub application: String,
    /// Profiles, separated by commas.
    pub profiles: String,
    /// Labels, separated by commas.
    pub label: Option<String>,
}

/// A parsed path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SpringRequest {
    /// An environment with its sources.
    Environment(EnvironmentRequest),
    /// An environment with merged sources.
    Merged(EnvironmentRequest, MergedFormat),
    /// A file.
    File(EnvironmentRequest, String),
    /// An operation that needs an encryption key.
    Key,
    /// The public encryption key.
    PublicKey,
    /// The health check.
    Health,
}

/// Why a path is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PathError {
    /// The path does not exist.
    NotFound,
    /// A name contains invalid characters.
    Invalid,
}

const ENDS: &[(&str, MergedFormat)] = &[
    (".properties", MergedFormat::Properties),
    (".yml", MergedFormat::Yaml),
    (".yaml", MergedFormat::Yaml),
    (".json", MergedFormat::Json),
];

/// Parses a path relative to the prefix. `default_label` is whether the query has `useDefaultLabel`.
pub fn read(path: &str, default_label: bool) -> Result<SpringRequest, PathError> {
    let parts: Vec<String> = path.split('/').map(part).collect::<Result<_, PathError>>()?;
    let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
    let wanted = |application: &str, profiles: &str, label: Option<&str>| EnvironmentRequest {
        application: application.to_owned(),
        profiles: profiles.to_owned(),
        label: label.map(str::to_owned),
    };
    Ok(match parts.as_slice() {
        ["encrypt" | "decrypt"] | ["encrypt", "status"] | ["encrypt" | "decrypt", _, _] => {
            SpringRequest::Key
        }
        ["key"] | ["key", _, _] => SpringRequest::PublicKey,
        ["actuator", "health"] => SpringRequest::Health,
        [name] => {
            let (application, profiles, form) = file_name(name).ok_or(PathError::NotFound)?;
            SpringRequest::Merged(wanted(application, profiles, None), form)
        }
        [first, second] => match file_name(second) {
            Some((application, profiles, form)) => {
                SpringRequest::Merged(wanted(application, profiles, Some(first)), form)
            }
            None if ENDS.iter().any(|(end, _)| second.ends_with(end)) => {
                return Err(PathError::NotFound);
            }
            None => SpringRequest::Environment(wanted(first, second, None)),
        },
        [application, profiles, file @ ..] if default_label => {
            SpringRequest::File(wanted(application, profiles, None), file.join("/"))
        }
        [application, profiles, label] => {
            SpringRequest::Environment(wanted(application, profiles, Some(label)))
        }
        [application, profiles, label, file @ ..] => {
            SpringRequest::File(wanted(application, profiles, Some(label)), file.join("/"))
        }
        [] => return Err(PathError::NotFound),
    })
}

/// Decodes a part of a path. Like Spring's server it rejects path traversal, although there are no directories here.
fn part(text: &str) -> Result<String, PathError> {
    let text =
        percent_decode_str(text).decode_utf8().map_err(|_| PathError::Invalid)?.replace("(_)", "/");
    let strange = |c: char| matches!(c, '\\' | '%' | '#') || c.is_control();
    let leads_out = |step: &str| step.is_empty() || step == "." || step.contains("..");
    if text.contains(strange) || text.split('/').any(leads_out) {
        return Err(PathError::Invalid);
    }
    Ok(text)
}

/// Splits a file name such as `checkout-prod.yml` into application, profiles and format, at the last hyphen.
fn file_name(name: &str) -> Option<(&str, &str, MergedFormat)> {
    let found = ENDS.iter().find_map(|(end, form)| Some((name.strip_suffix(end)?, *form)));
    let (stem, form) = found?;
    let (application, profiles) = stem.rsplit_once('-')?;
    let whole = !application.is_empty() && !profiles.is_empty();
    whole.then_some((application, profiles, form))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn wanted(application: &str, profiles: &str, label: &str) -> EnvironmentRequest {
        EnvironmentRequest {
            application: application.into(),
            profiles: profiles.into(),
            label: (!label.is_empty()).then(|| label.into()),
        }
    }

    #[test]
    fn the_forms_of_spring_paths_are_distinguished() {
        let of = |path: &str| read(path, false).unwrap();
        let env = SpringRequest::Environment;
        assert_eq!(of("foo/dev,mysql"), env(wanted("foo", "dev,mysql", "")));
        assert_eq!(of("foo/dev/1.0"), env(wanted("foo", "dev", "1.0")));
        assert_eq!(of("foo(_)app/dev/a(_)b"), env(wanted("foo/app", "dev", "a/b")));
        assert_eq!(of("foo%2Fapp/dev/a%2fb,main"), env(wanted("foo/app", "dev", "a/b,main")));
        for (end, form) in ENDS {
            let merged = SpringRequest::Merged(wanted("foo-bar", "dev", ""), *form);
            assert_eq!(of(&format!("foo-bar-dev{end}")), merged);
            let merged = SpringRequest::Merged(wanted("foo", "dev", "main"), *form);
            assert_eq!(of(&format!("main/foo-dev{end}")), merged);
        }
        let file = SpringRequest::File(wanted("foo", "dev", "main"), "a/b.conf".into());
        assert_eq!(of("foo/dev/main/a/b.conf"), file);
        let file = SpringRequest::File(wanted("foo", "dev", ""), "b.conf".into());
        assert_eq!(read("foo/dev/b.conf", true).unwrap(), file);
        for path in ["encrypt", "decrypt", "encrypt/status", "encrypt/foo/dev"] {
            assert_eq!(of(path), SpringRequest::Key);
        }
        assert_eq!(of("key/foo/dev"), SpringRequest::PublicKey);
    }

    #[test]
    fn unknown_paths_and_path_traversal_are_rejected() {
        for path in ["foo", "foo.yml", "-dev.yml", "foo/dev.yml"] {
            assert_eq!(read(path, false), Err(PathError::NotFound), "{path}");
        }
        for path in [
            "",
            "foo/",
            "foo//dev",
            "foo/..",
            "foo/dev/main/../../secret",
            "foo/dev/main/%2e%2e/x",
            "foo/dev/main/..%2f..%2fx",
            "foo%252f/dev",
            "foo/%ff",
            "%2Ffoo/dev",
            "foo(_)/dev",
            "foo%2F%2Fapp/dev",
            "foo/a%00",
        ] {
            assert_eq!(read(path, false), Err(PathError::Invalid), "{path}");
        }
    }
}
