//! The reference of commands, from the tree that parses the command line.

use clap::{Arg, Command};
use meridian_cli::{EXIT_CODES, GROUPS, examples};

use super::markdown::{codes, escape, paragraphs, sentence, table};

pub(super) fn parts(whole: &Command) -> [(&'static str, String); 3] {
    let find = |name: &str| whole.find_subcommand(name).unwrap();
    // `kv` has no options of its own.
    let shared: Vec<&Arg> = find("kv").get_arguments().collect();
    let (mut overview, mut sections) = (String::new(), String::new());
    for (heading, names) in GROUPS {
        let commands = names.iter().map(|name| find(name));
        overview += &format!("### {heading}\n\n{}", list("meridian", commands.clone()));
        for command in commands {
            describe(command, "meridian", "", &shared, &mut sections);
        }
    }
    [("overview", overview), ("options", options(shared)), ("commands", sections)]
}

/// A table of commands with links.
fn list<'c>(parent: &str, commands: impl Iterator<Item = &'c Command>) -> String {
    let row = |command: &Command| {
        let name = command.get_name();
        let anchor = format!("{parent} {name}").replace(' ', "-");
        [format!("[`{name}`](#{anchor})"), escape(&command.get_about().unwrap().to_string())]
    };
    table(["command", "purpose"], commands.map(row))
}

/// Adds the sections of a command and of those below it. `inherited` are the names of the options of its parents.
fn describe(command: &Command, parent: &str, inherited: &str, shared: &[&Arg], page: &mut String) {
    let name = format!("{parent} {}", command.get_name());
    let about = command.get_about().unwrap_or_else(|| panic!("{name} has no help")).to_string();
    let long = command.get_long_about().map(ToString::to_string).unwrap_or_default();
    let rest = long.strip_prefix(&about).unwrap_or(&long).trim_start_matches(['.', '\n']);
    *page += &format!("## {name}\n\n{}\n\n", escape(&sentence(&about)));
    let usage = command.clone().bin_name(&name).render_usage().to_string();
    let usage: Vec<&str> = usage.trim_start_matches("Usage:").lines().map(str::trim).collect();
    *page += &format!("```text\n{}\n```\n\n", usage.join("\n"));
    if !rest.is_empty() {
        *page += &paragraphs(rest);
    }
    let aliases = codes(command.get_visible_aliases());
    if !aliases.is_empty() {
        *page += &format!("Other names: {aliases}.\n\n");
    }
    let is_shared =
        |arg: &Arg| arg.is_global_set() && shared.iter().any(|one| one.get_id() == arg.get_id());
    let mut own: Vec<&Arg> = command.get_arguments().filter(|arg| !is_shared(arg)).collect();
    own.sort_by_key(|arg| !arg.is_positional());
    let global = own.iter().filter(|arg| arg.is_global_set()).filter_map(|arg| arg.get_long());
    let global = codes(global.map(|long| format!("--{long}")));
    *page += &match &*name {
        "meridian server" => "[Settings](settings.md) lists its options.\n\n".to_owned(),
        _ => options(own),
    };
    if !inherited.is_empty() {
        *page += &format!("It also accepts {inherited}.\n\n");
    }
    let after = command.get_after_help().map(ToString::to_string);
    if let Some(after) = after.filter(|after| after != EXIT_CODES) {
        *page += &paragraphs(&after);
    }
    let below = command.get_subcommands().filter(|below| !below.is_hide_set());
    let below: Vec<&Command> = below.collect();
    *page += &list(&name, below.iter().copied());
    if let Some(examples) =
        examples(name.trim_start_matches("meridian ")).filter(|_| below.is_empty())
    {
        *page += &paragraphs(&examples);
    }
    let anchor = name.replace(' ', "-");
    let inherited =
        if global.is_empty() { inherited.to_owned() } else { format!("[{global}](#{anchor})") };
    for command in below {
        describe(command, &name, &inherited, shared, page);
    }
}

fn options(arguments: Vec<&Arg>) -> String {
    let shown = arguments.into_iter().filter(|arg| !arg.is_hide_set());
    table(["option", "meaning"], shown.map(|arg| [form(arg), meaning(arg)]))
}

/// An argument as it is written, such as `--lease ID`.
fn form(arg: &Arg) -> String {
    let value = arg
        .get_value_names()
        .map_or_else(|| arg.get_id().as_str().to_uppercase(), |names| names.join(" "));
    let Some(long) = arg.get_long() else {
        return codes([value]);
    };
    let long = if !arg.get_action().takes_values() {
        format!("--{long}")
    } else if arg.is_require_equals_set() {
        format!("--{long}[={value}]")
    } else {
        format!("--{long} {value}")
    };
    let aliases = arg.get_visible_aliases().unwrap_or_default();
    let aliases = aliases.into_iter().map(|alias| format!("--{alias}"));
    codes(arg.get_short().map(|short| format!("-{short}")).into_iter().chain([long]).chain(aliases))
}

fn meaning(arg: &Arg) -> String {
    let help = arg.get_long_help().or(arg.get_help()).map(ToString::to_string).unwrap_or_default();
    let mut parts: Vec<String> = help.split("\n\n").map(|part| sentence(&escape(part))).collect();
    if arg.get_action().takes_values() {
        let values = arg.get_possible_values();
        let values = values.iter().filter(|value| !value.is_hide_set()).map(|value| {
            match value.get_help() {
                Some(help) => format!("`{}` ({})", value.get_name(), escape(&help.to_string())),
                None => codes([value.get_name()]),
            }
        });
        let values = values.collect::<Vec<_>>().join(", ");
        let defaults = arg.get_default_values().iter().map(|value| value.to_string_lossy());
        let defaults =
            codes(defaults.filter(|value| !value.is_empty() && !arg.is_hide_default_value_set()));
        let lists = [("Values", values), ("Default", defaults)].into_iter();
        parts.extend(
            lists
                .filter(|(_, list)| !list.is_empty())
                .map(|(label, list)| format!("{label}: {list}.")),
        );
    }
    parts.extend(arg.get_env().map(|name| format!("Variable: `{}`.", name.display())));
    parts.join(" ")
}
