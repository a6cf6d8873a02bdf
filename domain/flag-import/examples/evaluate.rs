//! Imports definitions of another system and evaluates them, for the comparison with the SDKs of that system (`differential/`).
//!
//! Standard input has one case in each line, and standard output its result:
//!
//! ```text
//!   {"source": "unleash", "document": {..}, "contexts": [{..}, ..]}
//!   {"notes": ["line 1: .."], "values": {"basket": [true, null, ..]}}
//! ```

use std::io::{self, BufRead, Write};

use meridian_flag_import::{Options, read};
use meridian_flags::{Context, FlagSet, Hashing};
use serde::Deserialize;
use serde_json::{Map, Value, json};

#[derive(Deserialize)]
struct Case {
    source: String,
    document: Value,
    contexts: Vec<Map<String, Value>>,
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut output = io::stdout().lock();
    for line in io::stdin().lock().lines() {
        let case: Case = serde_json::from_str(&line?)?;
        // The algorithm of `@openfeature/flagd-core`.
        let options = Options {
            source: Some(case.source.parse()?),
            fractional: Hashing::FractionalV2,
            ..Options::default()
        };
        let import =
            read(&case.document.to_string(), &options).map_err(|problem| problem.to_string())?;
        // As if the definitions had been stored in between.
        let stored = serde_json::from_value(serde_json::to_value(&import.definitions)?)?;
        let set = FlagSet::compile(&stored)?;
        let now_s = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH)?.as_secs();
        let mut values = Map::new();
        for flag in set.names() {
            let mut found = vec![];
            for context in &case.contexts {
                let context = Context::from_json(context.clone())?;
                found.push(match set.evaluate(flag, &context, now_s as i64) {
                    Ok(evaluation) => evaluation.value().cloned().unwrap_or_default(),
                    Err(error) => json!({"error": error.to_string()}),
                });
            }
            values.insert(flag.to_owned(), found.into());
        }
        let notes: Vec<String> = import.notes.iter().map(ToString::to_string).collect();
        writeln!(output, "{}", json!({"notes": notes, "values": values}))?;
    }
    Ok(())
}
