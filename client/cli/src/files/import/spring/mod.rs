//! Converts a repository of Spring Cloud Config.
//!
//! A service gets the same values and files as from Spring's server, or the import names the difference with its place.
//! `meridian/tests/spring_clients/run.py` checks this with Spring's client.

mod differences;
mod originals;
mod priorities;
mod read_back;
mod texts;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use meridian_domain::config::format::flat::{self, Entry};
use meridian_domain::config::name;
use meridian_domain::config::source::Source;
use meridian_domain::config::spring_files::{DEFAULT_PROFILE as DEFAULT, DEPTH_MAX};
use meridian_domain::config::value::Value;

use self::read_back::Imported;
use super::file_name::{ApplicationProfile, Hints};
use super::{Converted, DOCUMENT, Remark};
use crate::config::profiles;
use crate::failure::Failure;
use crate::terminal::input;

/// The format of files that are no properties.
const TEXT: &str = "text";
/// Prefix of values that Spring's server decrypts.
const ENCRYPTED: &str = "{cipher}";

/// A file of a repository.
struct File {
    path: PathBuf,
    /// The path within the repository, for messages.
    name: String,
    folder: String,
    stem: String,
    format: &'static str,
}

impl File {
    fn read(&self) -> Result<Source, Failure> {
        self.source(input::read_document(&self.path)?)
    }

    /// Content with the extension of this file.
    fn source(&self, bytes: Vec<u8>) -> Result<Source, Failure> {
        let extension = self.name.rsplit('.').next().filter(|_| self.format != TEXT);
        Source::new(&format!(".{}", extension.unwrap_or("txt")), bytes)
            .ok_or_else(|| Failure::general(format!("{}: the extension is not valid", self.name)))
    }
}

/// A document of a file.
struct Document {
    /// The file and the position in it, for messages.
    name: String,
    owner: ApplicationProfile,
    /// The document applies if any of these profiles is active; always if the list is empty.
    profiles: Vec<String>,
    entries: Vec<Entry>,
    source: Source,
    is_whole_file: bool,
}

impl Document {
    /// Whether it is written to this layer, provided that it applies to the profile.
    fn belongs_to(&self, application: &str, profile: Option<&str>) -> bool {
        let is_of_profile = self.owner.profile.is_some() || !self.profiles.is_empty();
        self.owner.application == application && is_of_profile == profile.is_some()
    }

    /// Whether it is a file or a document for this profile.
    fn is_for(&self, profile: &str) -> bool {
        self.owner.profile.iter().chain(&self.profiles).any(|own| own == profile)
    }
}

/// Converts a directory or one file. If `to` is set, everything goes to this application and document.
pub(super) fn convert(
    path: &Path,
    mut hints: Hints,
    to: Option<(String, String)>,
) -> Result<Converted, Failure> {
    std::fs::metadata(path)
        .map_err(|error| Failure::io(&format!("cannot read {}", path.display()), &error))?;
    let mut found = Converted::default();
    let listed = files(path, &mut found.skipped)?;
    let is_named =
        |file: &File| hints.applications.contains(&file.stem) || file.path == path && to.is_some();
    let (others, files): (Vec<&File>, Vec<&File>) = listed.iter().partition(|file| {
        file.format == TEXT || !is_named(file) && texts::is_resource(file, &listed)
    });
    let stems: Vec<String> = files.iter().map(|file| file.stem.clone()).collect();
    hints.learn(&stems);
    let (to, document) = match to {
        Some((application, document)) => (Some(application), document),
        None => (None, DOCUMENT.to_owned()),
    };

    let (mut all, mut imported) = (vec![], BTreeMap::new());
    for file in &files {
        let owner = match &to {
            Some(application) => ApplicationProfile {
                application: application.clone(),
                profile: hints.read(&file.stem, &stems).profile,
            },
            None => application_and_profile(file, &hints, &stems),
        };
        if let Err(reason) = check(&owner) {
            found.skipped.push(Remark::new(&file.name, reason));
            continue;
        }
        let (source, known) = (file.read()?, found.sources.len());
        read(file, &source, &owner, &document, &mut all, &mut found)?;
        let layers = found.sources.iter().skip(known).map(|(_, key)| key.clone()).collect();
        imported.insert(file.name.clone(), Imported { file: source, layers });
    }

    add_layers(&all, &document, &mut found);
    let applications: BTreeSet<&str> =
        all.iter().map(|document| document.owner.application.as_str()).collect();
    add_texts(&others, &hints, &applications, to.as_deref(), &mut imported, &mut found);
    found.different.extend(read_back::differences(&imported, &found));

    if found.documents.is_empty() && found.skipped.is_empty() {
        return Err(Failure::not_found(format!(
            "{} has no .yml, .yaml or .properties file with values",
            path.display()
        )));
    }
    Ok(found)
}

