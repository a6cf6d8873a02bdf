//! Errors for invalid command lines, with suggestions for commands of other tools and for typing mistakes.
//!
//! The error for `meridian undo` or `meridian kv set` names the equivalent command. The synonyms are commands of
//! etcdctl, Consul, Vault, kubectl, Terraform and git. In this order, the first that applies is suggested:
//!
//! ```text
//!   get envs       the object before the verb       meridian env list
//!   undo           an entry in SYNONYMS             meridian change revert CHANGE
//!   env rm         another verb in VERBS            meridian env delete
//!   envs, statsu   a plural, or a typing mistake    env, status
//!   grant list     nothing of this                  all commands of `meridian access grant`
//! ```
//!
//! clap's own suggestions for commands are not used: they are similar letters (`describe`: `secret`), not similar meanings.

use std::ffi::OsStr;

use clap::builder::StyledStr;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, Command};

use crate::arguments::help;
use crate::variables;

/// The parent command (empty: the program itself), the synonyms, and the suggestion.
const SYNONYMS: &[(&str, &[&str], &str)] = &[
    (
        "",
        &["undo", "revert"],
        "`meridian change revert CHANGE` undoes a change; `meridian config history` lists them",
    ),
    (
        "",
        &["rollback", "restore", "reset"],
        "`meridian kv restore` restores keys, `meridian config rollback --to WHEN` configuration, and `meridian snapshot restore FILE` a cluster",
    ),
    (
        "",
        &["get", "ls", "list", "read", "show", "describe", "view"],
        "use `meridian kv get KEY` for keys, `meridian config get APPLICATION/DOCUMENT` for configuration",
    ),
    (
        "",
        &["put", "set", "edit", "write", "create", "add"],
        "use `meridian kv put KEY VALUE` for keys, `meridian config set APPLICATION/DOCUMENT` for configuration",
    ),
    (
        "",
        &["del", "delete", "rm", "remove", "destroy"],
        "use `meridian kv delete KEY` for keys, `meridian config unset APPLICATION/DOCUMENT` for configuration",
    ),
    ("", &["explain"], "use `meridian config explain APPLICATION/DOCUMENT`"),
    (
        "",
        &["history", "log", "logs"],
        "use `meridian kv history KEY` for a key, `meridian config history` for configuration changes, `meridian audit tail` for the audit trail",
    ),
    (
        "",
        &["diff"],
        "use `meridian kv diff` for keys, `meridian plan -f DIR` for files, `meridian config diff` for environments",
    ),
    (
        "",
        &["approve", "reject", "review"],
        "use `meridian change approve CHANGE` or `meridian change decline CHANGE -m REASON`",
    ),
    ("", &["user", "users"], "use `meridian access user`"),
    ("", &["role", "roles"], "use `meridian access role`"),
    ("", &["token", "tokens"], "use `meridian access token`"),
    ("", &["policy", "policies", "acl"], "use `meridian access`"),
    ("", &["whoami"], "use `meridian access whoami`"),
    ("", &["can", "can-i"], "use `meridian access can`"),
    ("", &["endpoint", "health", "info", "ping", "top"], "use `meridian status`"),
    (
        "",
        &["cluster", "cluster-info"],
        "use `meridian status` for the state of the cluster, `meridian member list` for its members",
    ),
    (
        "",
        &["ui", "console", "web", "dashboard"],
        "every member serves the web console below /ui/, for example http://127.0.0.1:2379/ui/",
    ),
    ("", &["options"], "use `meridian help options`"),
    (
        "",
        &["operator"],
        "use `meridian member list`, `meridian keys unseal` or `meridian snapshot save FILE`",
    ),
    (
        "",
        &["namespace", "namespaces", "ns"],
        "use `meridian tenant` for isolated stores, `meridian env` for environments",
    ),
    (
        "",
        &["workspace", "workspaces", "use"],
        "name the environment in each command with --env; `meridian env list` lists them",
    ),
    ("", &["members", "nodes"], "use `meridian member list`"),
    ("", &["move-leader"], "use `meridian member move-leader`"),
    ("", &["compact", "compaction"], "use `meridian kv compact REVISION`"),
    ("", &["save"], "use `meridian snapshot save FILE`"),
    (
        "",
        &["exec"],
        "use `meridian run` for a command with configuration, `meridian lock` for a command that holds a lock",
    ),
    ("", &["start", "serve"], "use `meridian server`, or `meridian dev` for development"),
    ("", &["version"], "use `meridian --version`"),
    ("kv", &["set", "create"], "use `meridian kv put KEY VALUE`"),
    ("kv", &["patch"], "use `meridian kv put KEY VALUE`, which replaces the whole value"),
    ("kv", &["metadata"], "use `meridian kv get KEY -o json`, which shows revisions and version"),
    ("kv", &["rm", "remove", "unset", "destroy"], "use `meridian kv delete KEY`"),
    ("kv", &["ls", "list", "keys"], "use `meridian kv get --prefix KEY --keys-only`"),
    ("kv", &["watch"], "use `meridian watch KEY`"),
    ("kv", &["txn"], "use `meridian txn`"),
    (
        "kv",
        &["undo", "rollback", "revert", "undelete"],
        "`meridian kv restore` brings back an earlier version; `meridian kv history KEY` lists them",
    ),
    ("kv", &["versions", "log"], "use `meridian kv history KEY`"),
    (
        "keys",
        &["list", "ls", "get", "put", "set", "del", "delete"],
        "`meridian kv get PREFIX --prefix --keys-only` lists stored keys, and `meridian kv` changes them; `meridian keys status` \
         shows the keys that encrypt the data",
    ),
    (
        "config",
        &["undo", "revert"],
        "`meridian change revert CHANGE` undoes one change, `meridian config rollback --to WHEN` restores a state",
    ),
    ("config", &["put", "apply", "create"], "use `meridian config set APPLICATION/DOCUMENT`"),
    (
        "config",
        &["delete", "del", "rm", "remove"],
        "use `meridian config unset APPLICATION/DOCUMENT`",
    ),
    (
        "config",
        &["view", "use-context", "set-context", "get-contexts", "current-context"],
        "--endpoints and --tenant select the cluster and the tenant, also as MERIDIAN_ENDPOINTS and MERIDIAN_TENANT",
    ),
    ("config", &["log"], "use `meridian config history`"),
    ("config", &["import", "export"], "use `meridian import` or `meridian export`"),
    ("change", &["undo", "rollback"], "use `meridian change revert CHANGE`"),
    ("change", &["reject", "deny"], "use `meridian change decline CHANGE -m REASON`"),
    ("change", &["cancel", "delete", "close"], "use `meridian change withdraw CHANGE`"),
    ("change", &["propose", "new"], "use `meridian change create`"),
    ("change", &["diff", "status"], "use `meridian change plan CHANGE`"),
    ("change", &["merge", "commit"], "use `meridian change apply CHANGE`"),
    ("change", &["history", "log"], "use `meridian config history`"),
    ("access", &["grant-role", "assign"], "use `meridian access bind add WHO ROLE`"),
    ("access role", &["add", "create", "set"], "use `meridian access role put ROLE`"),
    ("access role", &["get"], "use `meridian access role show ROLE`"),
    (
        "access role",
        &["grant-permission", "grant"],
        "use `meridian access grant add ROLE VERBS --path PATH`",
    ),
    (
        "access role",
        &["revoke-permission", "revoke"],
        "use `meridian access grant remove ROLE NUMBER`",
    ),
    ("access user", &["add"], "use `meridian access user create NAME`"),
    ("access user", &["passwd", "password"], "use `meridian access user set-password NAME`"),
    ("access user", &["grant-role", "grant"], "use `meridian access bind add NAME ROLE`"),
    ("access user", &["revoke-role", "revoke"], "use `meridian access bind remove NAME ROLE`"),
    ("access token", &["create", "new", "add"], "use `meridian access token issue`"),
    ("access token", &["delete", "rm"], "use `meridian access token revoke ID`"),
    ("auth", &["login"], "use `meridian login URL`"),
    ("auth", &["logout"], "use `meridian logout`"),
    ("auth", &["on"], "use `meridian auth enable`"),
    ("auth", &["off"], "use `meridian auth disable`"),
    ("lease", &["renew"], "use `meridian lease keep-alive ID`"),
    ("lease", &["create", "new"], "use `meridian lease grant SECONDS`"),
    ("member", &["leave", "delete", "rm"], "use `meridian member remove MEMBER`"),
    ("member", &["join"], "use `meridian member add NAME --peer-urls URL`"),
    ("snapshot", &["create", "backup"], "use `meridian snapshot save FILE`"),
    ("audit", &["list", "log", "show"], "use `meridian audit tail`"),
    ("env", &["add", "new"], "use `meridian env create NAME`"),
    ("app", &["add", "new"], "use `meridian app create NAME`"),
    ("tenant", &["add", "new"], "use `meridian tenant create NAME`"),
    (
        "flag",
        &["show", "get", "describe"],
        "use `meridian flag explain` for a user, `meridian config get APPLICATION/flags` for the definitions",
    ),
    ("flag", &["enable", "toggle"], "use `meridian flag on`"),
    ("flag", &["disable", "kill"], "use `meridian flag off`"),
    ("flag", &["delete", "rm", "archive"], "use `meridian flag remove`"),
    ("secret", &["set", "write", "create", "add"], "use `meridian secret put APPLICATION/NAME`"),
    ("secret", &["read", "print"], "use `meridian secret get APPLICATION/NAME`"),
    ("secret", &["rm", "remove"], "use `meridian secret delete APPLICATION/NAME`"),
    ("secret", &["destroy"], "use `meridian secret delete APPLICATION/NAME --permanently`"),
    ("secret", &["undelete"], "use `meridian secret restore APPLICATION/NAME`"),
    ("secret", &["history"], "use `meridian secret versions APPLICATION/NAME`"),
    ("rollout", &["status", "describe"], "use `meridian rollout show CHANGE`"),
    ("rollout", &["undo", "cancel", "stop"], "use `meridian rollout abort CHANGE`"),
    ("rollout", &["history"], "use `meridian rollout list --all`"),
    ("snapshot", &["inspect", "info", "verify"], "use `meridian snapshot status FILE`"),
    ("label", &["create", "add", "new"], "use `meridian label set NAME`"),
    ("label", &["rm", "remove"], "use `meridian label delete NAME`"),
    ("freeze", &["create", "add", "new", "start"], "use `meridian freeze set NAME`"),
    ("freeze", &["rm", "remove", "stop", "end", "off"], "use `meridian freeze delete NAME`"),
    ("env", &["rm", "remove"], "use `meridian env delete NAME`"),
    ("env", &["set", "update", "edit"], "use `meridian env change NAME`"),
    ("app", &["rm", "remove"], "use `meridian app delete NAME`"),
    ("app", &["set", "update", "edit"], "use `meridian app change NAME`"),
    ("tenant", &["rm", "remove"], "use `meridian tenant delete NAME`"),
    ("tenant", &["set", "update", "edit"], "use `meridian tenant quota NAME`"),
    ("schema", &["create", "add", "set", "register"], "use `meridian schema put NAME`"),
    ("schema", &["get"], "use `meridian schema show NAME`"),
    ("schema", &["rm", "remove"], "use `meridian schema delete NAME`"),
    ("rotation", &["create", "add"], "use `meridian rotation set`"),
    ("incident", &["create", "new", "declare"], "use `meridian incident open`"),
    ("alert", &["ack"], "use `meridian alert acknowledge`"),
    ("backup", &["create", "save"], "use `meridian backup now`"),
    ("", &["unseal"], "use `meridian keys unseal`"),
];

