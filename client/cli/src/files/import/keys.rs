//! Converts keys of Consul or etcd.
//!
//! ```text
//!   config/checkout,prod/db/host    prefix `config/`, application `checkout`, profile `prod`, name `db.host`
//! ```
//!
//! This is the layout of Spring Cloud Consul. A key may have a value and keys below it. If two keys set the same name,
//! for example `db/host` and `db.host`, the first one is converted and the other one is reported.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::path::Path;
use std::rc::Rc;

use base64::Engine as _;
use meridian_domain::config::format::Format;
use meridian_domain::config::format::flat::{self, Properties, flatten_all, flatten_below};
use meridian_domain::config::name;
use meridian_domain::config::value::{Number, Value};
use serde::Deserialize;

use super::file_name::ApplicationProfile;
use super::{Converted, DOCUMENT, Remark};
use crate::config::profiles::parse_for_spring;
use crate::config::{parse_document, read_content};
use crate::failure::Failure;
use crate::files::tree::LayerKey;
use crate::terminal::input;

/// The default prefix of Spring Cloud Consul.
const DEFAULT_PREFIX: &str = "config/";
/// The key whose value is a YAML or properties file, in Spring Cloud Consul.
const FILE: &str = "data";
/// The name that stands for all applications.
const ALL: &str = "application";

/// A key with its value.
pub(crate) type Pair = (Vec<u8>, Vec<u8>);

/// The values of a layer by name, each with the key that sets it.
type Layer = BTreeMap<String, (Value, Rc<str>)>;

/// A key in the output of `consul kv export`, or of Consul's HTTP API, where names begin with a capital.
#[derive(Deserialize)]
struct Exported {
    #[serde(alias = "Key")]
    key: String,
    #[serde(default, alias = "Value")]
    value: Option<String>,
}

/// Reads the output of `consul kv export`.
pub(crate) fn exported(file: &Path) -> Result<Vec<Pair>, Failure> {
    let (body, _) = read_content(file, Some("json"))?;
    let invalid = |reason: String| Failure::general(format!("{}: {reason}", file.display()));
    let all: Vec<Exported> = serde_json::from_str(&input::decode(file, &body)?)
        .map_err(|error| invalid(format!("not the output of `consul kv export`: {error}")))?;
    let each = all.into_iter().map(|exported| {
        let value = base64::engine::general_purpose::STANDARD
            .decode(exported.value.unwrap_or_default())
            .map_err(|_| invalid(format!("the value of {:?} is not base64", exported.key)))?;
        Ok((exported.key.into_bytes(), value))
    });
    each.collect()
}

/// Returns `config/` if all keys begin with it, or else an empty prefix.
pub(super) fn common_prefix(pairs: &[Pair]) -> &'static str {
    let has_prefix = |(key, _): &Pair| key.starts_with(DEFAULT_PREFIX.as_bytes());
    if pairs.iter().all(has_prefix) { DEFAULT_PREFIX } else { "" }
}

