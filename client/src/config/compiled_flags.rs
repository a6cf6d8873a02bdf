//! The compiled form of definitions of flags: JSON logic for flagd, which members send to a program that may evaluate flags but not read
//! them. The other SDKs always use it.
//!
//! It lacks the flags that only the complete definitions decide exactly, such as those with stored keys. They are withheld.

use meridian_flags::definition::FlagDefinition;
use meridian_flags::{Definitions, flagd};
use serde::Deserialize;
use serde_json::{Map, Value};

const WHY_WITHHELD: &str =
    "the flag has rules that a program only gets with the permissions `read` and `watch`";

#[derive(Deserialize)]
struct Compiled {
    /// `None` if the definitions are invalid.
    flagd: Option<Value>,
    /// More flags, which earlier clients cannot evaluate.
    #[serde(default)]
    extended: Map<String, Value>,
    /// The place of their first problem.
    #[serde(default)]
    invalid: String,
    #[serde(default)]
    remote: Vec<String>,
    /// The flags that are killed or disabled. With a variant `off`, they look like constants in `flagd`.
    #[serde(default)]
    disabled: Vec<String>,
}

/// Whether a document has this form. Members sort its fields, and definitions have neither of the two that can be the first.
pub(crate) fn is_compiled(body: &[u8]) -> bool {
    body.starts_with(br#"{"disabled":"#) || body.starts_with(br#"{"flagd":"#)
}

/// Converts the compiled form to definitions with the same results.
pub(crate) fn definitions(body: &[u8]) -> Result<Definitions, String> {
    // The errors of the parsers can contain values.
    let damaged = "the compiled definitions cannot be read";
    let compiled: Compiled = serde_json::from_slice(body).map_err(|_| damaged)?;
    let Some(mut logic) = compiled.flagd else {
        return Err(format!("{}: the definitions are invalid", compiled.invalid));
    };
    if let Some(flags) = logic.get_mut("flags").and_then(Value::as_object_mut) {
        flags.extend(compiled.extended);
    }

    let read = flagd::read_for_sdk(&logic.to_string());
    let mut definitions = read.map_err(|_| damaged)?.definitions;
    for name in &compiled.disabled {
        if let Some(flag) = definitions.flags.get_mut(name).filter(|flag| flag.is_on()) {
            (flag.enabled, flag.off) = (Some(false), flag.default.clone());
        }
    }
    // A flag can also exceed a limit in this form.
    let names = logic.get("flags").and_then(Value::as_object).into_iter().flat_map(|it| it.keys());
    for name in names.chain(&compiled.remote) {
        if !definitions.flags.contains_key(name) {
            let variants = [("withheld".to_owned(), Value::Bool(false))].into();
            let flag = FlagDefinition { variants, ..FlagDefinition::default() };
            definitions.flags.insert(name.clone(), flag);
            definitions.withheld.insert(name.clone(), WHY_WITHHELD.into());
        }
    }
    Ok(definitions)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_flags::{Context, FlagSet, Reason};
    use serde_json::json;

    use super::*;

    #[test]
    fn compiled_flags_have_the_variants_of_their_definitions() {
        let flag = |more: Value| {
            let mut flag =
                json!({"variants": {"on": true, "off": false}, "default": "off", "off": "off"});
            flag.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
            flag
        };
        let part = json!([{"name": "a", "percent": 40, "serve": "on"}]);
        let text = json!({"flags": {
            "part": flag(json!({"rules": part})),
            "killed": flag(json!({"rules": part, "killed": true})),
            "older": flag(json!({"rules": part, "hashing": "fractional-v1"})),
        }});
        let text = text.to_string();
        let body = flagd::for_sdk(&text);
        assert!(is_compiled(body.as_bytes()) && !is_compiled(text.as_bytes()));
        let complete = FlagSet::compile(&Definitions::parse(&text).unwrap()).unwrap();
        let compiled = FlagSet::compile_for_sdk(&definitions(body.as_bytes()).unwrap()).unwrap();
        for user in (0..200).map(|number| Context::new(&format!("user-{number}"))) {
            let variant =
                |flags: &FlagSet| flags.evaluate("part", &user, 0).unwrap().value().cloned();
            assert_eq!(variant(&compiled), variant(&complete));
        }
        let killed = compiled.evaluate("killed", &Context::new("ann"), 0).unwrap();
        assert_eq!((killed.value(), killed.reason), (Some(&json!(false)), Reason::Disabled));
        assert!(compiled.evaluate("older", &Context::new("ann"), 0).is_err());
        assert_eq!(compiled.withheld("older"), Some(WHY_WITHHELD));
    }

    #[test]
    fn invalid_definitions_are_rejected_with_their_place() {
        let body =
            flagd::for_sdk(r#"{"flags": {"a": {"variants": {"on": true}, "default": "of"}}}"#);
        assert!(is_compiled(body.as_bytes()));
        assert!(definitions(body.as_bytes()).unwrap_err().starts_with("/flags/a/default"));
    }
}
