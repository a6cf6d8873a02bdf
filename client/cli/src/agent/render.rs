//! Renders the content of a file: a document in a format, or a template with several documents.
//!
//! A template accesses its documents by name (a single one is `document`). Unknown names are errors, the work and the
//! output are limited, and a template cannot read files. In addition to the filters of Jinja, there are `urlencode`, which also
//! encodes `/`, and `b64decode`.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use meridian_domain::config::format::Format;
use meridian_domain::config::format::env_readers::{self, Reader};
use meridian_domain::config::format::variables::Naming;
use meridian_domain::config::value::Value;
use minijinja::value::{Value as TemplateValue, ValueKind};
use minijinja::{AutoEscape, Environment, Error, ErrorKind, UndefinedBehavior, machinery};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::file::FileEntry;
use super::numbers;
use crate::run::DocumentValue;

/// Maximum number of steps of a template.
const FUEL: u64 = 5_000_000;
/// Maximum output of a template, in bytes.
const BYTES_MAX: usize = 16 << 20;

/// The characters that have the same meaning in every part of a URL (RFC 3986, section 2.3).
const UNRESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Renders the content of a file. Blocks.
pub(super) fn file(
    item: &FileEntry,
    documents: Vec<(String, DocumentValue)>,
) -> Result<Vec<u8>, String> {
    if let (None, true, [(_, document)]) = (&item.template, item.is_text(), documents.as_slice())
        && let Some(bytes) = &document.bytes
    {
        return Ok(bytes.clone());
    }

    let documents = documents.into_iter().map(|(name, document)| (name, document.value));
    let documents: Vec<(String, Value)> = documents.collect();
    match (&item.template, documents.as_slice()) {
        (Some(template), _) => {
            let source = crate::terminal::input::read_to_string(template)
                .map_err(|error| format!("cannot read {}: {error}", template.display()))?;
            self::template(&source, &documents)
                .map_err(|reason| format!("{}: {reason}", template.display()))
        }
        (None, [(_, document)]) if item.is_text() => match document {
            Value::Text(text) => Ok(text.as_bytes().to_vec()),
            other => Err(format!(
                "the format text is for documents that are one text, this one is {}",
                other.kind()
            )),
        },
        (None, [(_, document)]) => {
            let format = item.format().ok_or("its format is unknown")?;
            let reader = item.reader()?;
            let bytes = self::document(document, format, item.naming()?, reader)?;
            if (format, reader) == (Format::Env, Reader::Dotenv)
                && let Some(warning) = env_readers::warning(&String::from_utf8_lossy(&bytes))
            {
                item.warn(warning.replace("--reader", "the setting `reader`:"));
            }
            Ok(bytes)
        }
        (None, _) => Err("several documents need a `template`".into()),
    }
}

/// Renders a document in a format.
pub(super) fn document(
    value: &Value,
    format: Format,
    naming: Naming,
    reader: Reader,
) -> Result<Vec<u8>, String> {
    let mut text = match format {
        Format::Env => reader.write(value, naming)?,
        format => format.write_effective(value)?,
    };
    if !text.ends_with('\n') {
        text.push('\n');
    }
    Ok(text.into_bytes())
}