/// Verbs of other tools, and the names of commands with the same meaning, the best one first.
const VERBS: &[(&[&str], &[&str])] = &[
    (
        &["create", "add", "new", "put", "set", "write", "make"],
        &["create", "add", "put", "set", "issue"],
    ),
    (
        &["delete", "del", "rm", "remove", "destroy", "unset", "drop"],
        &["delete", "remove", "unset", "revoke", "withdraw"],
    ),
    (&["list", "ls", "get", "status"], &["list", "status", "show"]),
    (
        &["show", "describe", "get", "read", "view", "inspect", "info"],
        &["show", "get", "status", "list"],
    ),
    (
        &["update", "edit", "patch", "change", "modify", "set"],
        &["change", "update", "edit", "set", "put"],
    ),
];

/// The objects of commands with abbreviated names.
const LONG_NAMES: &[(&str, &str)] = &[("environment", "env"), ("application", "app")];

/// Options of etcdctl, kubectl, Vault and Terraform that have another name here.
const OPTIONS: &[(&str, &str)] = &[
    ("-w", "output"),
    ("--write-out", "output"),
    ("--command-timeout", "timeout"),
    ("-n", "tenant"),
    ("--namespace", "tenant"),
    ("--context", "endpoints"),
    ("--server", "endpoints"),
    ("--address", "endpoints"),
    ("--environment", "env"),
    ("--filename", "file"),
    ("--json", "output"),
    ("--force", "yes"),
    ("--auto-approve", "yes"),
    ("-y", "yes"),
];