/// Converts the keys with a prefix. If `to` is set, all of them go to this layer.
pub(super) fn convert(prefix: &str, pairs: &[Pair], to: Option<&LayerKey>) -> Converted {
    let mut found = Converted::default();
    let mut layers: BTreeMap<LayerKey, Layer> = BTreeMap::new();
    // The names of each layer, in the order of the files that are values of keys.
    let mut orders: BTreeMap<LayerKey, Vec<String>> = BTreeMap::new();
    let has_folder = is_folder(prefix, pairs.iter().map(|(key, _)| &**key));
    for (key, value) in pairs {
        let key_text = String::from_utf8_lossy(key).into_owned();
        let rest = std::str::from_utf8(key).ok().and_then(|key| key.strip_prefix(prefix));
        let (Some(rest), Ok(value)) = (rest, std::str::from_utf8(value)) else {
            if key.starts_with(prefix.as_bytes()) {
                found.skipped.push(Remark::new(key_text, "it is not UTF-8"));
            }
            continue;
        };
        if has_folder && !rest.starts_with('/') && !rest.is_empty() {
            let reason = format!("it is not below {prefix}/");
            found.skipped.push(Remark::new(key_text, reason));
            continue;
        }
        let rest = rest.trim_start_matches('/');
        // Consul stores a key without a value for each folder.
        if value.is_empty() && (rest.is_empty() || rest.ends_with('/')) {
            continue;
        }
        let target = match to {
            Some(layer_key) => Ok((layer_key.clone(), rest)),
            None => layer(rest),
        };
        let (layer_key, name) = match target {
            Ok(target) => target,
            Err(reason) => {
                found.skipped.push(Remark::new(key_text, reason));
                continue;
            }
        };
        match values(name, value) {
            Ok(KeyValues { entries, losses }) => {
                found.different.extend(losses.iter().map(|loss| Remark::new(&key_text, loss)));
                let names = entries.iter().map(|(name, _)| name.clone());
                orders.entry(layer_key.clone()).or_default().extend(names);
                let values: Properties = entries.into_iter().collect();
                let conflicts =
                    add(layers.entry(layer_key.clone()).or_default(), &key_text, &values);
                if conflicts.is_empty() || conflicts.len() < values.len() {
                    found.sources.push((key_text, layer_key));
                }
                found.skipped.extend(conflicts);
            }
            Err(reason) => found.skipped.push(Remark::new(key_text, reason)),
        }
    }
    let layers = layers.into_iter().map(|(layer_key, layer)| {
        let values = layer.into_iter().map(|(name, (value, _))| (name, value));
        let names = orders.get(&layer_key).into_iter().flatten().map(String::as_str);
        let document = flat::in_order_of(&flat::document(&values.collect()), names);
        (layer_key, document)
    });
    found.documents = layers.collect();
    found
}

/// Whether a prefix without a slash at its end is a folder of keys. Then `/config/shop` does not mean `/config/shop-eu/..`.
pub(crate) fn is_folder<'k>(prefix: &str, mut keys: impl Iterator<Item = &'k [u8]>) -> bool {
    let is_below =
        |key: &[u8]| key.strip_prefix(prefix.as_bytes()).is_some_and(|rest| rest.starts_with(b"/"));
    !prefix.is_empty() && !prefix.ends_with('/') && keys.any(is_below)
}

/// Adds the values of a key to its layer. Returns those that another key has already set to something else.
fn add(layer: &mut Layer, key: &str, values: &Properties) -> Vec<Remark> {
    let source: Rc<str> = key.into();
    let mut conflicts = vec![];
    for (name, value) in values {
        match layer.entry(name.clone()) {
            Entry::Vacant(vacant) => {
                vacant.insert((value.clone(), Rc::clone(&source)));
            }
            Entry::Occupied(occupied) => {
                let (other, first) = occupied.get();
                if other != value {
                    let reason = format!("{first} sets {name:?} to another value");
                    conflicts.push(Remark::new(key, reason));
                }
            }
        }
    }
    conflicts
}

/// The layer of a key, and the path of its value there. `key` has no prefix.
fn layer(key: &str) -> Result<(LayerKey, &str), String> {
    let Some((first, name)) = key.split_once('/') else {
        return Err("the key contains no application; use --to to select a document".into());
    };
    let (application, profile) = match first.split_once("::").or_else(|| first.split_once(',')) {
        Some((application, profile)) => (application, Some(profile.to_owned())),
        None => (first, None),
    };
    let owner = ApplicationProfile {
        application: if application == ALL { "" } else { application }.to_owned(),
        profile,
    };
    if !owner.application.is_empty() {
        name::Application::new(&owner.application).map_err(|error| error.to_string())?;
    }
    let place = match &owner.profile {
        Some(profile) => {
            name::Environment::new(profile).map_err(|error| error.to_string())?;
            format!("environment/{profile}")
        }
        None => "defaults".into(),
    };
    Ok(((owner.application, DOCUMENT.into(), place), name))
}

/// The values of a key: a single one, or those of the document in it.
struct KeyValues {
    entries: Vec<(String, Value)>,
    /// The parts of the document that flat names cannot express.
    losses: Vec<&'static str>,
}

