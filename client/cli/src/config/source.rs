//! The files of a command whose contents become layers, for errors that name the file and line of the user.
//!
//! A member knows layers and paths: `"/max" (from shop/limits at defaults)`. The user has edited a file. Texts about a layer that
//! comes from a file therefore name the file, and the line of the value in it.

use std::path::{Path, PathBuf};

use meridian_client::config::api;
use meridian_domain::config::format::Format;
use meridian_domain::config::pointer::Pointer;
use meridian_domain::rejection::Detail;

use crate::details::Details;
use crate::failure::Failure;
use crate::out::Out;

/// A file whose content becomes that of a layer.
#[derive(Debug)]
struct Source {
    file: PathBuf,
    body: Vec<u8>,
    format: Option<Format>,
    /// The layer in the texts of members.
    layer: String,
}

/// The files of a command.
#[derive(Debug, Default)]
pub(crate) struct Sources(Vec<Source>);

impl Sources {
    /// One file.
    pub(crate) fn of(file: &Path, body: &[u8], format: &str, layer: &api::ConfigLayer) -> Self {
        let mut sources = Self::default();
        sources.add(file, body, format, layer);
        sources
    }

    /// A file that is checked alone, without a layer.
    pub(crate) fn of_document(file: &Path, body: &[u8], format: &str) -> Self {
        Self(vec![Source {
            file: file.to_owned(),
            body: body.to_owned(),
            format: Format::named(format),
            layer: String::new(),
        }])
    }

    /// The position of a value in the only file.
    pub(crate) fn position_of(&self, path: &str) -> String {
        self.position("", path).unwrap_or_default()
    }

    pub(crate) fn add(&mut self, file: &Path, body: &[u8], format: &str, layer: &api::ConfigLayer) {
        self.0.push(Source {
            file: file.to_owned(),
            body: body.to_owned(),
            format: Format::named(format),
            layer: name_of(layer),
        });
    }

    /// The file of a layer, with the line of a value: `conf/documents/shop/limits/defaults.yaml, line 3`.
    fn position(&self, layer: &str, path: &str) -> Option<String> {
        let source = self.0.iter().find(|source| source.layer == layer)?;
        Some(source.position(path))
    }

    /// Replaces the layers of the violations in a plan, for people. Programs get the layers.
    pub(crate) fn name_in_plan(&self, out: &Out, plan: &mut api::PlanChangeResponse) {
        if !out.is_json() {
            self.name_in_violations(&mut plan.violations);
        }
    }

    /// Replaces the layers of violations by files and lines.
    pub(crate) fn name_in_violations(&self, violations: &mut [api::ChangeViolation]) {
        for violation in violations {
            if let Some(position) = self.position(&violation.layer, &violation.path) {
                violation.layer = position;
            }
        }
    }

    /// Replaces the layers in an error by files and lines.
    pub(crate) fn name_in_error(&self, failure: Failure) -> Failure {
        failure.with_message(|message, details| self.name_in_text(message, details))
    }

    /// Replaces the layers that the details list. They are in the order of the text.
    fn name_in_text(&self, text: &str, details: &Details) -> String {
        let mut named = String::with_capacity(text.len());
        let mut rest = text;
        for (layer, path) in details.all(Detail::Layer).zip(details.all(Detail::Path)) {
            let Some((before, after)) = rest.split_once(layer) else {
                break;
            };
            named += before;
            named += self.position(layer, path).as_deref().unwrap_or(layer);
            rest = after;
        }
        named + rest
    }
}

impl Source {
    fn position(&self, path: &str) -> String {
        let file = match self.file.to_str() {
            Some("-") => "standard input".to_owned(),
            _ => self.file.display().to_string(),
        };
        let format = self.format.filter(|_| !self.body.is_empty());
        let line = format.zip(Pointer::parse(path));
        match line.and_then(|(format, pointer)| format.line_of(&self.body, &pointer)) {
            Some(line) => format!("{file}, line {line}"),
            None => file,
        }
    }
}

/// The name of a layer as in the texts of members.
fn name_of(layer: &api::ConfigLayer) -> String {
    let place = if layer.place.is_empty() { "defaults" } else { &layer.place };
    match layer.application.as_str() {
        "" => format!("{} of all applications at {place}", layer.document),
        application => format!("{application}/{} at {place}", layer.document),
    }
}

#[cfg(test)]
mod tests {
    use meridian_domain::config::rejection::{ConfigRejection, Violation};
    use meridian_domain::rejection::Rejection;

    use super::*;

    #[test]
    fn errors_name_the_file_and_line_instead_of_the_layer() {
        let layer = |application: &str, place: &str| api::ConfigLayer {
            application: application.into(),
            document: "limits".into(),
            place: place.into(),
        };
        let mut sources =
            Sources::of(Path::new("a.yaml"), b"x: 1\n\nmax: 5\n", "yaml", &layer("shop", ""));
        sources.add(Path::new("b.json"), b"{\n\"max\": 1}", "json", &layer("", "environment/prod"));
        let violation = |path: &str, layer: &str, rule: &str| Violation {
            document: "shop/limits".into(),
            target: "environment prod".into(),
            path: path.into(),
            layer: layer.into(),
            rule: rule.into(),
            value: String::new(),
        };
        let all = vec![
            violation("/max", "shop/limits at defaults", "too large"),
            violation("/max", "limits of all applications at environment/prod", "too small"),
            violation("/b", "shop/other at defaults", "x"),
        ];
        let rejection = Rejection::from(ConfigRejection::Violations { all });
        // A member that sends no details.
        let unchanged = sources.name_in_error(Failure::general(rejection.to_string()));
        assert_eq!(unchanged.message(), rejection.to_string());
        let failure = sources.name_in_error(Failure::rejected(&rejection));
        let named = failure.message();
        assert!(named.contains("\"/max\" (from a.yaml, line 3): too large"), "{named}");
        assert!(named.contains("\"/max\" (from b.json, line 2): too small"), "{named}");
        assert!(named.ends_with("(from shop/other at defaults): x"), "{named}");

        let mut violations = vec![api::ChangeViolation {
            path: "/x".into(),
            layer: "shop/limits at defaults".into(),
            ..api::ChangeViolation::default()
        }];
        sources.name_in_violations(&mut violations);
        assert_eq!(violations.first().map(|one| one.layer.as_str()), Some("a.yaml, line 1"));
    }
}