/// What replaces an option of other tools: the command, the options, and the suggestion.
const ABSENT_OPTIONS: &[(&str, &[&str], &str)] = &[
    ("kv put", &["--expire", "--expires"], "use --ttl TIME, such as --ttl 10m"),
    (
        "kv put",
        &["--env", "-e"],
        "keys have no environments; use `meridian config set APPLICATION/DOCUMENT /PATH VALUE --env NAME`",
    ),
    (
        "kv get",
        &["--env", "-e"],
        "keys have no environments; use `meridian config get APPLICATION/DOCUMENT --env NAME`",
    ),
    (
        "kv del",
        &["--env", "-e"],
        "keys have no environments; use `meridian config unset APPLICATION/DOCUMENT /PATH --env NAME`",
    ),
];

/// What to do with a value that a command does not accept without an option.
const MISPLACED_VALUES: &[(&str, &str)] = &[
    (
        "secret put",
        "pass the value on standard input or with --file, so that it does not stay in the history of the shell",
    ),
    (
        "config rollback",
        "--to names a time, revision or label, and a document, --application or --env limits the rollback; \
         `meridian change revert CHANGE` undoes one change, and `meridian config history` lists them",
    ),
    (
        "config diff",
        "name the environments with options: `meridian config diff APPLICATION/DOCUMENT --env staging --against prod`",
    ),
    ("flag evaluate", "--targeting-key names the user or service"),
    ("flag explain", "--targeting-key names the user or service"),
];

