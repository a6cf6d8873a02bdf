//! Errors in the arguments, as JSON if the output is for a program.

use std::ffi::OsStr;
use std::process::ExitCode;

use crate::failure::Failure;
use crate::out::OutputFormat;

/// Reports an invalid command line, or shows the help that was requested.
pub fn report_usage(error: &clap::Error, arguments: &[impl AsRef<OsStr>]) -> ExitCode {
    let exit_code = ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(2));
    if !error.use_stderr() || !wants_json(arguments) {
        // If the output is closed, the exit code is the only report.
        let _ = error.print();
        return exit_code;
    }
    to_failure(&error.to_string()).report(Some(OutputFormat::Json))
}

/// Whether the options ask for JSON. They could not be parsed, so only their usual forms count.
fn wants_json(arguments: &[impl AsRef<OsStr>]) -> bool {
    let words: Vec<&OsStr> = arguments.iter().map(AsRef::as_ref).collect();
    let is_one = |word: &OsStr| word == "-ojson" || word == "-o=json" || word == "--output=json";
    let are_two = |pair: &[&OsStr]| matches!(pair, [name, value] if (*name == "-o" || *name == "--output") && *value == "json");
    words.iter().any(|word| is_one(word)) || words.windows(2).any(are_two)
}

/// The first paragraph of the text is the message, and the following one is advice. The usage at its end is for people.
fn to_failure(text: &str) -> Failure {
    let text = text.strip_prefix("error: ").unwrap_or(text);
    let mut paragraphs = text.split("\n\n").map(one_line);
    let failure = Failure::usage(paragraphs.next().unwrap_or_default());
    let advice = paragraphs.find(|paragraph| paragraph.starts_with("tip: "));
    match advice {
        Some(advice) => failure.hint(advice.trim_start_matches("tip: ")),
        None => failure,
    }
}

fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_for_json_are_found_in_an_invalid_line() {
        for (line, expected) in [
            ("meridian kv gte a -o json", true),
            ("meridian --output=json kv gte a", true),
            ("meridian kv gte a -ojson", true),
            ("meridian kv gte json -o table", false),
            ("meridian kv get json", false),
        ] {
            let words: Vec<&str> = line.split(' ').collect();
            assert_eq!(wants_json(&words), expected, "{line}");
        }
    }

    #[test]
    fn the_message_and_the_tip_are_separate() {
        let text = "error: unrecognized subcommand 'gte'\n\n  tip: a similar subcommand exists: 'get'\n\nUsage: m\n";
        let failure = to_failure(text);
        assert_eq!((failure.code(), failure.message()), (2, "unrecognized subcommand 'gte'"));
        let text = failure.to_text(false);
        assert!(text.contains("a similar subcommand exists: 'get'"), "{text}");
        assert!(!text.contains("Usage"), "{text}");
    }
}
