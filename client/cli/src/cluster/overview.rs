//! `meridian --help`: the commands, grouped by topic.

use clap::Command;
use clap::builder::StyledStr;

use crate::GROUPS;

/// Replaces the flat list of commands in the help text.
pub(crate) fn grouped(command: Command) -> Command {
    let width = command.get_subcommands().map(|one| one.get_name().len()).max().unwrap_or_default();
    let style = *command.get_styles().get_header();
    let literal = *command.get_styles().get_literal();
    let mut text = String::new();
    for (heading, names) in GROUPS {
        text += &format!("{style}{heading}:{style:#}\n");
        for name in names {
            let about = command
                .find_subcommand(name)
                .and_then(Command::get_about)
                .map(StyledStr::to_string)
                .unwrap_or_default();
            text += &format!("  {literal}{name:width$}{literal:#}  {about}\n");
        }
        text.push('\n');
    }
    let template = format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{text}{style}Options:{style:#}\n{{options}}{{after-help}}"
    );
    command.help_template(template).after_help(
        "`meridian COMMAND --help` describes a command.\n\
         `meridian help options` lists the common options, such as --endpoints, and the exit codes.",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_is_listed_under_one_heading() {
        let whole = crate::tests::command();
        let mut listed: Vec<&str> =
            GROUPS.iter().flat_map(|(_, names)| names.iter().copied()).collect();
        listed.sort_unstable();
        let mut known: Vec<&str> = whole.get_subcommands().map(Command::get_name).collect();
        known.retain(|name| *name != "help");
        // `main.rs` adds these two.
        known.extend(["server", "dev"]);
        known.sort_unstable();
        known.dedup();
        assert_eq!(listed, known);
    }
}