/// Values of --output in other tools that are values of --format here.
const CONTENT_FORMATS: [&str; 4] = ["yaml", "toml", "properties", "env"];

/// Completes the error for an invalid command line, or the help that was requested. `whole` is the command of the program.
pub fn complete_error(
    error: clap::Error,
    whole: Command,
    arguments: &[impl AsRef<OsStr>],
) -> clap::Error {
    if error.kind() == ErrorKind::InvalidSubcommand
        && let Some(page) = help::common_options(arguments)
    {
        return page;
    }
    let error = variables::name_source(error, &whole, arguments);
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            help::requested(whole, arguments).unwrap_or(error)
        }
        ErrorKind::InvalidValue => suggest_format(error, whole, arguments),
        // A surplus word can be taken for an optional argument, such as the document of a rollback.
        ErrorKind::ValueValidation => {
            match quoted_time(&error, arguments).or_else(|| separate_name(&error, arguments)) {
                Some(text) => with_tip(error, text),
                None => complete_message(error, whole, arguments),
            }
        }
        _ => complete_message(error, whole, arguments),
    }
}

/// Adds the usage in the help and suggestions.
fn complete_message(
    error: clap::Error,
    mut whole: Command,
    arguments: &[impl AsRef<OsStr>],
) -> clap::Error {
    let Some(ContextValue::StyledStr(usage)) = error.get(ContextKind::Usage) else {
        return error;
    };
    let name = command_of(&usage.to_string());
    whole.build();
    let mut command = &mut whole;
    for word in name.split_whitespace() {
        let Some(found) = command.find_subcommand_mut(word) else {
            return error;
        };
        command = found;
    }
    if let Some(text) = missing_separator(&name, &error, arguments) {
        return with_tip(show_whole_usage(error, command), text);
    }
    match error.kind() {
        ErrorKind::InvalidSubcommand => suggest_command(error, &name, command, arguments),
        ErrorKind::UnknownArgument => {
            let mut error = show_whole_usage(error, command);
            if let Some(text) = absent_option(&name, arguments) {
                error.remove(ContextKind::SuggestedArg);
                return with_tip(error, text.into());
            }
            match quoted_time(&error, arguments) {
                Some(text) => with_tip(error, text),
                None => suggest_argument(error, &name, command),
            }
        }
        ErrorKind::ArgumentConflict => suggest_environment(show_whole_usage(error, command)),
        _ => show_whole_usage(error, command),
    }
}

/// Replaces the usage in an error by the one in the help. clap's own lists every option that a variable has set, such as
/// --endpoints, as if the command needed it.
fn show_whole_usage(mut error: clap::Error, command: &mut Command) -> clap::Error {
    let usage = ContextValue::StyledStr(command.render_usage());
    error.insert(ContextKind::Usage, usage);
    error
}