fn add_layers(all: &[Document], document: &str, found: &mut Converted) {
    let layers = priorities::layers(all);
    found.different.extend(priorities::of_two_profiles(all, &layers));

    let mut files = BTreeMap::new();
    for (ApplicationProfile { application, profile }, content) in layers {
        let profile = profile.as_deref();
        // Its own documents give a layer its order. Values that it takes from others follow.
        let own = all.iter().filter(|document| {
            document.belongs_to(&application, profile)
                && profile.is_none_or(|name| document.is_for(name))
        });
        let key = (application.clone(), document.to_owned(), place(profile));
        let main = own.clone().max_by_key(|it| (it.is_whole_file, it.entries.len()));
        files.extend(main.map(|main| (key.clone(), &main.source)));

        let names =
            own.chain(all).flat_map(|document| &document.entries).map(|entry| entry.name.as_str());
        let content = flat::in_order_of(&flat::document(&content), names);
        found.documents.insert(key, content);
    }
    originals::keep(&files, found);
}

/// Converts the files that are no properties. With `to`, they belong to this application.
fn add_texts(
    files: &[&File],
    hints: &Hints,
    applications: &BTreeSet<&str>,
    to: Option<&str>,
    imported: &mut BTreeMap<String, Imported>,
    found: &mut Converted,
) {
    for file in files {
        match texts::convert(file, hints, applications) {
            Ok(((application, document, place), text, source)) => {
                let layer_key = (to.map_or(application, str::to_owned), document, place);
                if found.documents.contains_key(&layer_key) {
                    found.skipped.push(Remark::new(&file.name, "another file has the same name"));
                    continue;
                }
                found.sources.push((file.name.clone(), layer_key.clone()));
                imported.insert(
                    file.name.clone(),
                    Imported { file: source, layers: vec![layer_key.clone()] },
                );
                found.documents.insert(layer_key, text);
            }
            Err(reason) => found.skipped.push(Remark::new(&file.name, reason)),
        }
    }
}

/// Lists the files below a directory in the order in which Spring reads them.
fn files(path: &Path, skipped: &mut Vec<Remark>) -> Result<Vec<File>, Failure> {
    let mut found = vec![];
    let mut open = vec![(path.to_owned(), String::new())];
    while let Some((path, folder)) = open.pop() {
        let io = |error| Failure::io(&format!("cannot read {}", path.display()), &error);
        if !path.is_dir() {
            found.push(file(&path, &folder));
            continue;
        }
        for entry in std::fs::read_dir(&path).map_err(io)? {
            let path = entry.map_err(io)?.path();
            let name = path.file_name().unwrap_or_default();
            let name = name.to_string_lossy().into_owned();
            if name.starts_with('.') {
                if !name.starts_with(".git") {
                    skipped.push(Remark::new(format!("{folder}{name}"), "it is hidden"));
                }
                continue;
            }
            if !path.is_dir() {
                open.push((path, folder.clone()));
                continue;
            }
            let below = format!("{folder}{name}/");
            if below.matches('/').count() > DEPTH_MAX {
                skipped.push(Remark::new(below, "the directory is nested too deeply"));
                continue;
            }
            open.push((path, below));
        }
    }
    // .properties files follow YAML files of the same name, as in Spring.
    found.sort_by_key(|file| {
        let is_last = file.format == "properties";
        (file.folder.clone(), file.stem.clone(), is_last, file.name.clone())
    });
    skipped.sort_by(|a, b| a.source.cmp(&b.source));
    Ok(found)
}

