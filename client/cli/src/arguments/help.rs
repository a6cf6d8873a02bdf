//! Completes the help of all commands: groups them, adds examples, and hides empty defaults and the
//! common options. `meridian help options` lists those.
//!
//! This takes longer than most commands run, so it is only done when help is printed.

use std::ffi::OsStr;
use std::sync::LazyLock;

use clap::{Args as _, Command};

use crate::EXIT_CODES;
use crate::cluster::overview;
use crate::global_options::GlobalOptions;

/// Stands for the common options in the help of a command.
const POINTER: &str =
    "Common options (--endpoints, --tenant, --output, ...) and exit codes: `meridian help options`";

/// Comments, each above a command line. The help of a command shows those that begin with its name.
const EXAMPLES: &str = include_str!("../examples.txt");

/// The examples: comment and command line.
static ALL_EXAMPLES: LazyLock<Vec<(&str, &str)>> = LazyLock::new(|| {
    let mut lines = EXAMPLES.lines();
    std::iter::from_fn(|| lines.next().zip(lines.next())).collect()
});

/// The help that the arguments ask for. clap returns it as an error.
pub(crate) fn requested(whole: Command, arguments: &[impl AsRef<OsStr>]) -> Option<clap::Error> {
    let words: Vec<&OsStr> = arguments.iter().map(AsRef::as_ref).collect();
    let mut whole = complete(whole);
    if !words.ends_with(&["--help", "--all"].map(OsStr::new)) {
        whole = without_common_options(whole);
    }
    whole.try_get_matches_from(words).err()
}

/// The page `meridian help options`, if the arguments ask for it.
pub(crate) fn common_options(arguments: &[impl AsRef<OsStr>]) -> Option<clap::Error> {
    let words: Vec<&OsStr> = arguments.iter().map(AsRef::as_ref).collect();
    if !words.ends_with(&["help", "options"].map(OsStr::new)) {
        return None;
    }
    let page = GlobalOptions::augment_args(Command::new("meridian"))
        .about(
            "Every command except server, dev and completion accepts these options, also before its name.\n\
             `meridian COMMAND --help --all` shows them together with its own.",
        )
        .override_usage("meridian [OPTIONS] COMMAND [OPTIONS]")
        .after_help(EXIT_CODES);
    page.try_get_matches_from(["meridian", "--help"]).err()
}

/// Completes the help of the whole program.
fn complete(whole: Command) -> Command {
    overview::grouped(complete_below(whole, ""))
}

/// Replaces the common options and the exit codes by [`POINTER`] in all commands that have them.
fn without_common_options(whole: Command) -> Command {
    let common = GlobalOptions::augment_args(Command::new("meridian"));
    let is_common = |arg: &clap::Arg| {
        arg.is_global_set() && common.get_arguments().any(|it| it.get_id() == arg.get_id())
    };
    whole.mut_subcommands(|command| {
        if !command.get_arguments().any(is_common) {
            return command;
        }
        // The commands below inherit the hidden options.
        with_pointer(command.mut_args(|arg| if is_common(&arg) { arg.hide(true) } else { arg }))
    })
}

fn with_pointer(command: Command) -> Command {
    let after = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    let own = after.trim_end_matches(EXIT_CODES).trim_end();
    let text = format!("{own}\n\n{POINTER}");
    command.after_help(text.trim_start().to_owned()).mut_subcommands(with_pointer)
}

/// Completes the help of the commands below `command`. `parent` is its name with a space, or empty for the program.
fn complete_below(command: Command, parent: &str) -> Command {
    command.mut_subcommands(|sub| {
        let name = format!("{parent}{}", sub.get_name());
        let sub = complete_below(sub, &format!("{name} ")).mut_args(|arg| {
            let defaults = arg.get_default_values();
            let is_empty = !defaults.is_empty() && defaults.iter().all(|value| value.is_empty());
            if is_empty { arg.hide_default_value(true) } else { arg }
        });
        let Some(examples) = examples(&name) else {
            return sub;
        };
        let text = match sub.get_after_help() {
            Some(after) => format!("{examples}\n{after}"),
            None => examples,
        };
        sub.after_help(text)
    })
}

/// The examples of a command such as `kv put`, and of those below it, as its help shows them.
pub fn examples(name: &str) -> Option<String> {
    let name = format!("meridian {name}");
    let belongs = |line: &str| {
        let rest = line.strip_prefix(&name);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
    };
    let found = ALL_EXAMPLES.iter().filter(|(_, line)| belongs(line));
    let lines = found.map(|(comment, line)| format!("  {comment}\n  {line}\n"));
    let text = lines.collect::<Vec<_>>().concat();
    (!text.is_empty()).then(|| format!("Examples:\n{text}"))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::tests::command;

    #[test]
    fn every_example_is_a_valid_command() {
        for &(comment, line) in ALL_EXAMPLES.iter() {
            assert!(comment.starts_with("# ") && line.len().max(comment.len()) < 95, "{line}");
            // The shell reads what follows a redirection.
            let (own, _) = line.split_once(['<', '>']).unwrap_or((line, ""));
            let words = crate::txn::words(own).unwrap();
            if let Err(error) = command().try_get_matches_from(words) {
                panic!("{line}: {error}");
            }
        }
    }

    #[test]
    fn every_command_has_examples() {
        for subcommand in command().get_subcommands() {
            let name = subcommand.get_name();
            assert!(examples(name).is_some() || name == "completion", "{name}");
        }
    }

    #[test]
    fn common_options_are_listed_in_one_place() {
        let help = |line: &str| {
            let words: Vec<&str> = line.split(' ').collect();
            let error = command().try_get_matches_from(&words).unwrap_err();
            let help = crate::complete_error(error, command(), &words);
            assert_eq!(help.exit_code(), 0, "{help}");
            help.to_string()
        };
        let has_common = |text: &str| text.contains("--cacert") && text.contains("Exit codes:");

        for line in ["meridian kv put --help", "meridian help kv put", "meridian watch -h"] {
            let text = help(line);
            assert!(text.contains("--prev-kv") && text.contains(POINTER), "{text}");
            assert!(!text.contains("--cacert") && !text.contains("Exit codes:"), "{text}");
        }
        assert!(help("meridian kv put --help").lines().count() <= 24);
        assert!(has_common(&help("meridian help options")));
        assert!(has_common(&help("meridian watch --help --all")));
        assert!(!help("meridian completion --help").contains(POINTER));
    }

    #[test]
    fn a_command_shows_its_own_examples_and_no_empty_defaults() {
        let mut whole = complete(command());
        whole.build();
        let config = whole.find_subcommand_mut("config").unwrap();
        let help = config.render_long_help().to_string();
        assert!(help.contains("meridian config rollback --to"), "{help}");
        let get = config.find_subcommand_mut("get").unwrap();
        let help = get.render_long_help().to_string();
        assert!(help.contains("# The same as JSON\n"), "{help}");
        assert!(!help.contains("config rollback"), "{help}");
        assert!(!help.contains(r#"[default: ""]"#), "{help}");
    }
}