/// Adds a suggestion to the error for an unknown command below `parent`.
fn suggest_command(
    mut error: clap::Error,
    parent_name: &str,
    parent: &Command,
    arguments: &[impl AsRef<OsStr>],
) -> clap::Error {
    let typed = match error.get(ContextKind::InvalidSubcommand) {
        Some(ContextValue::String(name)) => name.clone(),
        _ => return error,
    };
    error.remove(ContextKind::SuggestedSubcommand);
    let mut words = arguments.iter().filter_map(|word| word.as_ref().to_str());
    let next = words.find(|word| *word == typed).and(words.next());
    let typed = typed.to_ascii_lowercase();
    let path = |names: &[&str]| {
        let names = ["meridian", parent_name].into_iter().chain(names.iter().copied());
        let names = names.filter(|name| !name.is_empty());
        names.collect::<Vec<_>>().join(" ")
    };
    let after_object = next.and_then(|object| {
        let object = named(parent, object)?;
        // `meridian keys` is about encryption, but `list keys` hardly is.
        if object.get_name() == "keys" {
            return suggestion("keys", &typed).map(Into::into);
        }
        let verb = with_same_meaning(object, &typed)?;
        let command = path(&[object.get_name(), verb]);
        Some(format!("the object comes before the verb: `{command}`"))
    });
    if let Some(text) = after_object.or_else(|| suggestion(parent_name, &typed).map(Into::into)) {
        return with_tip(error, text);
    }
    if let Some(verb) = with_same_meaning(parent, &typed) {
        return with_tip(error, format!("use `{}`", path(&[verb])));
    }
    let all = || {
        let all = parent.get_subcommands().filter(|command| !command.is_hide_set());
        all.map(Command::get_name).filter(|name| *name != "help")
    };
    let meant = named(parent, &typed).map(Command::get_name);
    let meant = meant.or_else(|| all().find(|name| is_typing_mistake(&typed, name)));
    if let Some(meant) = meant {
        let meant = ContextValue::String(meant.into());
        error.insert(ContextKind::SuggestedSubcommand, meant);
    } else if !parent_name.is_empty() {
        let all = all().collect::<Vec<_>>().join(", ");
        error = with_tip(error, format!("the commands are {all}"));
    }
    error
}

fn with_tip(mut error: clap::Error, text: String) -> clap::Error {
    let tip = ContextValue::StyledStrs(vec![StyledStr::from(text)]);
    error.insert(ContextKind::Suggested, tip);
    error
}

/// The command for an object, which may be in the plural or not abbreviated.
fn named<'a>(parent: &'a Command, object: &str) -> Option<&'a Command> {
    let singular = object.strip_suffix('s').unwrap_or(object);
    let long = LONG_NAMES.iter().find(|(long, _)| *long == singular);
    let short = long.map_or(singular, |(_, short)| *short);
    [object, short].into_iter().find_map(|name| parent.find_subcommand(name))
}

/// The name of a command whose verb means the same as `typed`.
fn with_same_meaning(parent: &Command, typed: &str) -> Option<&'static str> {
    let has = |name: &&&str| parent.find_subcommand(name).is_some();
    let families = VERBS.iter().filter(|(verbs, _)| verbs.contains(&typed));
    let mut found = families.filter_map(|(_, names)| names.iter().find(has));
    found.next().copied()
}

/// The suggestion for `run` without `--`, and for `--propose NAME` without `=`.
fn missing_separator(
    command: &str,
    error: &clap::Error,
    arguments: &[impl AsRef<OsStr>],
) -> Option<String> {
    let mut words = arguments.iter().filter_map(|word| word.as_ref().to_str());
    if command == "run" {
        let text = "the command comes after two hyphens: `meridian run shop -- npm start`";
        return words.all(|word| word != "--").then(|| text.into());
    }
    separate_name(error, arguments)
}

/// The suggestion for `--propose NAME` without `=`.
fn separate_name(error: &clap::Error, arguments: &[impl AsRef<OsStr>]) -> Option<String> {
    let words = arguments.iter().filter_map(|word| word.as_ref().to_str());
    let name = words.skip_while(|word| *word != "--propose").nth(1)?;
    let is_surplus = error.kind() == ErrorKind::UnknownArgument || is_about(error, name);
    (is_surplus && !name.starts_with('-'))
        .then(|| format!("the name of a change needs an equals sign: --propose={name}"))
}