/// Renders a template with documents.
pub(super) fn template(source: &str, documents: &[(String, Value)]) -> Result<Vec<u8>, String> {
    let mut environment = Environment::new();
    environment.set_undefined_behavior(UndefinedBehavior::Strict);
    environment.set_fuel(Some(FUEL));
    environment.add_filter("urlencode", url_encode);
    environment.add_filter("b64decode", base64_decode);
    // Jinja has Python's methods, and templates usually iterate over a map with this one.
    environment.set_unknown_method_callback(|state, value, method, arguments| {
        if method == "items" && value.kind() == ValueKind::Map && arguments.is_empty() {
            return state.apply_filter("items", std::slice::from_ref(value));
        }
        Err(Error::from(ErrorKind::UnknownMethod))
    });

    let config = machinery::TemplateConfig {
        syntax_config: minijinja::syntax::SyntaxConfig::default(),
        default_auto_escape: std::sync::Arc::new(|_| AutoEscape::None),
    };
    let machinery::CompiledTemplate { instructions: mut code, mut blocks, .. } =
        machinery::CompiledTemplate::new("template", source, &config)
            .map_err(|error| describe_error(&error, source))?;

    let mut has_literals = false;
    let values =
        documents.iter().map(|(name, it)| (&**name, to_template_value(it, &mut has_literals)));
    let values: BTreeMap<&str, TemplateValue> = values.collect();
    numbers::add_filters(&mut environment);
    for code in std::iter::once(&mut code).chain(blocks.values_mut()) {
        numbers::convert_operands(code, has_literals);
    }

    let mut text = String::new();
    let output = &mut machinery::make_string_output(&mut text);
    machinery::eval(&environment, &code, values.into(), &blocks, output, AutoEscape::None)
        .map_err(|error| describe_error(&error, source))?;

    // Output costs fuel, so that limits the memory.
    let mut bytes = text.into_bytes();
    if bytes.len() > BYTES_MAX {
        return Err("the output is larger than 16 MiB".into());
    }
    // The engine removes the line break at the end of the template.
    if source.ends_with('\n') {
        bytes.push(b'\n');
    }
    Ok(bytes)
}

/// Encodes a text for any part of a URL. Jinja's own filter keeps `/`, which ends the password in `postgres://user:password@host`.
fn url_encode(value: &TemplateValue) -> Result<String, Error> {
    if value.is_undefined() || value.is_none() {
        return Err(Error::new(ErrorKind::InvalidOperation, "urlencode needs a text"));
    }
    let text = value.to_string();
    Ok(utf8_percent_encode(&text, UNRESERVED).to_string())
}

/// Decodes Base64, with or without line breaks. Errors do not contain the value.
fn base64_decode(value: &TemplateValue) -> Result<String, Error> {
    let failed = |reason| Error::new(ErrorKind::InvalidOperation, reason);
    let text = value.as_str().ok_or_else(|| failed("b64decode needs a text"))?;
    let text: String = text.split_ascii_whitespace().collect();
    let bytes = STANDARD.decode(text).map_err(|_| failed("b64decode: the text is not Base64"))?;
    String::from_utf8(bytes).map_err(|_| {
        failed(
            "b64decode: the bytes are no text; write them with `format = \"text\"` and a document that is only the secret",
        )
    })
}

/// The error with its line and the undefined name, without values of documents.
fn describe_error(error: &minijinja::Error, source: &str) -> String {
    let line = error.line().map(|line| format!("line {line}: ")).unwrap_or_default();
    let undefined = match error.kind() {
        ErrorKind::UndefinedError => error.range().and_then(|range| source.get(range)),
        _ => None,
    };
    let detail =
        error.detail().or(undefined).map(|detail| format!(" ({detail})")).unwrap_or_default();
    format!("{line}{}{detail}", error.kind())
}