fn values(key: &str, text: &str) -> Result<KeyValues, String> {
    let steps: Vec<&str> = key.split('/').filter(|step| !step.is_empty()).collect();
    let (last, parents) = steps.split_last().ok_or("it has no name below the prefix")?;
    let (stem, format) = match last.rsplit_once('.') {
        Some((stem, extension @ ("yml" | "yaml" | "json" | "properties"))) => {
            (stem, Some(extension))
        }
        _ if *last == FILE => ("", Some(format_of_file(text))),
        _ => (*last, None),
    };
    let document = match format {
        Some(format) => {
            let value = parse_for_spring(text, format);
            Some(value.map_err(|failure| failure.message().to_owned())?)
        }
        None => embedded_document(text),
    };
    let names = parents.iter().chain((!stem.is_empty()).then_some(&stem));
    let name = names.copied().collect::<Vec<&str>>().join(".");
    flat::check_depth(&name)?;
    let Some(document) = document else {
        return Ok(KeyValues { entries: vec![(name, scalar(text))], losses: vec![] });
    };
    let entries =
        if name.is_empty() { flatten_all(&document) } else { flatten_below(&name, &document) };
    entries.iter().try_for_each(|entry| flat::check_depth(&entry.name))?;
    let entries = entries.into_iter().map(|entry| (entry.name, entry.value)).collect();

    let mut losses = vec![];
    if !format.and_then(Format::named).unwrap_or(Format::Yaml).comments(text).is_empty() {
        losses.push("its values are imported without its comments");
    }
    if has_empty_value(&document) {
        losses.push("as in Spring, null and [] become empty strings, and {} is omitted");
    }
    Ok(KeyValues { entries, losses })
}

fn has_empty_value(value: &Value) -> bool {
    match value {
        Value::List(list) => list.is_empty() || list.iter().any(has_empty_value),
        Value::Object(object) => {
            object.is_empty() || object.iter().any(|(_, it)| has_empty_value(it))
        }
        other => *other == Value::Null,
    }
}

/// The format of a file without an extension. `name=value` in the first line is not an object of YAML.
fn format_of_file(text: &str) -> &'static str {
    let mut lines = text.trim_start_matches('\u{feff}').lines().map(str::trim);
    let first = lines.find(|line| !line.is_empty() && !line.starts_with(['#', '!']));
    let is_part_of_yaml = |c: char| c.is_whitespace() || [':', '{', '"', '\''].contains(&c);
    match first.and_then(|line| line.split_once('=')) {
        Some((name, _)) if !name.trim_end().contains(is_part_of_yaml) => "properties",
        _ => "yaml",
    }
}

/// Parses a value that contains a document: a JSON object or list, or several lines of YAML with an object. A single
/// line such as `see: the docs` is text, and so are `{name}` and `[a-z]`, which YAML would read as a mapping and a list.
fn embedded_document(text: &str) -> Option<Value> {
    let is_json = text.trim_start().starts_with(['{', '[']);
    if !is_json && !text.contains('\n') {
        return None;
    }
    let format = if is_json { "json" } else { "yaml" };
    match parse_document(text.as_bytes(), format).ok()? {
        Value::Object(members) if !members.is_empty() => {
            let is_name = |name: &str| !name.contains(char::is_whitespace);
            let all = members.iter().all(|(name, _)| is_name(name));
            all.then_some(Value::Object(members))
        }
        Value::List(list) if is_json => Some(Value::List(list)),
        _ => None,
    }
}

