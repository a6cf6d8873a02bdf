//! The keywords that contain subschemas, and the values to which those apply.
//!
//! ```text
//!   in place      allOf anyOf oneOf not if then else dependentSchemas     the same value
//!   below         properties patternProperties additionalProperties       a field or item of the value
//!                 unevaluatedProperties items prefixItems contains unevaluatedItems
//!   aside         $defs definitions propertyNames contentSchema           something else: definitions, names, content
//! ```
//!
//! The values of all other keywords (`enum`, `const`, `default`, `examples`, unknown ones) are data, even if they look
//! like schemas. References are not followed here.

use serde_json::Value;

/// Conditions across fields.
pub const RULES: &str = "x-meridian-rules";
/// How layers are merged at a path.
pub const MERGE: &str = "x-meridian-merge";
/// At the root of a schema: `assert` enables checks of the standard formats.
pub const FORMATS: &str = "x-meridian-formats";
/// The value is never displayed.
pub const SENSITIVE: &str = "x-meridian-sensitive";
/// The unit of a number, or that a string is a duration or quantity.
pub const UNIT: &str = "x-meridian-unit";
/// The reason for the bounds.
pub const BOUNDS: &str = "x-meridian-bounds";
/// The minimum of a duration or quantity.
pub const MINIMUM: &str = "x-meridian-minimum";
/// The maximum of a duration or quantity.
pub const MAXIMUM: &str = "x-meridian-maximum";
/// In the catalogue: Meridian reads the document, but not this field. `{"unless": FIELD}` makes an exception beside that field.
pub const IGNORED: &str = "x-meridian-ignored";

/// The value to which a subschema applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppliesTo {
    /// The same value.
    SameValue,
    /// A field or item of the value.
    Child,
    /// Something else: a definition, a name, decoded content.
    Other,
}

/// The form in which a keyword contains schemas.
#[derive(Clone, Copy)]
enum SubschemaForm {
    One,
    List,
    Map,
}

const SUBSCHEMA_KEYWORDS: &[(&str, SubschemaForm, AppliesTo)] = &[
    ("allOf", SubschemaForm::List, AppliesTo::SameValue),
    ("anyOf", SubschemaForm::List, AppliesTo::SameValue),
    ("oneOf", SubschemaForm::List, AppliesTo::SameValue),
    ("not", SubschemaForm::One, AppliesTo::SameValue),
    ("if", SubschemaForm::One, AppliesTo::SameValue),
    ("then", SubschemaForm::One, AppliesTo::SameValue),
    ("else", SubschemaForm::One, AppliesTo::SameValue),
    ("dependentSchemas", SubschemaForm::Map, AppliesTo::SameValue),
    ("properties", SubschemaForm::Map, AppliesTo::Child),
    ("patternProperties", SubschemaForm::Map, AppliesTo::Child),
    ("additionalProperties", SubschemaForm::One, AppliesTo::Child),
    ("unevaluatedProperties", SubschemaForm::One, AppliesTo::Child),
    ("items", SubschemaForm::One, AppliesTo::Child),
    ("prefixItems", SubschemaForm::List, AppliesTo::Child),
    ("contains", SubschemaForm::One, AppliesTo::Child),
    ("unevaluatedItems", SubschemaForm::One, AppliesTo::Child),
    ("$defs", SubschemaForm::Map, AppliesTo::Other),
    ("definitions", SubschemaForm::Map, AppliesTo::Other),
    ("propertyNames", SubschemaForm::One, AppliesTo::Other),
    ("contentSchema", SubschemaForm::One, AppliesTo::Other),
];

/// A subschema.
#[derive(Clone, Debug)]
pub struct Subschema<'s> {
    /// The keyword that contains it.
    pub keyword: &'static str,
    /// The name or index below the keyword, if the keyword contains several schemas.
    pub key: Option<String>,
    /// The value to which it applies.
    pub applies_to: AppliesTo,
    pub schema: &'s Value,
}

impl Subschema<'_> {
    /// The JSON pointer relative to the parent schema: `/properties/a~1b`.
    pub fn pointer(&self) -> String {
        match &self.key {
            Some(key) => format!("/{}/{}", self.keyword, escape_token(key)),
            None => format!("/{}", self.keyword),
        }
    }
}

