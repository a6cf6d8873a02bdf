//! The variables with which SDKs select their documents. `run` and the agent obey them, too.
//!
//! Other commands have always used only their options, and scripts rely on that. They say which
//! variable they ignore.

use clap::ArgMatches;
use clap::parser::ValueSource;

pub(crate) const ENVIRONMENT: &str = "MERIDIAN_ENVIRONMENT";
pub(crate) const REGION: &str = "MERIDIAN_REGION";
pub(crate) const CACHE: &str = "MERIDIAN_CACHE";

/// The value of a variable. An empty variable is not set.
pub(crate) fn read(variable: &str) -> Option<String> {
    let value = std::env::var_os(variable).filter(|value| !value.is_empty())?;
    Some(value.to_string_lossy().into_owned())
}

/// Returns `own`, the value of `setting`, or the variable if that is empty. Prints a note if they
/// contradict each other, because an SDK beside this process would use the variable.
pub(crate) fn choose(setting: &str, own: &str, variable: &str) -> String {
    match read(variable) {
        Some(value) if own.is_empty() => return value,
        Some(value) if value != own => {
            note!("meridian: {setting} is {own:?}, so {variable}={value} is ignored");
        }
        _ => {}
    }
    own.to_owned()
}

/// Notes about variables whose option the command has, but did not get. `whole` builds the command
/// of the program.
pub(crate) fn ignored(matches: &ArgMatches, whole: fn() -> clap::Command) -> Vec<String> {
    let options = [("env", ENVIRONMENT), ("region", REGION)];
    let obeys = matches!(matches.subcommand_name(), Some("run" | "agent"));
    if obeys || options.iter().all(|(_, variable)| read(variable).is_none()) {
        return vec![];
    }

    let whole = whole();
    let levels = std::iter::successors(Some((&whole, matches)), |(command, matches)| {
        let (name, inner) = matches.subcommand()?;
        Some((command.find_subcommand(name)?, inner))
    });
    let Some((command, matches)) = levels.last() else { return vec![] };
    let is_given = |option: &str| {
        let argument = command.get_arguments().find(|it| it.get_long() == Some(option))?;
        let source = matches.value_source(argument.get_id().as_str());
        Some(source.is_some_and(|source| source != ValueSource::DefaultValue))
    };

    // Without `--env`, `--region` is the location of a member. A write has only one place.
    let has_place = matches.try_contains_id("place").unwrap_or(false);
    if is_given("env").is_none() || has_place || is_given("everywhere") == Some(true) {
        return vec![];
    }
    let notes = options.into_iter().filter_map(|(option, variable)| {
        let value = read(variable).filter(|_| is_given(option) == Some(false))?;
        Some(format!("this command ignores {variable}; to use it, add --{option} {value}"))
    });
    notes.collect()
}