/// Parses a single value: true, false, an integer if it is printed again as it is written, or else text.
fn scalar(text: &str) -> Value {
    let is_plain = text.parse::<i64>().is_ok_and(|number| number.to_string() == text);
    match (text, Number::parse(text)) {
        ("true", _) => Value::Bool(true),
        ("false", _) => Value::Bool(false),
        (_, Some(number)) if is_plain => Value::Number(number),
        _ => Value::text(text),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_domain::config::format::json;

    use super::*;

    fn shown(prefix: &str, pairs: &[(&str, &str)], to: Option<&LayerKey>) -> Vec<String> {
        let pairs =
            pairs.iter().map(|(key, value)| (key.as_bytes().to_vec(), value.as_bytes().to_vec()));
        let found = convert(prefix, &pairs.collect::<Vec<_>>(), to);
        let documents = found.documents.iter();
        let documents = documents.map(|((application, document, place), content)| {
            format!("{application}/{document}@{place} {}", json::write(content))
        });
        let left = found.skipped.iter().map(|left| format!("{}: {}", left.source, left.reason));
        documents.chain(left).collect()
    }

    #[test]
    fn keys_of_the_http_api_and_files_of_powershell_are_read() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let expected = vec![(b"a/b".to_vec(), b"1".to_vec())];
        for text in [
            r#"[{"key":"a/b","flags":0,"value":"MQ=="}]"#,
            r#"[{"LockIndex":0,"Key":"a/b","Flags":0,"Value":"MQ=="}]"#,
        ] {
            let text = format!("\u{feff}{text}");
            let bytes: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
            std::fs::write(file.path(), bytes).unwrap();
            assert_eq!(exported(file.path()).unwrap(), expected);
        }
    }

    #[test]
    fn keys_are_laid_out_as_in_spring_cloud_consul() {
        let pairs = [
            ("config/", ""),
            ("config/application/log", "info"),
            ("config/checkout/db", "postgres"),
            ("config/checkout/db/host", "db.internal"),
            ("config/checkout,prod/data", "server:\n  port: 80\n  tls: off\nlist: [a, 'no']\n"),
            ("config/checkout::eu/server.port", "8443"),
            ("config/checkout::us/data", "# ports\nserver.port = 9090\nurl=jdbc:x: y\n"),
            ("config/checkout::us/hosts", "[\"a\",\"b\"]"),
            ("config/checkout/zip", "01067"),
            ("config/checkout/path", "{name}"),
            ("config/checkout/bind", "[::1]"),
            ("config/checkout/note", "see: the docs"),
            ("config/checkout/limits", "{\"max\":1.50}"),
            ("config/checkout/web.properties", "a.b=c"),
            ("config/version", "1"),
            ("other/key", "1"),
        ];
        assert_eq!(
            shown("config/", &pairs, None),
            [
                r#"/application@defaults {"log":"info"}"#,
                concat!(
                    r#"checkout/application@defaults {"bind":"[::1]","db":{"":"postgres","host":"db.internal"},"#,
                    r#""limits":{"max":1.50},"note":"see: the docs","path":"{name}","web":{"a":{"b":"c"}},"zip":"01067"}"#,
                ),
                r#"checkout/application@environment/eu {"server":{"port":8443}}"#,
                r#"checkout/application@environment/prod {"list":["a","no"],"server":{"port":80,"tls":false}}"#,
                concat!(
                    r#"checkout/application@environment/us {"hosts":["a","b"],"server":{"port":9090},"#,
                    r#""url":"jdbc:x: y"}"#,
                ),
                "config/version: the key contains no application; use --to to select a document",
            ]
        );
    }

    #[test]
    fn a_variable_set_by_two_keys_is_reported_with_both() {
        let pairs = [
            ("shop/data", "db: {host: a, port: 1}\nzone: x"),
            ("shop/db", "postgres"),
            ("shop/db.host", "b"),
            ("shop/db/host", "c"),
            ("shop/db/port", "1"),
            ("shop/more.yaml", "a: 1"),
            ("shop/z.yaml", "{}"),
        ];
        assert_eq!(
            shown("", &pairs, None),
            [
                concat!(
                    r#"shop/application@defaults {"db":{"":"postgres","host":"a","port":1},"#,
                    r#""more":{"a":1},"zone":"x"}"#,
                ),
                r#"shop/db.host: shop/data sets "db.host" to another value"#,
                r#"shop/db/host: shop/data sets "db.host" to another value"#,
            ]
        );
    }

    #[test]
    fn all_keys_are_imported_to_the_given_document() {
        let layer_key = ("shop".into(), "web".into(), "environment/prod".into());
        let pairs =
            [("/a/x/y", "1"), ("/a/z", "true"), ("/a/pem", "-----BEGIN\nabc\n"), ("/ab/x", "2")];
        assert_eq!(
            shown("/a", &pairs, Some(&layer_key)),
            [
                r#"shop/web@environment/prod {"pem":"-----BEGIN\nabc\n","x":{"y":1},"z":true}"#,
                "/ab/x: it is not below /a/",
            ]
        );
        assert_eq!(
            shown("web.", &[("web.port", "1")], Some(&layer_key)),
            [r#"shop/web@environment/prod {"port":1}"#]
        );
    }
}