/// Whether an error rejects this word, as an unknown argument or as a value.
fn is_about(error: &clap::Error, word: &str) -> bool {
    let mut parts = [ContextKind::InvalidArg, ContextKind::InvalidValue].into_iter();
    parts.any(|kind| matches!(error.get(kind), Some(ContextValue::String(typed)) if typed == word))
}

/// The suggestion from [`ABSENT_OPTIONS`]. The error may be about another word, because a value can begin with hyphens.
fn absent_option(command: &str, arguments: &[impl AsRef<OsStr>]) -> Option<&'static str> {
    let mut names = arguments.iter().filter_map(|word| word.as_ref().to_str()?.split('=').next());
    names.find_map(|name| {
        let found = ABSENT_OPTIONS.iter().find(|it| it.0 == command && it.1.contains(&name));
        found.map(|(_, _, text)| *text)
    })
}

/// The suggestion for a time such as `--to 2h ago` without quotation marks.
fn quoted_time(error: &clap::Error, arguments: &[impl AsRef<OsStr>]) -> Option<String> {
    let ago = is_about(error, "ago");
    let words: Vec<&str> = arguments.iter().filter_map(|word| word.as_ref().to_str()).collect();
    let at = words.iter().position(|word| *word == "ago").filter(|_| ago)?;
    let before = words.get(at.checked_sub(1)?)?;
    Some(match before.split_once('=') {
        Some((option, length)) => {
            format!("write the time as one argument: {option}=\"{length} ago\"")
        }
        None => format!("write the time as one argument: \"{before} ago\""),
    })
}

/// Adds a suggestion if a layer was named by several places. A layer has one place, but an environment can be for one region.
fn suggest_environment(error: clap::Error) -> clap::Error {
    let mut names = String::new();
    for kind in [ContextKind::InvalidArg, ContextKind::PriorArg] {
        match error.get(kind) {
            Some(ContextValue::String(name)) => names += name,
            Some(ContextValue::Strings(all)) => names += &all.concat(),
            _ => {}
        }
    }
    if !(names.contains("--env") && names.contains("--region")) {
        return error;
    }
    let tip = "a layer has one place. For one region of one environment, create an environment that inherits from it, such as \
               `meridian env create prod-eu --parent prod`, and let the instances of this region use it";
    with_tip(error, tip.into())
}

/// Adds a suggestion to the error for an unknown option of `command`, or a value too many. `path` is its name with those of its
/// parents.
fn suggest_argument(mut error: clap::Error, path: &str, command: &Command) -> clap::Error {
    let typed = match error.get(ContextKind::InvalidArg) {
        Some(ContextValue::String(option)) => option.clone(),
        _ => return error,
    };
    if !typed.starts_with('-') {
        let misplaced = MISPLACED_VALUES.iter().find(|(command, _)| *command == path);
        let text = misplaced.map(|(_, text)| (*text).to_owned());
        return match text.or_else(|| named_instead(command, &typed)) {
            Some(text) => with_tip(error, text),
            None => error,
        };
    }
    let equivalent = OPTIONS.iter().find(|(option, _)| *option == typed);
    let mut names = command.get_arguments().filter_map(Arg::get_long);
    let meant = names.find(|name| match (equivalent, typed.strip_prefix("--")) {
        (Some((_, meant)), _) => name == meant,
        (None, Some(typed)) => is_typing_mistake(typed, name),
        (None, None) => false,
    });
    if let Some(meant) = meant
        && (equivalent.is_some() || error.get(ContextKind::SuggestedArg).is_none())
    {
        let meant = ContextValue::String(format!("--{meant}"));
        error.insert(ContextKind::SuggestedArg, meant);
    }
    if typed.starts_with("--") || error.get(ContextKind::SuggestedArg).is_some() {
        // clap proposes to pass the option as a value.
        error.remove(ContextKind::Suggested);
    }
    error
}

/// The option for a value that `command` does not accept without one.
fn named_instead(command: &Command, typed: &str) -> Option<String> {
    let mut options = command.get_arguments().filter(|arg| arg.get_long().is_some());
    if let Some(required) = options.find(|arg| arg.is_required_set()) {
        return Some(format!("use --{} {typed}", required.get_long()?));
    }
    let mut names = command.get_arguments().filter_map(Arg::get_long);
    names.find(|name| *name == "env")?;
    let is_for_documents = command.get_positionals().any(|arg| arg.get_id() == "path");
    Some(if is_for_documents {
        "a document is APPLICATION/DOCUMENT, and --env names the environment".into()
    } else {
        "--env names the environment".into()
    })
}