fn file(path: &Path, folder: &str) -> File {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let relative_name = format!("{folder}{name}");
    let (stem, extension) = name.rsplit_once('.').unwrap_or((&*name, ""));
    let format = match extension.to_ascii_lowercase().as_str() {
        "yml" | "yaml" => "yaml",
        "properties" => "properties",
        _ => TEXT,
    };
    File {
        path: path.to_owned(),
        stem: stem.to_owned(),
        folder: folder.to_owned(),
        name: relative_name,
        format,
    }
}

/// The application and profile of a file, from its name and its directory: Spring's `search-paths` can contain
/// `{application}` and `{profile}`.
fn application_and_profile(file: &File, hints: &Hints, stems: &[String]) -> ApplicationProfile {
    let owner = hints.read(&file.stem, stems);
    let folder = file.folder.trim_end_matches('/');
    let folder = folder.rsplit('/').next().unwrap_or_default();
    if folder.is_empty() || folder == "config" {
        return owner;
    }
    if hints.profiles.contains(folder) && owner.profile.is_none() {
        return ApplicationProfile { profile: Some(folder.to_owned()), ..owner };
    }
    if owner.application.is_empty() {
        return ApplicationProfile { application: folder.to_owned(), ..owner };
    }
    owner
}

fn check(
    owner: &ApplicationProfile,
) -> Result<(), meridian_domain::config::rejection::ConfigRejection> {
    if !owner.application.is_empty() {
        name::Application::new(&owner.application)?;
    }
    if let Some(profile) = &owner.profile {
        name::Environment::new(profile)?;
    }
    Ok(())
}

fn place(profile: Option<&str>) -> String {
    profile.map_or_else(|| "defaults".into(), |name| format!("environment/{name}"))
}

/// Reads the documents of a file into `all`, and their targets into `found`.
fn read(
    file: &File,
    whole: &Source,
    owner: &ApplicationProfile,
    document: &str,
    all: &mut Vec<Document>,
    found: &mut Converted,
) -> Result<(), Failure> {
    let body = whole.bytes();
    let parts = match profiles::read(body, file.format) {
        Ok(parts) => parts,
        Err(failure) => {
            found.skipped.push(Remark::new(&file.name, failure.message()));
            return Ok(());
        }
    };
    if parts.is_empty() {
        found.skipped.push(Remark::new(&file.name, "it has no values"));
    }

    let has_several = parts.len() > 1;
    for (number, part) in parts.into_iter().enumerate() {
        let name = if has_several {
            format!("{}, document {}", file.name, number + 1)
        } else {
            file.name.clone()
        };
        let properties = || part.entries.iter().map(|entry| entry.name.clone()).collect();
        let profiles =
            match part.profiles.clone().and_then(|profiles| for_environments(owner, profiles)) {
                Ok(profiles) => profiles,
                Err(reason) => {
                    found
                        .skipped
                        .push(Remark { properties: properties(), ..Remark::new(name, reason) });
                    continue;
                }
            };
        // Spring reads ISO-8859-1 as Meridian does.
        if file.format != "properties" || std::str::from_utf8(body).is_ok() {
            found.different.extend(differences::of_document(&file.name, file.format, &part));
        }
        if owner.profile.as_deref() == Some(DEFAULT)
            && part.profiles.as_ref().is_ok_and(Vec::is_empty)
        {
            let reason = "Spring's clients keep these values with every profile, because they request `default` first; here, only \
                services without a profile get them";
            found.different.push(Remark { properties: properties(), ..Remark::new(&name, reason) });
        }
        let entries = without_encrypted(&name, part.entries, &mut found.skipped);
        let places = if profiles.is_empty() {
            vec![place(owner.profile.as_deref())]
        } else {
            profiles.iter().map(|name| place(Some(name))).collect()
        };
        for place in places {
            let layer_key = (owner.application.clone(), document.to_owned(), place);
            found.sources.push((name.clone(), layer_key));
        }

        let text = part.text.trim_start_matches(['\r', '\n']);
        let source = if has_several { file.source(text.into())? } else { whole.clone() };
        let (owner, is_whole_file) = (owner.clone(), !has_several);
        all.push(Document { name, owner, profiles, entries, source, is_whole_file });
    }
    Ok(())
}