/// The keywords of all drafts that contain no schemas, or did in an older one.
const OTHER_KEYWORDS: &str = "type enum const multipleOf maximum exclusiveMaximum minimum exclusiveMinimum maxLength minLength \
    pattern maxItems minItems uniqueItems maxContains minContains maxProperties minProperties required dependentRequired format \
    contentEncoding contentMediaType title description default deprecated readOnly writeOnly examples id additionalItems";

/// The pointers of keywords that have no effect, such as misspelt ones. Objects are left out, because people group definitions in
/// them, and so are names that begin with `$` or `x-`.
pub fn unknown(schema: &Value) -> Vec<String> {
    let is_unknown = |name: &str| {
        !name.starts_with('$')
            && !name.starts_with("x-")
            && !OTHER_KEYWORDS.split_whitespace().any(|known| known == name)
            && !SUBSCHEMA_KEYWORDS.iter().any(|(known, ..)| *known == name)
    };
    let (mut found, mut open) = (vec![], vec![(String::new(), schema)]);
    while let Some((path, schema)) = open.pop() {
        for (name, value) in schema.as_object().into_iter().flatten() {
            if is_unknown(name) && !value.is_object() {
                found.push(format!("{path}/{}", escape_token(name)));
            }
        }
        let below = subschemas(schema).into_iter();
        open.extend(below.map(|below| (format!("{path}{}", below.pointer()), below.schema)));
    }
    found.sort_unstable();
    found
}

/// Escapes a name for use in a JSON pointer.
pub fn escape_token(name: &str) -> String {
    name.replace('~', "~0").replace('/', "~1")
}

/// Returns the direct subschemas of `schema`, in the order of the table above.
pub fn subschemas(schema: &Value) -> Vec<Subschema<'_>> {
    let Value::Object(fields) = schema else {
        return vec![];
    };
    let mut found = vec![];
    for (keyword, holds, reach) in SUBSCHEMA_KEYWORDS {
        let (keyword, reach) = (*keyword, *reach);
        match (holds, fields.get(keyword)) {
            (SubschemaForm::One, Some(schema)) => {
                found.push(Subschema { keyword, key: None, applies_to: reach, schema });
            }
            (SubschemaForm::List, Some(Value::Array(schemas))) => {
                found.extend(schemas.iter().enumerate().map(|(at, schema)| Subschema {
                    keyword,
                    key: Some(at.to_string()),
                    applies_to: reach,
                    schema,
                }));
            }
            (SubschemaForm::Map, Some(Value::Object(schemas))) => {
                found.extend(schemas.iter().map(|(name, schema)| Subschema {
                    keyword,
                    key: Some(name.clone()),
                    applies_to: reach,
                    schema,
                }));
            }
            _ => {}
        }
    }
    found
}

/// Returns the direct subschemas that apply to the same value, in the order of [`subschemas`]. It does not look at the fields of
/// an object, which can be many.
pub fn same_value_subschemas(schema: &Value) -> impl Iterator<Item = (&'static str, &Value)> {
    let applied = SUBSCHEMA_KEYWORDS.iter().filter(|(_, _, to)| *to == AppliesTo::SameValue);
    applied.flat_map(move |(keyword, form, _)| {
        let keyword = *keyword;
        let (one, list, map) = match (form, schema.get(keyword)) {
            (SubschemaForm::One, Some(schema)) => (Some(schema), None, None),
            (SubschemaForm::List, Some(Value::Array(schemas))) => (None, Some(schemas), None),
            (SubschemaForm::Map, Some(Value::Object(schemas))) => (None, None, Some(schemas)),
            _ => (None, None, None),
        };
        let list = list.into_iter().flatten();
        let map = map.into_iter().flat_map(|schemas| schemas.values());
        one.into_iter().chain(list).chain(map).map(move |schema| (keyword, schema))
    })
}

/// Returns the references of a schema: `$ref` and `$dynamicRef`.
pub fn references(schema: &Value) -> impl Iterator<Item = (&'static str, &str)> {
    ["$ref", "$dynamicRef"]
        .into_iter()
        .filter_map(move |keyword| Some((keyword, schema.get(keyword)?.as_str()?)))
}
