//! Reads etcd's configuration file: YAML with the names of flags as keys.
//!
//! ```text
//!   name: infra0                                name
//!   log-outputs: [stderr]                       log-outputs      lists are joined with commas
//!   client-transport-security: {cert-file: ..}  cert-file
//!   peer-transport-security: {cert-file: ..}    peer-cert-file
//! ```
//!
//! As in etcd, unknown keys are ignored, and flags and variables of etcd have no effect with such a file.

use meridian_format::value::{Object, Value};
use meridian_format::yaml;

use super::{FLAGS, Flag};

/// Flags of type duration. The file has them in nanoseconds.
const DURATIONS: [&str; 2] =
    ["watch-progress-notify-interval", "experimental-watch-progress-notify-interval"];

/// The content of a configuration file.
#[derive(Debug, Default)]
pub struct File {
    /// Flags with their values.
    pub given: Vec<(&'static Flag, String)>,
    /// Keys that do not match a flag of etcd.
    pub unknown: Vec<String>,
}

/// Parses a configuration file of etcd. The error says why it is not valid.
pub fn read(text: &str) -> Result<File, String> {
    let mut file = File::default();
    let keys = match yaml::read(text.as_bytes()) {
        Ok(Value::Object(keys)) => keys,
        Ok(Value::Null) => return Ok(file),
        Ok(_) => return Err("it is not a YAML mapping of flags to values".into()),
        Err(fault) => return Err(format!("line {}: {}", fault.line, fault.why)),
    };
    for (key, value) in keys.iter() {
        match (&**key, value) {
            ("client-transport-security", Value::Object(inner)) => {
                section(inner, client, &mut file);
            }
            ("peer-transport-security", Value::Object(inner)) => section(inner, peer, &mut file),
            ("client-transport-security" | "peer-transport-security", Value::Null) => {}
            (name, value) => file.add(name, name, value),
        }
    }
    Ok(file)
}

fn section(keys: &Object, flag_of: fn(&str) -> String, file: &mut File) {
    for (key, value) in keys.iter() {
        file.add(&flag_of(key), key, value);
    }
}

/// The flag of a key in `client-transport-security`.
fn client(key: &str) -> String {
    match key {
        "allowed-hostname" => "client-cert-allowed-hostname".into(),
        other => other.into(),
    }
}

/// The flag of a key in `peer-transport-security`.
fn peer(key: &str) -> String {
    match key {
        "allowed-cn" => "peer-cert-allowed-cn".into(),
        "allowed-hostname" => "peer-cert-allowed-hostname".into(),
        other => format!("peer-{other}"),
    }
}

impl File {
    fn add(&mut self, flag: &str, key: &str, value: &Value) {
        let Some(flag) = FLAGS.iter().find(|known| known.name == flag) else {
            self.unknown.push(key.to_owned());
            return;
        };
        let Some(mut text) = text_of(value) else {
            return;
        };
        let is_number = text.bytes().all(|byte| byte.is_ascii_digit());
        if DURATIONS.contains(&flag.name) && is_number {
            text.push_str("ns");
        }
        self.given.push((flag, text));
    }
}

/// Converts a value to the text of a flag; `None` if it is empty.
fn text_of(value: &Value) -> Option<String> {
    match value {
        Value::Null | Value::Object(_) => None,
        Value::Bool(is_on) => Some(is_on.to_string()),
        Value::Number(number) => Some(number.literal().to_owned()),
        Value::Text(text) => (!text.is_empty()).then(|| text.to_string()),
        Value::List(items) => {
            let items: Vec<_> = items.iter().filter_map(text_of).collect();
            (!items.is_empty()).then(|| items.join(","))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_of_sections_are_read_as_prefixed_flags() {
        let text = "
name: infra0
data-dir:
log-outputs: [stderr, /var/log/etcd.log]
strict-reconfig-check: false
watch-progress-notify-interval: 5000000000
client-transport-security:
  cert-file: c.pem
  auto-tls: false
peer-transport-security:
  cert-file: p.pem
  allowed-cn: [m1, m2]
colour: red
";
        let file = read(text).unwrap();
        let given = |name: &str| {
            let found = file.given.iter().find(|(flag, _)| flag.name == name);
            found.map(|(_, value)| value.as_str())
        };
        assert_eq!(given("name"), Some("infra0"));
        assert_eq!(given("data-dir"), None);
        assert_eq!(given("log-outputs"), Some("stderr,/var/log/etcd.log"));
        assert_eq!(given("strict-reconfig-check"), Some("false"));
        assert_eq!(given("watch-progress-notify-interval"), Some("5000000000ns"));
        assert_eq!(given("cert-file"), Some("c.pem"));
        assert_eq!(given("auto-tls"), Some("false"));
        assert_eq!(given("peer-cert-file"), Some("p.pem"));
        assert_eq!(given("peer-cert-allowed-cn"), Some("m1,m2"));
        assert_eq!(file.unknown, ["colour"]);
        assert!(read("just text").is_err());
        assert!(read("# nothing").unwrap().given.is_empty());
    }
}