/// Adds a suggestion to the error for `--output yaml`, if the command has the option --format.
fn suggest_format(
    error: clap::Error,
    mut whole: Command,
    arguments: &[impl AsRef<OsStr>],
) -> clap::Error {
    let text = |kind| match error.get(kind) {
        Some(ContextValue::String(text)) => text.as_str(),
        _ => "",
    };
    let value = text(ContextKind::InvalidValue);
    if !text(ContextKind::InvalidArg).starts_with("--output") || !CONTENT_FORMATS.contains(&value) {
        return error;
    }
    whole.build();
    // The error does not say for which command it is.
    let words = arguments.iter().skip(1);
    let command = words
        .fold(&whole, |command, word| command.find_subcommand(word.as_ref()).unwrap_or(command));
    let mut names = command.get_arguments().filter_map(Arg::get_long);
    if names.any(|name| name == "format") {
        let tip = format!("use --format {value} for the format of the content");
        return with_tip(error, tip);
    }
    error
}

/// Whether one letter is missing, added or wrong, or two neighbours are exchanged.
fn is_typing_mistake(typed: &str, name: &str) -> bool {
    let (mut typed, mut name) = (typed.as_bytes(), name.as_bytes());
    while let ([a, typed_rest @ ..], [b, name_rest @ ..]) = (typed, name)
        && a == b
    {
        (typed, name) = (typed_rest, name_rest);
    }
    while let ([typed_rest @ .., a], [name_rest @ .., b]) = (typed, name)
        && a == b
    {
        (typed, name) = (typed_rest, name_rest);
    }
    match (typed, name) {
        ([a, b], [c, d]) => a == d && b == c,
        _ => typed.len() <= 1 && name.len() <= 1,
    }
}

fn suggestion(parent: &str, typed: &str) -> Option<&'static str> {
    SYNONYMS
        .iter()
        .find(|(command, names, _)| *command == parent && names.contains(&typed))
        .map(|(_, _, suggestion_text)| *suggestion_text)
}

