//! Environment variables of options. An empty variable is not set, because compose files and CI systems set empty variables for
//! values that they do not have.

use std::ffi::OsStr;

use clap::builder::{Resettable, StyledStr};
use clap::error::{ContextKind, ContextValue};
use clap::{Arg, Command};

/// Whether a variable is set to a value.
pub(crate) fn is_set(name: &str) -> bool {
    std::env::var_os(name).is_some_and(|value| !value.is_empty())
}

/// Ignores the variables of options that are empty.
pub(crate) fn ignore_empty(command: Command) -> Command {
    if std::env::vars_os().all(|(_, value)| !value.is_empty()) {
        return command;
    }
    ignore(command, &|name| std::env::var_os(name).is_some_and(|value| value.is_empty()))
}

fn ignore(command: Command, is_empty: &dyn Fn(&OsStr) -> bool) -> Command {
    let command = command.mut_args(|arg| {
        if arg.get_env().is_some_and(is_empty) { arg.env(Resettable::Reset) } else { arg }
    });
    command.mut_subcommands(|command| ignore(command, is_empty))
}

/// Adds the variable to the error for an invalid value if the value comes from one.
pub(crate) fn name_source(
    mut error: clap::Error,
    whole: &Command,
    arguments: &[impl AsRef<OsStr>],
) -> clap::Error {
    let Some(ContextValue::String(invalid)) = error.get(ContextKind::InvalidArg) else {
        return error;
    };
    // Arguments of commands that are not built have no text.
    let mut whole = whole.clone();
    whole.build();
    let name = |arg: &Arg| Some((arg.get_long()?.to_owned(), arg.get_env()?.to_owned()));
    let Some((option, variable)) = find(&whole, invalid).and_then(name) else {
        return error;
    };
    let option = format!("--{option}");
    let is_typed = |word: &OsStr| {
        let rest = word.as_encoded_bytes().strip_prefix(option.as_bytes());
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(b"="))
    };
    let is_set = std::env::var_os(&variable).is_some();
    if is_set && !arguments.iter().any(|word| is_typed(word.as_ref())) {
        let text = format!("the value is from the environment variable {}", variable.display());
        let tip = ContextValue::StyledStrs(vec![StyledStr::from(text)]);
        error.insert(ContextKind::Suggested, tip);
    }
    error
}

/// The option that errors call `shown`, in any command.
fn find<'c>(command: &'c Command, shown: &str) -> Option<&'c Arg> {
    let own = command.get_arguments().find(|arg| arg.to_string() == shown);
    own.or_else(|| command.get_subcommands().find_map(|command| find(command, shown)))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn only_empty_variables_are_ignored_in_all_commands() {
        let option = |name: &'static str, variable: &'static str| {
            Arg::new(name).long(name).env(variable).value_name("FILE")
        };
        let command = Command::new("outer")
            .arg(option("cacert", "TEST_CACERT"))
            .arg(option("other", "TEST_OTHER"))
            .subcommand(Command::new("inner").arg(option("key", "TEST_KEY")));
        let mut command = ignore(command, &|name| name != "TEST_OTHER");
        command.build();
        let variable = |shown: &str| find(&command, shown).unwrap().get_env();
        assert_eq!(variable("--cacert <FILE>"), None);
        assert_eq!(variable("--key <FILE>"), None);
        assert_eq!(variable("--other <FILE>").unwrap(), "TEST_OTHER");
    }

    #[test]
    fn an_error_names_the_variable_of_an_invalid_value() {
        // Every shell sets HOME, and it is not a number.
        let command = || {
            let number = clap::value_parser!(u32);
            Command::new("test")
                .arg(Arg::new("quick").long("quick").action(clap::ArgAction::SetTrue))
                .arg(Arg::new("size").long("size").env("HOME").value_parser(number))
        };
        let complete = |arguments: &[&str]| {
            let error = command().try_get_matches_from(arguments).unwrap_err();
            name_source(error, &command(), arguments).to_string()
        };
        assert!(complete(&["test"]).contains("environment variable HOME"));
        for typed in [&["test", "--size", "x"][..], &["test", "--size=x"], &["test", "--bogus"]] {
            assert!(!complete(typed).contains("HOME"), "{typed:?}");
        }
    }
}
