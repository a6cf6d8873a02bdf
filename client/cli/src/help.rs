//! Completes the help of all commands: groups them, adds examples, and hides empty defaults.
//!
//! This takes longer than most commands run, so it is only done when help is printed.

use std::sync::LazyLock;

use clap::Command;

use crate::overview;

/// Comments, each above a command line. The help of a command shows those that begin with its name.
const EXAMPLES: &str = include_str!("examples.txt");

/// The examples: comment and command line.
static ALL_EXAMPLES: LazyLock<Vec<(&str, &str)>> = LazyLock::new(|| {
    let mut lines = EXAMPLES.lines();
    std::iter::from_fn(|| lines.next().zip(lines.next())).collect()
});

/// Completes the help of the whole program.
pub(super) fn complete(whole: Command) -> Command {
    overview::grouped(complete_below(whole, ""))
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
