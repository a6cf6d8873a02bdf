//! Imported definitions as the content of a layer.
//!
//! Layers are merged deeply, so a definition that only omits `rules` gets those of a lower layer. A
//! definition above others therefore says what it lacks, with `null` or an empty list. It never
//! says `enabled: true`, because a stop in the defaults would then spare its environment.

use serde_json::{Map, Value, json};

/// The fields that no other system has. An import neither compares nor replaces them.
const LOCAL_FIELDS: [&str; 3] = ["owner", "expires", "killed"];
/// The fields whose entries are removed one by one, so that commands can add others later.
const MAPS: [&str; 3] = ["metadata", "users", "variants"];

/// A definition as a text that is equal for all ways to write it.
pub fn canonical(definition: &Value) -> String {
    let mut definition = definition.clone();
    remove_nulls(&mut definition);
    if let Value::Object(fields) = &mut definition {
        fields.retain(|name, value| {
            let is_default = name == "enabled" && value.as_bool() == Some(true)
                || value.as_array().is_some_and(Vec::is_empty)
                || value.as_object().is_some_and(Map::is_empty);
            !is_default && !LOCAL_FIELDS.contains(&name.as_str())
        });
    }
    definition.sort_all_objects();
    definition.to_string()
}

fn remove_nulls(value: &mut Value) {
    if let Value::Object(members) = value {
        members.retain(|_, member| !member.is_null());
        members.values_mut().for_each(remove_nulls);
    }
}

/// A definition where it is imported.
#[derive(Clone, Copy, Debug)]
pub struct Present<'p> {
    /// What the layer itself has.
    pub own: Option<&'p Value>,
    /// What the readers of the layer get.
    pub effective: Option<&'p Value>,
    /// Whether the layer is that of the defaults.
    pub is_defaults: bool,
}

/// What a layer must have, so that its readers get exactly the imported definition. `kind` is the
/// member of the document that contains it, such as `flags`.
pub fn content(kind: &str, imported: &Value, present: Present<'_>) -> Value {
    let Value::Object(mut fields) = imported.clone() else { return imported.clone() };
    let own = present.own.and_then(Value::as_object);

    // Even the defaults can be above the flags of all applications.
    let inherits = match own {
        Some(own) => own.values().any(Value::is_null),
        None => present.effective.is_some(),
    };
    if inherits || !present.is_defaults {
        let (options, lists): (&[&str], &[&str]) = match kind {
            "flags" => (&["enabled", "default", "off", "requires"], &["rules"]),
            "segments" => (&["by", "if"], &["include", "exclude"]),
            _ => (&["by"], &[]),
        };
        for name in options {
            fields.entry(*name).or_insert(Value::Null);
        }
        for name in lists {
            fields.entry(*name).or_insert_with(|| json!([]));
        }
        for other in present.effective.and_then(Value::as_object).into_iter().chain(own) {
            for name in MAPS.into_iter().filter(|name| other.contains_key(*name)) {
                fields.entry(name).or_insert_with(|| json!({}));
            }
            hide(&mut fields, other);
        }
        if kind == "flags" && inherits_off_variant(imported, present) {
            fields.remove("off");
        }
    }

    for name in LOCAL_FIELDS {
        fields.remove(name);
        fields.extend(own.and_then(|own| Some((name.to_owned(), own.get(name)?.clone()))));
    }
    fields.into()
}

/// Whether a flag keeps the variant for "off" of a lower layer. Without it, a later kill switch
/// would give services the default in their code, which can be the feature.
fn inherits_off_variant(imported: &Value, present: Present<'_>) -> bool {
    let is_used = imported.get("enabled") == Some(&Value::Bool(false))
        || imported.get("requires").is_some_and(|it| *it != json!([]));
    let is_set =
        [Some(imported), present.own].into_iter().flatten().any(|it| it.get("off").is_some());

    // The same name can have another meaning in the imported flag.
    let inherited = present.effective.and_then(|it| it.get("off")?.as_str());
    let is_equal = |name| {
        let [new, old] =
            [Some(imported), present.effective].map(|it| it?.get("variants")?.get(name));
        new.is_some() && new == old
    };
    !is_used && !is_set && inherited.is_none_or(is_equal)
}

/// Adds a `null` for each member that only `other` has, at any depth.
fn hide(wanted: &mut Map<String, Value>, other: &Map<String, Value>) {
    for (name, other) in other {
        let own = wanted.entry(name.as_str()).or_insert(Value::Null);
        if let (Value::Object(own), Value::Object(other)) = (own, other) {
            hide(own, other);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_definition_above_another_hides_all_of_it_and_is_stable() {
        let imported = json!({"variants": {"a": {"x": 1}}, "default": "a"});
        let lower = json!({
            "variants": {"a": {"x": 1, "y": 2}, "b": {}}, "enabled": false, "owner": "ann",
            "users": {"eve": "b"}, "rules": [{"name": "r", "serve": "b"}],
        });
        let first = Present { own: None, effective: Some(&lower), is_defaults: false };
        let written = content("flags", &imported, first);
        let expected = json!({
            "variants": {"a": {"x": 1, "y": null}, "b": null}, "default": "a", "enabled": null,
            "requires": null, "users": {"eve": null}, "rules": [],
        });
        assert_eq!(written, expected);
        assert_eq!(canonical(&written), canonical(&imported));

        let second = Present { own: Some(&written), effective: Some(&imported), ..first };
        assert_eq!(content("flags", &imported, second), written);
    }

    #[test]
    fn a_flag_inherits_the_variant_for_off_unless_that_changes_its_results() {
        let lower = json!({"variants": {"a": true, "b": false}, "default": "a", "off": "b"});
        let present = Present { own: None, effective: Some(&lower), is_defaults: false };
        for (imported, off) in [
            (json!({"variants": {"a": true, "b": false}}), None),
            (json!({"variants": {"a": true, "b": false}, "off": "a"}), Some(json!("a"))),
            (json!({"variants": {"a": true, "b": false}, "enabled": false}), Some(Value::Null)),
            (json!({"variants": {"a": true}}), Some(Value::Null)),
            (json!({"variants": {"a": false, "b": true}}), Some(Value::Null)),
        ] {
            assert_eq!(content("flags", &imported, present).get("off"), off.as_ref(), "{imported}");
        }
    }

    #[test]
    fn the_defaults_get_the_plain_definition_and_keep_its_owner() {
        let own = json!({"default": "b", "owner": "ann", "users": {"eve": "b"}});
        let present = Present { own: Some(&own), effective: Some(&own), is_defaults: true };
        let written = content("flags", &json!({"default": "a"}), present);
        assert_eq!(written, json!({"default": "a", "owner": "ann"}));
    }
}
