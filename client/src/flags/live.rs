//! Definitions of feature flags that follow their document.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use meridian_flags::evaluate::Explanation;
use meridian_flags::{
    Context, DOCUMENT, Evaluation, EvaluationError, FlagSet, KeySource, Problems, Recompiler,
};
use meridian_runtime::clock::unix_s;
use serde_json::Value;

use super::usage::UsageReporter;
use super::warnings::{self, Mistake};
use crate::config::live::LiveBuilder;
use crate::config::{Configuration, Live, compiled_flags};
use crate::segment::LoadedKeys;

impl Configuration {
    /// Prepares the feature flags of the application, which follow the document `flags`. They are evaluated in this
    /// process, so that an evaluation needs no request. [`Client::flags`](crate::Client::flags) is shorter for programs
    /// without special needs.
    ///
    /// If the instance has a name, it reports how often each variant was returned.
    ///
    /// ```no_run
    /// # async fn example(client: meridian_client::Client) -> meridian_client::Result<()> {
    /// use meridian_client::flags::Context;
    ///
    /// let flags = client.config("checkout").environment("prod").flags().or_default().await?;
    /// let ann = Context::new("ann").with("plan", "pro");
    /// if flags.boolean("new-basket", &ann, false) {
    ///     // the new code
    /// }
    /// # Ok(()) }
    /// ```
    pub fn flags(&self) -> LiveBuilder<FlagSet> {
        let mut document = self.document(DOCUMENT);
        document.address.instance.evaluates_flags = true;
        let (application, instance) = (&document.address.application, &document.address.instance);
        let reporter = (!instance.name.is_empty())
            .then(|| UsageReporter::new(&document.client, application, &instance.environment));
        let keys = LoadedKeys::of(&document.client);
        let compiler = Mutex::new(Recompiler::default());
        document.live_by(move |text| {
            let mut compiler = compiler.lock().unwrap_or_else(PoisonError::into_inner);
            let flags = compile(&mut compiler, text, &|stored| keys.get(stored))?;
            if let Some(reporter) = &reporter {
                reporter.follow(&flags);
            }
            Ok::<_, String>(flags)
        })
    }
}

fn compile(
    compiler: &mut Recompiler,
    document: &[u8],
    keys: KeySource<'_>,
) -> Result<FlagSet, String> {
    if compiled_flags::is_compiled(document) {
        let flags = FlagSet::compile_for_sdk(&compiled_flags::definitions(document)?);
        return flags.map_err(|problems| first(&problems));
    }
    let text = std::str::from_utf8(document).map_err(|error| error.to_string())?;
    let flags = compiler.compile(text, keys);
    flags.map_err(|problems| first(&problems))
}

/// The first problem, without its position: the program received the document in another format than its author wrote.
fn first(problems: &Problems) -> String {
    let first = problems.iter().next();
    first.map_or_else(String::new, |problem| format!("{}: {}", problem.pointer, problem.message))
}

/// Evaluations return `default` if the flag does not exist, is disabled without a variant `off`, or has values of another
/// type. They take no lock, and allocate only for text and JSON logic.
impl Live<FlagSet> {
    /// Evaluates a flag with boolean values.
    pub fn boolean(&self, flag: &str, context: &Context, default: bool) -> bool {
        self.evaluate(flag, context, Value::as_bool).unwrap_or(default)
    }

    /// Evaluates a flag with text values.
    pub fn string(&self, flag: &str, context: &Context, default: &str) -> String {
        self.evaluate(flag, context, |value| value.as_str().map(str::to_owned))
            .unwrap_or_else(|| default.to_owned())
    }

    /// Evaluates a flag with whole numbers.
    pub fn integer(&self, flag: &str, context: &Context, default: i64) -> i64 {
        self.evaluate(flag, context, Value::as_i64).unwrap_or(default)
    }

    /// Evaluates a flag with numbers.
    pub fn number(&self, flag: &str, context: &Context, default: f64) -> f64 {
        self.evaluate(flag, context, Value::as_f64).unwrap_or(default)
    }

    /// Evaluates a flag and passes the result, with variant and reason, to `read`.
    pub fn details<T>(
        &self,
        flag: &str,
        context: &Context,
        read: impl FnOnce(Result<Evaluation<'_>, EvaluationError>) -> T,
    ) -> T {
        let flags = self.get();
        // Reading the clock takes a good part of an evaluation.
        let now_s = if flags.depends_on_time() { unix_s() } else { 0 };
        let result = flags.evaluate(flag, context, now_s);
        // Without definitions, all flags are unknown, and the log has the reason already.
        if flags.revision() != 0 || !flags.is_empty() {
            warnings::check(flag, context, &result);
        }
        read(result)
    }

    /// The values of all flags, for example for a web page. Flags without a value are left out.
    /// It counts neither as usage of a flag nor as an exposure.
    pub fn all(&self, context: &Context) -> BTreeMap<String, Value> {
        let flags = self.get();
        let values = flags.evaluate_all(context, unix_s()).filter_map(|(flag, result)| {
            warnings::check(flag, context, &result);
            Some((flag.to_owned(), result.ok()?.value()?.clone()))
        });
        values.collect()
    }

    /// Explains the variant of a context.
    pub fn explain(&self, flag: &str, context: &Context) -> Result<Explanation, EvaluationError> {
        self.get().explain(flag, context, unix_s())
    }

    fn evaluate<T>(
        &self,
        flag: &str,
        context: &Context,
        convert: impl FnOnce(&Value) -> Option<T>,
    ) -> Option<T> {
        self.details(flag, context, |result| {
            let value = convert(result.ok()?.value()?);
            if value.is_none() {
                warnings::warn(flag, Mistake::Type);
            }
            value
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn compile(definitions: &str) -> Result<FlagSet, String> {
        super::compile(&mut Recompiler::default(), definitions.as_bytes(), &|_| None)
    }

    const DEFINITIONS: &str = r#"{
        "flags": {
            "basket": {
                "variants": {"new": true, "old": false}, "default": "old",
                "rules": [{"name": "staff", "if": {"attribute": "team", "equals": "qa"}, "serve": "new"}]
            },
            "colour": {"variants": {"red": "red"}, "default": "red"}
        }
    }"#;

    #[test]
    fn flags_follow_their_rules_and_unknown_ones_have_the_default() {
        let flags = Live::local(compile(DEFINITIONS).unwrap());
        let ann = Context::new("ann");
        assert!(!flags.boolean("basket", &ann, true));
        assert!(flags.boolean("basket", &ann.clone().with("team", "qa"), false));
        assert_eq!(flags.string("colour", &ann, "blue"), "red");
        assert_eq!(flags.integer("colour", &ann, 7), 7, "another type");
        assert!(flags.boolean("missing", &ann, true));
    }

    #[test]
    fn an_invalid_definition_is_reported_with_its_name() {
        let error = compile(r#"{"flags": {"a": {"variants": {"on": true}, "default": "of"}}}"#);
        assert!(error.unwrap_err().starts_with("/flags/a"));
    }
}