fn to_template_value(value: &Value, has_literals: &mut bool) -> TemplateValue {
    match value {
        Value::Null => TemplateValue::from(()),
        Value::Bool(boolean) => TemplateValue::from(*boolean),
        Value::Text(text) => numbers::text_to_template_value(text, has_literals),
        Value::Number(number) => numbers::to_template_value(number, has_literals),
        Value::List(items) => items.iter().map(|it| to_template_value(it, has_literals)).collect(),
        Value::Object(members) => {
            let members = members.in_order();
            TemplateValue::from_pairs(
                members.map(|(name, value)| (&**name, to_template_value(value, has_literals))),
            )
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]
    use meridian_domain::config::format::json;

    use super::*;

    fn made(source: &str) -> Result<String, String> {
        let text = r#"{"port":80,"rate":1.10,"hosts":["a","b"],"tag":"<x>"}"#;
        let document = json::read(text.as_bytes()).unwrap();
        let bytes = template(source, &[("web".into(), document)])?;
        Ok(String::from_utf8(bytes).unwrap())
    }

    #[test]
    fn a_template_sees_documents_by_name_and_numbers_as_they_were_written() {
        let source = "listen {{ web.port + 1 }} {{ web.rate }} {{ web.tag }}\n{% for h in web.hosts %}{{ h }};{% endfor %}\n";
        assert_eq!(made(source).unwrap(), "listen 81 1.10 <x>\na;b;\n");
        let names = made("{% for name, _ in web.items() %}{{ name }} {% endfor %}");
        assert_eq!(names.unwrap(), "port rate hosts tag ");
    }

    #[test]
    fn numbers_calculate_by_value_and_print_as_they_were_written() {
        let text = r#"{"rate":0.10,"price":2.50,"fee":0.00,"small":1e-3,"big":18446744073709551616,
            "versions":[3.10,3.9,3.1,10],"plans":[{"cost":2.50},{"cost":1.5},{"cost":10.00}]}"#;
        let documents = [("n".to_owned(), json::read(text.as_bytes()).unwrap())];
        for (source, expected) in [
            ("{{ n.rate > 0.3 }} {{ 0.3 > n.rate }} {{ n.rate == 0.1 }}", "False True True"),
            ("{{ 0 < n.rate < n.price <= 2.5 }} {{ 1 < n.rate < 3 }}", "True False"),
            (
                "{{ n.price * 2 }} {{ 3 - n.price }} {{ -n.price }} {{ n.small * 1000 }}",
                "5.0 0.5 -2.5 1.0",
            ),
            (
                "{{ 'paid' if n.fee else 'free' }} {{ n.fee or n.rate }} {{ not n.fee }}",
                "free 0.10 True",
            ),
            ("{{ n.big + 1 }} {{ n.big > 9 }} {{ n.small }}", "18446744073709551617 True 1e-3"),
            ("{{ 'v' ~ n.versions[0] }} {{ n.versions | join(' ') }}", "v3.10 3.10 3.9 3.1 10"),
            ("{{ n.versions | sort(reverse=true) | join(' ') }}", "10 3.9 3.10 3.1"),
            ("{{ n.versions | min }} {{ range(n.versions | max) | length }}", "3.10 10"),
            (
                "{{ n.plans | sort(attribute='cost') | map(attribute='cost') | join(' ') }}",
                "1.5 2.50 10.00",
            ),
            ("{{ n.plans | selectattr('cost', '>', 2) | map(attribute='cost') | sum }}", "12.5"),
            ("{{ n.price | int }} {{ n.rate | round(1) }} {{ n.rate | string }}", "2 0.1 0.10"),
            ("{{ '%s %% %.3f' | format(n.price, n.price) }}", "2.50 % 2.500"),
            (
                "{{ n.rate is number }} {{ n.rate is string }} {{ 2.5 in [n.price] }}",
                "True False True",
            ),
            (
                "{{ [n.rate, n.big, '0.10', n.plans[0]] | tojson }}",
                r#"[0.10, 18446744073709551616, "0.10", {"cost": 2.50}]"#,
            ),
            ("{% macro m(x) %}{{ x }}={{ x * 2 }}{% endmacro %}{{ m(n.price) }}", "2.50=5.0"),
            (
                "{% block b %}{% for v in n.versions if v < 3.5 %}{{ v }} {% endfor %}{% endblock %}",
                "3.10 3.1 ",
            ),
        ] {
            let rendered = template(source, &documents).map(|it| String::from_utf8(it).unwrap());
            assert_eq!(rendered.as_deref(), Ok(expected), "{source}");
        }
    }

    #[test]
    fn a_string_that_spells_a_number_calculates_and_is_ordered_as_one() {
        let text = r#"{"VAT":"0.20","FEE":"2.50","MAX":"10.00","POOL":"4","ZIP":"01234","NIL":"0","FREE":"0.00","n":3}"#;
        let documents = [("e".to_owned(), json::read(text.as_bytes()).unwrap())];
        for (source, expected) in [
            ("e.VAT * 100, e.POOL * 2, 2 * e.POOL, e.POOL - 1, -e.FEE", "20.0 8 8 3 -2.5"),
            ("e.POOL + 1, e.FEE + e.MAX, e.POOL + e.POOL, e.ZIP + e.POOL", "5 12.5 44 012344"),
            ("e.FEE > 10, e.FEE < e.MAX, 1 < e.FEE < 3, e.FEE is gt(10)", "False True True False"),
            (
                "e.POOL == 4, e.FEE == '2.5', e.FEE == '2.50', e.ZIP == 1234",
                "True False True False",
            ),
            ("[e.FEE, 10] | max, [e.FEE, 10] | min, ['9', '10'] | min", "10 2.50 9"),
            ("['10', e.POOL] | sort | tojson, ['9', e.POOL] | sum", r#"["4", "10"] 13"#),
            ("['10', e.POOL, 'a'] | sort | first, [e.ZIP, '9'] | max", "10 9"),
            ("e.VAT, e.VAT | tojson, e.VAT is string, 'v' + e.FEE", "0.20 \"0.20\" True v2.50"),
            (
                "e.VAT in [0.19, 0.2], e.VAT in ['0.20'], not e.FREE, e.FEE + e.POOL",
                "True True True 6.5",
            ),
            ("'%.1f' | format(e.FEE), e.VAT | round(1), [e.VAT, e.FEE] | sum", "2.5 0.2 2.7"),
            ("e.VAT is number, e.VAT | split('.') | last, e.VAT | urlencode", "False 20 0.20"),
            ("'3.10' | split('.') | map('int') | list >= [3, 9], e.MAX | int", "True 10"),
            ("e.NIL * 100, '1' * e.n, e.n * '1', 1 + e.POOL * 2", "0 111 111 9"),
            ("4 in e.POOL, 4 is in(e.POOL), e.FEE > '2.5', e.POOL >= 4", "True True True True"),
            ("'0' * e.n, '-' * e.n, 0 - e.POOL, e.FEE + '-1'", "000 --- -4 2.50-1"),
        ] {
            let rendered = template(&format!("{{{{ [{source}] | join(' ') }}}}"), &documents);
            assert_eq!(rendered.map(|it| String::from_utf8(it).unwrap()), Ok(expected.into()));
        }
    }

    #[test]
    fn other_strings_are_not_taken_for_numbers() {
        let render = |document: &str, source: &str| {
            let documents = [("e".to_owned(), json::read(document.as_bytes()).unwrap())];
            template(&format!("{{{{ {source} }}}}"), &documents)
                .map(|it| String::from_utf8(it).unwrap())
        };
        for text in ["30s", "256M", "", "08"] {
            let document = format!(r#"{{"v":"{text}"}}"#);
            for source in
                ["e.v > 600", "4 <= e.v", "1 < e.v < 9", "e.v is lt(10)", "[e.v, 5] | max"]
            {
                let refused = render(&document, source).unwrap_err();
                assert!(refused.contains("not a number"), "{text}: {source}: {refused}");
            }
            let allowed = render(&document, "[e.v < 'a', e.v == 8] | join(' ')");
            assert_eq!(allowed.as_deref(), Ok("True False"), "{text}");
        }

        let hour = r#"{"v":"08"}"#;
        assert!(render(hour, "e.v * 2").unwrap_err().contains("not a number"));
        assert_eq!(render(hour, "e.v | int * 2").as_deref(), Ok("16"));
    }

    #[test]
    fn a_number_that_is_used_as_a_string_gives_the_same_text_as_a_string() {
        let render = |source: &str, quote: &str| {
            let text = r#"{"v":'3.10',"id":'18446744073709551616',"all":['3.10','3.20'],
                "images":{"3.1":"old","3.10":"new"},"hosts":[{"v":'3.10'},{"v":'3.20'}]}"#;
            let document = json::read(text.replace('\'', quote).as_bytes()).unwrap();
            let source = format!("{{{{ {source} }}}}");
            template(&source, &[("n".into(), document)]).map(|it| String::from_utf8(it).unwrap())
        };
        for (source, expected) in [
            ("[n.v == '3.10', n.v == '3.1', n.v in n.images] | join(' ')", "True False True"),
            ("n.images[n.v] ~ n.v[2:] ~ n.v | replace('.', '') ~ n.v | length", "new103104"),
        ] {
            assert_eq!(render(source, "\"").as_deref(), Ok(expected));
        }
        for source in [
            "[n.v == '3.10', '3.10' == n.v, n.v != '3.10', n.v == '3.1', n.v < '3.2']",
            "[n.v in ['3.10', 3.9], n.v in ['3.1'], n.v in '3.1 3.9', '3.10' in n.all, '.' in n.v]",
            "[n.v in n.images, n.v in n.all, n.v is in(['3.10']), n.v is startingwith('3.10')]",
            "n.hosts | selectattr('v', 'eq', '3.10') | length",
            "n.images[n.v]",
            "'python' + n.v + '-' ~ n.id",
            "[n.v[0], n.v[2:], n.id[-4:], n.id | length, n.id == '18446744073709551616']",
            "[n.v | split('.') | join('_'), n.v | first, n.v | last, n.v | reverse, n.v | list]",
            "[n.v | replace('.', ''), n.v | trim, n.v | upper, n.v | urlencode, n.v | float]",
            "[n.v | string | tojson, '%6s' | format(n.v), n.all | map('split', '.') | list]",
        ] {
            assert_eq!(render(source, ""), Ok(render(source, "\"").unwrap()), "{source}");
        }
    }

    #[test]
    fn template_errors_contain_the_line_but_no_values() {
        for (source, part) in [
            ("x\n{{ web.nothing }}", "line 2"),
            ("{{ web.nothing }}", "web.nothing"),
            ("{% for %}", "line 1"),
            (
                "{% for i in range(100000) %}{% for j in range(100000) %}x{% endfor %}{% endfor %}",
                "fuel",
            ),
            ("{{ web.tag + 1 }}\n{{ 1 + web.port }}", "line 1"),
            ("{{ 1 + web.port }}\n{{ web.nothing > 1 }}", "line 2: undefined value"),
            ("{{ web.tag * 6000000 }}", "16 MiB"),
            ("{{ web.hosts[7] }}", "web.hosts[7]"),
            (
                "{% set s = 'x' * 4000000 %}{% for i in range(999) %}{{ 'y' is in(s) }}{% endfor %}",
                "fuel",
            ),
        ] {
            let refused = made(source).unwrap_err();
            assert!(refused.contains(part) && !refused.contains("<x>"), "{source}: {refused}");
        }
    }

    #[test]
    fn secrets_can_be_encoded_and_decoded() {
        let render = |source: &str, text: &str| {
            let bytes = template(source, &[("secret".into(), Value::text(text))])?;
            Ok::<_, String>(String::from_utf8(bytes).unwrap())
        };
        for (text, encoded) in [
            ("p@ss/w#rd?%41 {:}", "p%40ss%2Fw%23rd%3F%2541%20%7B%3A%7D"),
            ("a-b_c.d~9", "a-b_c.d~9"),
            ("ä&=+", "%C3%A4%26%3D%2B"),
            ("", ""),
        ] {
            assert_eq!(render("{{ secret | urlencode }}", text).unwrap(), encoded);
        }
        for (text, decoded) in [("aGVsbG8=", "hello"), ("aGVs\nbG8=\n", "hello"), ("", "")] {
            assert_eq!(render("{{ secret | b64decode }}", text).unwrap(), decoded);
        }
        for wrong in ["s3cret!", "AP8K"] {
            let refused = render("{{ secret | b64decode }}", wrong).unwrap_err();
            assert!(refused.contains("b64decode") && !refused.contains(wrong), "{refused}");
        }
    }

    #[test]
    fn documents_are_written_in_every_format() {
        let value = json::read(br#"{"a":{"b":"x\"$y"},"n":1.0}"#).unwrap();
        let text = |format| {
            String::from_utf8(document(&value, format, Naming::default(), Reader::Dotenv).unwrap())
                .unwrap()
        };
        assert_eq!(text(Format::Env), "A_B='x\"$y'\nN=\"1.0\"\n");
        for format in [Format::Json, Format::Yaml, Format::Toml] {
            let back = format.read(text(format).as_bytes()).unwrap();
            assert_eq!(back, value, "{format:?}");
        }
    }
}