/// The command in a usage text: `kv` of `Usage: meridian kv [OPTIONS] <COMMAND>`.
fn command_of(usage: &str) -> String {
    let words = usage.split_whitespace().skip_while(|word| *word != "meridian");
    let words = words.skip(1).take_while(|word| !word.starts_with(['[', '<', '-']));
    words.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::expect_used, reason = "tests")]

    use super::*;
    use crate::tests::command;

    fn error_message(line: &str) -> String {
        let words: Vec<_> = line.split(' ').collect();
        let error = command().try_get_matches_from(&words).expect_err(line);
        complete_error(error, command(), &words).to_string()
    }

    #[test]
    fn the_usage_in_an_error_is_that_of_the_help() {
        let message = error_message("meridian config get --endpoints http://a:1 --tenant t");
        let usage = "Usage: meridian config get [OPTIONS] <PATH> [POINTER]\n";
        assert!(message.contains(usage), "{message}");
        let message = error_message("meridian --endpoints http://a:1 kv put");
        assert!(message.contains("<KEY> [VALUE]"), "{message}");
        // The program file can have any name.
        let message = error_message("/opt/meridian-1.2 config get --evn prod");
        assert!(message.contains(usage) && message.contains("'--env'"), "{message}");
    }

    #[test]
    fn unknown_commands_of_other_tools_get_a_suggestion() {
        for (line, suggested) in [
            ("meridian undo", "meridian change revert"),
            ("meridian --tenant undo undo c1", "meridian change revert"),
            ("meridian kv set a b", "meridian kv put"),
            ("meridian access role add r", "meridian access role put"),
            ("meridian config undo c1", "meridian change revert"),
            ("meridian get envs", "`meridian env list`"),
            ("meridian create env prod", "`meridian env create`"),
            ("meridian delete secret shop/db", "`meridian secret delete`"),
            ("meridian secret undelete shop/db", "`meridian secret restore"),
            ("meridian secret history shop/db", "`meridian secret versions"),
            ("meridian secret destroy shop/db", "--permanently`"),
            ("meridian get greeting", "meridian kv get"),
            ("meridian env describe prod", "`meridian env list`"),
            ("meridian access user show ann", "`meridian access user list`"),
            ("meridian access grant list", "the commands are add, remove"),
            ("meridian environments", "exists: 'env'"),
            ("meridian secrets list", "exists: 'secret'"),
            ("meridian keys list", "`meridian kv get PREFIX --prefix --keys-only`"),
            ("meridian list keys", "`meridian kv get PREFIX --prefix --keys-only`"),
            ("meridian cluster status", "`meridian status`"),
            ("meridian ui", "/ui/"),
        ] {
            let message = error_message(line);
            assert!(message.contains(suggested), "{line}: {message}");
        }
        let message = error_message("meridian xyzzy");
        assert!(!message.contains("tip:"), "{message}");
    }

    #[test]
    fn values_without_their_option_get_a_suggestion() {
        for (line, suggested) in [
            ("meridian apply conf", "use --file conf"),
            ("meridian config get a/b prod", "--env names the environment"),
            ("meridian config get a b", "APPLICATION/DOCUMENT"),
            ("meridian secret put checkout/db s3cret", "standard input or with --file"),
            ("meridian flag evaluate checkout new-basket ann", "--targeting-key"),
            ("meridian config rollback --to 1m ago", "\"1m ago\""),
            ("meridian config diff a/b --to=2h ago", "--to=\"2h ago\""),
            (
                "meridian config set a/b /c 1 --env prod --region eu",
                "`meridian env create prod-eu --parent prod`",
            ),
            (
                "meridian config unset a/b --region eu --env prod",
                "`meridian env create prod-eu --parent prod`",
            ),
            ("meridian config get a/b -o yaml", "use --format yaml"),
            ("meridian config rollback --to 3 --propose back", "--propose=back"),
            ("meridian config rollback shop/settings 3", "`meridian change revert CHANGE`"),
            ("meridian config diff a/b staging prod", "--env staging --against prod"),
            ("meridian kv put k v --expire 60", "use --ttl"),
            ("meridian kv put k --expire 60", "use --ttl"),
            ("meridian kv put --expire 60 k v", "use --ttl"),
        ] {
            let message = error_message(line);
            assert!(message.contains(suggested), "{line}: {message}");
        }
        let message = error_message("meridian status -o yaml");
        assert!(!message.contains("--format"), "{message}");
    }

    #[test]
    fn typing_mistakes_get_a_suggestion() {
        for (line, meant) in [
            ("meridian statsu", "'status'"),
            ("meridian config gte a/b", "'get'"),
            ("meridian en list", "'env'"),
            ("meridian config get a/b --evn prod", "'--env'"),
            ("meridian config get a/b --envi prod", "'--env'"),
            ("meridian config get a/b --tenat t", "'--tenant'"),
            ("meridian kv get a -w json", "'--output'"),
            ("meridian kv get a --namespace t", "'--tenant'"),
        ] {
            let message = error_message(line);
            let tip = message.lines().find(|line| line.contains("tip:"));
            assert!(tip.is_some_and(|tip| tip.contains(meant)), "{message}");
        }
        let message = error_message("meridian config get a/b --xyzzy");
        assert!(!message.contains("similar"), "{message}");
    }

    /// A synonym must not hide a command, and the commands that it suggests must exist.
    #[test]
    fn suggested_commands_exist_and_no_synonym_is_a_command() {
        let mut command = command();
        command.build();
        let find = |path: &str| {
            let mut at = &command;
            for name in path.split(' ').filter(|name| !name.is_empty()) {
                at = at.find_subcommand(name)?;
            }
            Some(at)
        };
        for (parent, names, suggestion_text) in SYNONYMS {
            let command = find(parent).expect(parent);
            for name in *names {
                assert!(command.find_subcommand(name).is_none(), "{parent} {name}");
            }
            for suggested in
                suggestion_text.split('`').filter_map(|text| text.strip_prefix("meridian "))
            {
                let words = suggested.split(' ');
                let words =
                    words.take_while(|word| word.starts_with(|c: char| c.is_ascii_lowercase()));
                let path = words.collect::<Vec<_>>().join(" ");
                let known =
                    ["server", "dev", "help options"].contains(&&*path) || find(&path).is_some();
                assert!(known, "{suggestion_text}: {path}");
            }
        }
    }
}
