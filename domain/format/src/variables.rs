//! Conversion of documents to environment variables.
//!
//! ```text
//! {"db": {"maxPool": 5, "hosts": ["a", "b"]}, "log-level": "info"}      with the prefix `app`
//!
//! APP_DB_MAXPOOL=5   APP_DB_HOSTS_0=a   APP_DB_HOSTS_1=b   APP_LOG_LEVEL=info
//! ```
//!
//! Each leaf of the document becomes a variable. `null` and empty lists and objects are omitted.
//!
//! - Name: the prefix and the path to the leaf, joined by `_` or `__` and converted to capitals ([`Naming`]). Characters other
//!   than ASCII letters and digits become `_`, except for dots in a name with `__`: .NET needs them. A name that would begin with a digit gets the prefix `_`.
//! - Value: strings are unchanged, and numbers are written as in the document (`1.10`).
//!
//! Two leaves with the same variable name are an error, because one of them would be lost.

use std::collections::BTreeMap;

use crate::pointer::Pointer;
use crate::value::{OWN_VALUE, Value};

/// The case of letters in variable names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Case {
    #[default]
    Upper,
    /// As in the document, for names such as `http_proxy` or `TF_VAR_region`.
    Unchanged,
    /// As in the document, and so is all punctuation but `=`.
    Exact,
}

/// The text between the levels of a name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Separator {
    #[default]
    Underscore,
    /// As .NET requires.
    TwoUnderscores,
}

impl std::str::FromStr for Separator {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "_" => Ok(Self::Underscore),
            "__" => Ok(Self::TwoUnderscores),
            _ => Err("the separator is _ or __, because shells accept no other in names"),
        }
    }
}

/// How paths become names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Naming {
    pub case: Case,
    pub separator: Separator,
}

impl From<Case> for Naming {
    fn from(case: Case) -> Self {
        Self { case, ..Self::default() }
    }
}

/// Converts a document to variables, by name. Error messages contain paths, but never values, which may be secret.
pub fn from_document(
    document: &Value,
    prefix: Option<&str>,
    naming: impl Into<Naming>,
) -> Result<BTreeMap<String, String>, String> {
    Ok(in_order(document, prefix, naming.into())?.into_iter().collect())
}

/// As [`from_document`], in the order of the document.
pub(super) fn in_order(
    document: &Value,
    prefix: Option<&str>,
    naming: Naming,
) -> Result<Vec<(String, String)>, String> {
    let mut paths: BTreeMap<String, Pointer> = BTreeMap::new();
    let mut found = vec![];
    let mut open = vec![(Pointer::root(), document)];
    while let Some((pointer, value)) = open.pop() {
        let text = match value {
            Value::Null => continue,
            Value::Object(object) => {
                let members = object.in_order().map(|(name, member)| (pointer.child(name), member));
                open.extend(members);
                continue;
            }
            Value::List(list) => {
                let numbered = list.iter().enumerate();
                open.extend(numbered.map(|(n, element)| (pointer.child(&n.to_string()), element)));
                continue;
            }
            Value::Bool(value) => value.to_string(),
            Value::Number(number) => number.literal().to_owned(),
            Value::Text(text) => text.to_string(),
        };
        let name = name(prefix, &pointer, naming);
        if text.contains('\0') {
            return Err(format!(
                "{pointer} contains a NUL, which environment variables cannot contain"
            ));
        }
        if let Some(other) = paths.insert(name.clone(), pointer.clone()) {
            let unchanged = Naming { case: Case::Unchanged, ..naming };
            let [first, second] = [&other, &pointer].map(|at| self::name(prefix, at, unchanged));
            let repair = if first == second {
                "remove one of them, see `meridian config explain`"
            } else {
                "with --keep-case (in the file of an agent, keep_case) they are two variables"
            };
            return Err(format!(
                "{other} and {pointer} would both become the variable {name}; {repair}"
            ));
        }
        found.push((name, text));
    }
    // The last leaf was visited first.
    found.reverse();
    Ok(found)
}

/// The name of the variable for the value at a pointer.
pub fn name(prefix: Option<&str>, pointer: &Pointer, naming: Naming) -> String {
    let steps = match pointer.steps() {
        // An object can have a value of its own in the member `OWN_VALUE`. Its variable has the name of the object.
        [above @ .., last] if **last == *OWN_VALUE => above,
        steps => steps,
    };
    let steps: Vec<&str> = steps.iter().map(|step| &**step).collect();
    let separator = match naming.separator {
        Separator::Underscore => "_",
        Separator::TwoUnderscores => "__",
    };
    let path = (!steps.is_empty()).then(|| steps.join(separator));
    let whole = prefix.into_iter().chain(path.as_deref()).collect::<Vec<_>>().join("_");
    let keeps_dots = naming.separator == Separator::TwoUnderscores && whole.contains("__");
    let letters = whole.chars().map(|letter| match naming.case {
        Case::Exact if !matches!(letter, '=' | '\0') => letter,
        _ if keeps_dots && letter == '.' => letter,
        _ if !letter.is_ascii_alphanumeric() => '_',
        Case::Upper => letter.to_ascii_uppercase(),
        Case::Unchanged | Case::Exact => letter,
    });
    let name: String = letters.collect();
    match name.chars().next() {
        Some(first) if first.is_ascii_digit() && naming.case != Case::Exact => format!("_{name}"),
        None => "_".into(),
        _ => name,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]
    use super::*;
    use crate::json;

    fn of(text: &str, prefix: Option<&str>) -> Result<Vec<String>, String> {
        let value = json::read(text.as_bytes()).unwrap();
        let all = super::from_document(&value, prefix, Case::Upper)?;
        Ok(all.iter().map(|(name, value)| format!("{name}={value}")).collect())
    }

    #[test]
    fn paths_become_variable_names_and_values_are_unchanged() {
        let text = r#"{"db":{"maxPool":5,"hosts":["a","b"]},"log-level":"info","rate":1.10,"on":true,"none":[]}"#;
        assert_eq!(
            of(text, None).unwrap(),
            [
                "DB_HOSTS_0=a",
                "DB_HOSTS_1=b",
                "DB_MAXPOOL=5",
                "LOG_LEVEL=info",
                "ON=true",
                "RATE=1.10"
            ]
        );
        assert_eq!(of(r#"{"1st":"x"}"#, None).unwrap(), ["_1ST=x"]);
        assert_eq!(of(r#"{"1st":"x"}"#, Some("my app")).unwrap(), ["MY_APP_1ST=x"]);
    }

    #[test]
    fn two_paths_with_the_same_variable_name_are_rejected() {
        let why = of(r#"{"a":{"b":1},"a_b":2}"#, None).unwrap_err();
        assert!(why.contains("A_B"), "{why}");
        assert!(of(r#"{"a":"x\u0000y"}"#, None).is_err());
        assert_eq!(of(r#"{"a":{"":1,"b":2}}"#, None).unwrap(), ["A=1", "A_B=2"]);
        let why = of(r#"{"http_proxy":"x","HTTP_PROXY":"x"}"#, None).unwrap_err();
        assert!(why.contains("--keep-case"), "{why}");
        let proxy = json::read(br#"{"http_proxy":"x"}"#).unwrap();
        let kept = super::from_document(&proxy, None, Case::Unchanged).unwrap();
        assert!(kept.contains_key("http_proxy"));
    }
}