fn without_encrypted(source: &str, entries: Vec<Entry>, skipped: &mut Vec<Remark>) -> Vec<Entry> {
    let (encrypted, entries): (Vec<Entry>, Vec<Entry>) = entries.into_iter().partition(
        |entry| matches!(&entry.value, Value::Text(text) if text.starts_with(ENCRYPTED)),
    );
    let reason =
        "it is encrypted with the key of Spring's server; decrypt the value and set it in Meridian";
    skipped.extend(encrypted.into_iter().map(|Entry { name, .. }| {
        let remark = Remark::new(format!("{source}: {name}"), reason);
        Remark { properties: vec![name], ..remark }
    }));
    entries
}

/// Combines the profile of a file with the profiles of a document in it.
fn for_environments(
    owner: &ApplicationProfile,
    profiles: Vec<String>,
) -> Result<Vec<String>, String> {
    for name in &profiles {
        name::Environment::new(name).map_err(|error| error.to_string())?;
    }
    match &owner.profile {
        Some(own) if profiles.contains(own) => Ok(vec![]),
        Some(own) if !profiles.is_empty() => Err(format!(
            "it applies if {own} and {} are active together, which has no equivalent environment",
            profiles.join(" or ")
        )),
        _ => Ok(profiles),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_domain::config::format::json;

    use super::*;

    fn converted(files: &[(&str, &str)], to: Option<(&str, &str)>) -> (Vec<String>, Vec<String>) {
        let folder = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let path = folder.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        let to = to.map(|(application, document)| (application.into(), document.into()));
        let found = convert(folder.path(), Hints::default(), to).unwrap();
        let documents = found.documents.iter();
        let documents = documents.map(|((application, document, place), content)| {
            format!("{application}/{document}@{place} {}", json::write(content))
        });
        let left = found.skipped.iter().chain(&found.different);
        // The tests with a member compare these remarks with its answers.
        let left = left.filter(|left| !left.reason.starts_with("fetched as a file"));
        let left = left.map(|left| format!("{}: {}", left.source, left.reason));
        (documents.collect(), left.collect())
    }

    #[test]
    fn a_repository_becomes_documents_and_the_rest_is_listed() {
        let files = [
            ("application.yml", "server.port: 8080\nlist: [a, b]\n"),
            ("application-prod.yml", "server: {port: 80}\n"),
            (
                "checkout.yml",
                "max: 1\n---\nspring.profiles: prod\nmax: 2\n---\nspring.config.activate.on-profile: a & b\nx: 1\n",
            ),
            ("checkout-prod.properties", "list[0]=z\ndb.password={cipher}00ff\n"),
            ("billing/application.yml", "of: billing\n"),
            ("logback.xml", "<x/>"),
            ("billing/logback-prod.xml", "<y/>"),
            ("README.md", "text"),
            ("broken.yml", "a: [\n"),
            (".git/config.yml", "a: 1"),
        ];
        let (documents, left) = converted(&files, None);
        assert_eq!(
            documents,
            [
                r#"/application@defaults {"list":["a","b"],"server":{"port":8080}}"#,
                r#"/application@environment/prod {"server":{"port":80}}"#,
                r#"/logback.xml@defaults "<x/>""#,
                r#"billing/application@defaults {"of":"billing"}"#,
                r#"billing/logback.xml@environment/prod "<y/>""#,
                r#"checkout/application@defaults {"max":1}"#,
                r#"checkout/application@environment/prod {"list":["z"],"max":2}"#,
            ]
        );
        let names: Vec<&str> = left.iter().filter_map(|left| left.split(": ").next()).collect();
        assert_eq!(
            names,
            ["broken.yml", "checkout.yml, document 3", "checkout-prod.properties", "README.md"]
        );
        assert!(left[2].contains("db.password") && !left[2].contains("00ff"));
    }

    #[test]
    fn each_application_has_the_values_that_spring_gives_it() {
        // The expected values are from a service with Spring's server: k2 of application-prod.yml wins over the
        // on-profile document of checkout.yml.
        let files = [
            (
                "application.yml",
                "k1: a\nk2: a\nk3: a\n---\nspring.config.activate.on-profile: prod\nk1: b\nk2: b\nk3: b\n",
            ),
            ("checkout.yml", "k1: c\n---\nspring.config.activate.on-profile: prod\nk2: d\n"),
            ("application-prod.yml", "k2: e\n"),
            ("checkout-prod.yml", "k3: f\n"),
        ];
        let (documents, _) = converted(&files, None);
        assert_eq!(
            documents,
            [
                r#"/application@defaults {"k1":"a","k2":"a","k3":"a"}"#,
                r#"/application@environment/prod {"k1":"b","k2":"e","k3":"b"}"#,
                r#"checkout/application@defaults {"k1":"c"}"#,
                r#"checkout/application@environment/prod {"k2":"e","k3":"f"}"#,
            ]
        );
    }

    #[test]
    fn differences_are_named_with_their_places() {
        let on = "spring.config.activate.on-profile";
        let shop = format!(
            "a: 1\n---\n{on}: eu\nk: eu\n---\n{on}: prod\nk: prod\nmap:\n  404: x\n  off: y\n"
        );
        let files = [
            ("shop.yml", &*shop),
            ("shop.properties", "# ä\ncity=Köln\n"),
            ("shop-default.yml", "b: 1\n"),
        ];
        let (_, left) = converted(&files, None);
        let places: Vec<&str> = left.iter().filter_map(|left| left.split(": ").next()).collect();
        assert_eq!(
            places,
            [
                "shop.yml, line 10",
                "shop.properties, line 2",
                "shop-default.yml",
                "shop.yml, document 3"
            ]
        );
        assert!(left[3].contains("prod,eu together, Spring takes k from here"), "{left:?}");
    }

    #[test]
    fn a_missing_folder_is_an_error() {
        let missing = tempfile::tempdir().unwrap().path().join("config-repo");
        let failure = convert(&missing, Hints::default(), None).err().unwrap();
        let text = failure.to_text(false);
        assert!(text.contains("cannot read") && text.contains("config-repo"));
    }

    #[test]
    fn a_file_for_a_profile_can_change_one_element_of_a_list() {
        let files = [
            ("shop.properties", "servers[0].port=1\nservers[1].port=2\na.b=x\na\\.b.c=y\n"),
            ("shop-prod.properties", "servers[1].port=90\npin=0644\n"),
            ("shop-eu.yml", "servers[1].port: 91\n"),
        ];
        let (documents, left) = converted(&files, None);
        assert_eq!(
            documents,
            [
                r#"shop/application@defaults {"a":{"b":"x"},"a.b":{"c":"y"},"servers":[{"port":1},{"port":2}]}"#,
                r#"shop/application@environment/eu {"servers[1].port":91}"#,
                r#"shop/application@environment/prod {"pin":"0644","servers[1].port":90}"#,
            ]
        );
        assert!(left.is_empty(), "{left:?}");
    }

    #[test]
    fn one_file_is_imported_to_the_given_document() {
        let text = "a: 1\n---\nspring.config.activate.on-profile: prod, eu\na: 2\n";
        let (documents, left) = converted(&[("any-name.yml", text)], Some(("shop", "web")));
        assert_eq!(
            documents,
            [
                r#"shop/web@defaults {"a":1}"#,
                r#"shop/web@environment/eu {"a":2}"#,
                r#"shop/web@environment/prod {"a":2}"#,
            ]
        );
        assert!(left.is_empty());
    }
}
