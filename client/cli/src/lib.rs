//! The command line: `meridian COMMAND [SUBCOMMAND]`, for people at terminals and for programs.
//!
//! ```text
//! arguments -> command (one file per command) -> client calls -> Out (simple, table or json)
//!                                                                |
//!                                                                '-> Failure: exit code, what happened, what to do next
//! ```
//!
//! Only results go to standard output; errors, hints and progress go to standard error. Programs can rely on the fields
//! of `-o json`, on the exit codes below, and on the `simple` format, which prints keys and values as raw bytes.

#[macro_use]
pub mod notes;

pub mod archive;
mod arguments;
mod child;
mod clients;
mod connection;
mod details;
mod exceptions;
pub mod failure;
mod global_options;
mod guard;
mod host_records;
pub mod out;
mod output_format;
pub mod password;
mod plain;
mod table;
mod terminal;
mod variables;

mod elect;
mod kv;
mod lease;
mod lock;
mod txn;
mod watch;

mod access;
mod alert;
mod approval;
mod audit;
mod auth;
mod backup;
mod backup_keys;
mod break_glass;
mod certificate;
mod cluster;
pub mod drill;
mod encryption;
mod halt;
pub mod init;
mod login;
pub mod recover;
pub mod snapshot;
pub mod tenant;

mod agent;
mod change;
mod compliance;
mod config;
mod cost;
pub mod demo;
mod drift;
mod env;
mod experiment;
mod files;
mod flag;
mod forecast;
mod freeze_and_label;
mod import;
mod incident;
mod instances;
mod rollout;
mod rotation;
mod run;
mod runs;
mod schema;
mod secret;
mod slo;
mod subject;

#[cfg(test)]
mod tests;

use std::io::IsTerminal as _;
use std::process::ExitCode;

use clap::{ArgMatches, Args, Command, FromArgMatches as _, Subcommand};
use failure::Failure;
use global_options::GlobalOptions;
use out::Out;

pub use self::arguments::help::examples;
pub use self::arguments::synonyms::complete_error;
pub use self::arguments::usage_error::report_usage;
pub use self::child::run_if_watchdog;
pub use self::run::start_if_reporter;

/// Exit codes, shown by `meridian help options`.
pub const EXIT_CODES: &str = "\
Exit codes:
  0  success
  1  rejected, or another error
  2  invalid command or option; nothing was sent
  3  the key, lease, member, tenant or snapshot does not exist
  4  no member could serve the request in time; nothing was changed
  5  the outcome of a write is unknown: read before you repeat it";

// All commands. A doc comment on this enum would replace the description of the program in `--help`.
#[derive(Debug, Subcommand)]
#[allow(clippy::large_enum_variant, reason = "there is one per process")]
enum Commands {
    /// Put, get and delete keys; list, compare and restore their versions
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Kv(WithGlobalOptions<kv::Kv>),
    /// Print the changes of keys as they happen
    Watch(WithGlobalOptions<watch::Watch>),
    /// Run a transaction on keys
    ///
    /// Without options, the transaction is read from standard input in etcdctl's format: conditions, an empty line,
    /// requests to run if all conditions hold, an empty line, requests to run otherwise.
    ///
    /// A condition compares the value, version (ver), create revision (create, c), mod revision (mod, m) or lease of a
    /// key with = != < or >, for example: mod("key1") > "0"
    ///
    /// Requests are put, get and del with the options of `meridian kv`, for example: put key1 "new value"
    Txn(WithGlobalOptions<txn::Txn>),
    /// Grant, revoke and renew leases
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Lease(WithGlobalOptions<lease::Lease>),
    /// Acquire a lock, or run a command while holding it
    ///
    /// Without a command, the lock is held until interrupted. A command receives MERIDIAN_LOCK_KEY and
    /// MERIDIAN_LOCK_TOKEN, a fencing token that is greater than those of all earlier holders. Signals are forwarded to
    /// the command, and its exit code is returned (128 plus the signal number if a signal ended it). If the lock is
    /// lost, the command is killed.
    Lock(WithGlobalOptions<lock::Lock>),
    /// Take part in a leader election, or observe one
    Elect(WithGlobalOptions<elect::Elect>),
    /// Manage tenants and their quotas
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Tenant(WithGlobalOptions<tenant::Tenant>),
    /// Read, write, explain, compare and roll back documents
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Config(WithGlobalOptions<config::Config>),
    /// Manage environments
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Env(WithGlobalOptions<env::Env>),
    /// Manage applications
    #[command(subcommand_required = true, arg_required_else_help = true)]
    App(WithGlobalOptions<env::App>),
    /// Manage schemas and their bindings
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Schema(WithGlobalOptions<schema::Schema>),
    /// Create, roll out, explain, enable and disable feature flags
    ///
    /// A flag is named APPLICATION/FLAG. `rollout` and `rule` decide which users get the variant `on`. `off` disables a flag for everybody,
    /// and `on` enables it again, so that its rules apply.
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Flag(WithGlobalOptions<flag::Flag>),
    /// Measure which variant of a feature flag is better
    ///
    /// An experiment compares the variants between which a rule splits the users. Results are valid whenever you look at them.
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Experiment(WithGlobalOptions<experiment::Experiments>),
    /// Store, print, rotate and roll back secrets, and manage the keys that encrypt them
    ///
    /// Documents refer to a secret with ${secret:APPLICATION/NAME}. Services receive its value with the document.
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Secret(WithGlobalOptions<secret::Secrets>),
    /// Roll out a pending change to some instances first
    ///
    /// Selected instances use the new values before they are committed, so aborting a rollout has nothing to undo.
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Rollout(WithGlobalOptions<rollout::Rollouts>),
    /// Replace the credentials behind secrets, on a schedule or now
    ///
    /// The leader creates a new credential, makes its target accept it, and then makes it the current value of the secret.
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Rotation(WithGlobalOptions<rotation::Rotations>),
    /// Propose, approve, apply and revert configuration changes
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Change(WithGlobalOptions<change::Change>),
    /// Manage freeze windows: periods without configuration changes
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Freeze(WithGlobalOptions<freeze_and_label::Freeze>),
    /// Manage labels: names for revisions of the configuration
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Label(WithGlobalOptions<freeze_and_label::Label>),
    /// Show what applying a directory of configuration would change
    #[command(long_about = files::LAYOUT)]
    Plan(WithGlobalOptions<files::Plan>),
    /// Apply a directory of configuration to the cluster
    #[command(long_about = files::LAYOUT)]
    Apply(WithGlobalOptions<files::Apply>),
    /// Write the configuration of the cluster to a directory
    #[command(long_about = files::LAYOUT)]
    Export(WithGlobalOptions<files::Export>),
    /// Check a directory of configuration without a cluster
    #[command(long_about = files::LAYOUT)]
    Validate(WithGlobalOptions<files::Validate>),
    /// Import configuration from files, etcd or Consul
    Import(WithGlobalOptions<import::Import>),
    /// Run a command with configuration and secrets as environment variables
    ///
    /// An application stands for all its documents and secrets. The value at /db/max-pool becomes DB_MAX_POOL: the path
    /// in capitals, joined by `_`. Characters that are not letters or digits become `_`, and list items are numbered.
    /// In an application, names from env files and names of secrets without a `/` stay as they are, and two sources of
    /// one name are an error. If only documents are named, later ones override earlier ones.
    ///
    /// MERIDIAN_ENVIRONMENT and MERIDIAN_REGION apply unless --env and --region are given.
    ///
    /// The command replaces the `meridian` process, so signals, output and exit code are its own. With
    /// --restart-on-change, and as process 1, `meridian` stays the parent. It then forwards signals, stops all processes
    /// that the command has started, and returns the command's exit code (128 plus the number of a fatal signal).
    Run(WithGlobalOptions<run::Run>),
    /// Keep configuration files up to date, and serve documents over HTTP on this host
    ///
    /// The agent's configuration lists the files, their documents or templates, and the command or signal that follows
    /// a change; docs/run-and-agent.md describes it. Each file is replaced atomically and readable by its owner only,
    /// unless `mode` says otherwise. If a template fails, the error is reported and the old file stays.
    ///
    /// With the section [http], services in any language read documents, flags and secrets from the agent, even while the
    /// whole cluster is unreachable; see docs/agent-endpoint.md.
    Agent(WithGlobalOptions<agent::Agent>),
    /// Show which instances use which configuration
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Instances(WithGlobalOptions<instances::Instances>),
    /// Compare the declared configuration with instances, files or an environment
    ///
    /// Without options, the command lists running instances that use other content than the declared one. --file compares the
    /// cluster with a directory, and --env with --against two environments.
    ///
    /// Documents are compared by value, after adding the defaults of their schemas. Differences that are expected can be listed
    /// in the document `drift-exceptions` of the application; docs/instances.md describes it.
    Drift(WithGlobalOptions<drift::Drift>),
    /// Set up a new cluster: certificates, keys, an administrator, retention and backups
    ///
    /// Writes a recovery file with all secrets, and from it the files for the hosts or for the Helm chart. Asks for what the options
    /// do not say, and sends nothing. After the members have started, `meridian init finish` does the rest. A second run writes
    /// missing files again, and replaces no key or certificate. docs/first-day.md has all steps.
    Init(WithGlobalOptions<init::Init>),
    /// Log in through the web console, as the person who is signed in there
    ///
    /// Shows a link and a code, which you confirm in the console. Address and session are stored in
    /// ~/.local/state/meridian/logins.json (below XDG_STATE_HOME, if it is set). Later commands without --endpoints and without
    /// other credentials use them. The session ends with the sign-in of the browser, after twelve hours at the latest.
    Login(WithGlobalOptions<login::Login>),
    /// End the session of `meridian login` on all members, and forget it
    Logout(WithGlobalOptions<login::Logout>),
    /// Enable and disable authentication
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Auth(WithGlobalOptions<auth::Auth>),
    /// Manage roles, grants, users, tokens and policies; explain permissions
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Access(WithGlobalOptions<access::Access>),
    /// Create the certificates of members and clients
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Certificate(WithGlobalOptions<certificate::Certificate>),
    /// Emergency access with shares or on the host of a member, when no administrator is available
    #[command(subcommand_required = true, arg_required_else_help = true)]
    BreakGlass(WithGlobalOptions<break_glass::BreakGlass>),
    /// List, add, promote, update and remove members; move leadership
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Member(WithGlobalOptions<cluster::member::Member>),
    /// Check whether members can be stopped without losing the quorum
    ///
    /// These commands ask the metrics ports of the members, and need no credentials. The Helm chart runs them in its hooks.
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Quorum(WithGlobalOptions<cluster::quorum::Quorum>),
    /// Show and set in which regions members vote, and where the leader should be
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Placement(WithGlobalOptions<cluster::placement::Placement>),
    /// Show what tenants use and what it costs
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Cost(WithGlobalOptions<cost::Cost>),
    /// Halt all automation: scheduled changes, rotations, runbooks, the placement of members
    ///
    /// Afterwards nothing changes the configuration or the members without the request of a user. With --tenant, only one
    /// tenant is halted. docs/incidents.md lists what continues.
    Halt(WithGlobalOptions<halt::Halt>),
    /// Continue automation after a halt
    ///
    /// Scheduled changes that became due before the end of the halt are listed, and not applied.
    Resume(WithGlobalOptions<halt::Resume>),
    /// Record incidents: severity, people, notes, timeline and report
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Incident(WithGlobalOptions<incident::Incidents>),
    /// Execute prepared steps: changes, requests, checks, and the work of people
    ///
    /// Runbooks are documents with the catalogue's schema `recovery-procedures`. docs/incidents.md describes them.
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Runbook(WithGlobalOptions<runs::Runbook>),
    /// Run chaos experiments: start a fault while conditions hold, and end it at once when one is violated
    ///
    /// Experiments are in documents with the catalogue's schema `chaos-experiments`. docs/incidents.md describes them.
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Chaos(WithGlobalOptions<runs::Chaos>),
    /// Show the state of members, and what is missing for production
    Status(WithGlobalOptions<cluster::status::Status>),
    /// Show and finish an upgrade of the members
    ///
    /// Until an upgrade is finished, the earlier version can be started again, and features with new record formats wait.
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Upgrade(WithGlobalOptions<cluster::upgrade::Upgrade>),
    /// List, acknowledge and silence alerts; show notifications that were not delivered
    ///
    /// Alerts come from the documents alert-thresholds of applications, from the cluster itself, and from Prometheus.
    /// docs/alerts.md describes the documents.
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Alert(WithGlobalOptions<alert::Alerts>),
    /// Forecast load, and let parameters follow the forecast
    ///
    /// Forecasts are defined in the documents predictive-scaling of applications. docs/forecasts.md describes them.
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Forecast(WithGlobalOptions<forecast::ForecastCommand>),
    /// Show objectives of services, their error budgets, and what was reached in a month
    ///
    /// Objectives are defined in the documents sla-targets of applications. docs/service-levels.md describes them.
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Slo(WithGlobalOptions<slo::Slo>),
    /// List and disarm alarms
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Alarm(WithGlobalOptions<cluster::alarm::Alarm>),
    /// Write pending data of members to disk; they return unused space by themselves
    Defrag(WithGlobalOptions<cluster::defrag::Defrag>),
    /// Compare the keys of members by a hash
    Hashkv(WithGlobalOptions<cluster::hashkv::HashKv>),
    /// Configure, watch and verify automatic backups
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Backup(WithGlobalOptions<backup::Backup>),
    /// Manage encryption keys: those of the files of members, and of secrets
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Keys(WithGlobalOptions<encryption::Keys>),
    /// Save, inspect and restore snapshots
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Snapshot(WithGlobalOptions<snapshot::Snapshot>),
    /// Bring back a lost cluster, or an earlier state, from a member, the backups or a snapshot file
    ///
    /// Run it on one stopped member. It compares the data of the member with the backups, shows its plan, and makes the member the
    /// first one of a new cluster: with the most recent data, or that of --at, --index or --snapshot. For hosts that have no files
    /// yet, begin with `meridian init recover`. The old files are kept, and an interrupted command can be repeated.
    /// The other members are asked at their peer URLs: while they have a majority, the command fails.
    ///
    /// The subcommands do the same in steps, and in another directory.
    #[command(arg_required_else_help = true)]
    Recover(WithGlobalOptions<recover::Recover>),
    /// Test a restore from an archive of backups, and report how long it takes and what would be lost
    ///
    /// The newest state, or that of --at, is restored into a temporary directory, loaded as a member does at its start,
    /// read and compared, and deleted. Nothing is sent to the cluster, and nothing that is restored runs.
    Drill(WithGlobalOptions<drill::Drill>),
    /// Erase personal data with a signed certificate, and list what is stored about a person
    ///
    /// Personal values are secrets that were stored with `meridian secret put --subject`. Each person has a key of its own.
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Subject(WithGlobalOptions<subject::Subjects>),
    /// Evaluate controls of SOX, GDPR, PCI DSS, SOC 2 and ISO 27001, and write reports for auditors
    ///
    /// Controls apply where scope tags are set. docs/compliance.md describes results, exceptions and reports.
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Compliance(WithGlobalOptions<compliance::Compliance>),
    /// Search, export and verify the audit trail
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Audit(WithGlobalOptions<audit::Audit>),
    /// Print a completion script for a shell
    ///
    /// bash: `source <(meridian completion bash)`
    ///
    /// zsh: `meridian completion zsh > "${fpath[1]}/_meridian"`
    ///
    /// fish: `meridian completion fish | source`
    Completion(arguments::completion::Completion),
}

/// All commands by their heading in `meridian --help` and in the reference.
pub const GROUPS: [(&str, &[&str]); 8] = [
    ("Everyday", &["kv", "watch", "status", "dev", "config", "flag", "secret", "login", "logout"]),
    ("Coordinate", &["txn", "lease", "lock", "elect"]),
    ("Organise", &["tenant", "env", "app", "schema"]),
    ("Review and release", &["change", "rollout", "freeze", "label"]),
    ("Keep in files", &["validate", "plan", "apply", "export", "import"]),
    ("Run services", &["run", "agent", "instances", "drift"]),
    (
        "Operate",
        &[
            "init",
            "server",
            "member",
            "quorum",
            "upgrade",
            "certificate",
            "auth",
            "access",
            "break-glass",
            "audit",
            "keys",
            "backup",
            "snapshot",
            "drill",
            "recover",
            "placement",
            "alarm",
            "defrag",
            "hashkv",
            "completion",
        ],
    ),
    (
        "Further features",
        &[
            "experiment",
            "rotation",
            "alert",
            "slo",
            "incident",
            "runbook",
            "chaos",
            "halt",
            "resume",
            "forecast",
            "cost",
            "compliance",
            "subject",
        ],
    ),
];

/// The arguments of a command, and the options that all commands share.
#[derive(Debug, Args)]
#[command(after_help = EXIT_CODES)]
struct WithGlobalOptions<A: Args> {
    #[command(flatten)]
    own: A,
    #[command(flatten)]
    global: GlobalOptions,
}

/// Adds the commands to the program. The shared options may also stand before the command, as in etcdctl.
pub fn augment(command: Command) -> Command {
    let about = command.get_about().cloned();
    // Otherwise it is the name of the program file, which hints and examples do not use.
    let command = command.bin_name("meridian");
    let before = global_options::add_leading_options(command);
    let whole = Commands::augment_subcommands(before).about(about.unwrap_or_default());
    variables::ignore_empty(connection::credentials::add_token_file_option(whole))
}

/// Parses the text of a transaction as `meridian txn` does, without sending anything. The error is the message for the
/// user.
pub fn check_transaction(text: &[u8]) -> Result<(), String> {
    txn::check(text).map_err(|failure| failure.to_text(false))
}

/// Runs the parsed command. `whole` builds the command of the whole program, for completion scripts; `offline` runs commands
/// on files of the storage engine.
pub fn run(
    matches: &ArgMatches,
    whole: fn() -> Command,
    offline: snapshot::RunOffline,
) -> ExitCode {
    let mut command = match Commands::from_arg_matches(matches) {
        Ok(command) => command,
        Err(error) => error.exit(),
    };
    let form = match command.global_options() {
        Some(global) => {
            global.apply_leading_options(matches);
            global.find_credentials(matches);
            global.output_format()
        }
        None => None,
    };

    if form == Some(out::OutputFormat::Json) && !std::io::stderr().is_terminal() {
        notes::hold();
    }
    for ignored in connection::sdk_variables::ignored(matches, whole) {
        note!("meridian: {ignored}");
    }

    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return Failure::io("cannot start", &error).report(None),
    };
    let clients = command.global_options().map(|global| global.clients.clone()).unwrap_or_default();
    let outcome =
        runtime.block_on(command.run(whole, offline)).map_err(|failure| match clients.only() {
            Some(client) => runtime.block_on(arguments::nearest_name::complete(failure, &client)),
            None => failure,
        });
    // Background tasks that still send requests, such as the release of a lock, get a moment to finish.
    runtime.shutdown_timeout(std::time::Duration::from_millis(200));
    match outcome {
        Ok(code) => {
            notes::release();
            code
        }
        Err(failure) => failure.report(form),
    }
}

impl Commands {
    /// The shared options; none for commands that do not use a cluster.
    fn global_options(&mut self) -> Option<&mut GlobalOptions> {
        Some(match self {
            Self::Kv(c) => &mut c.global,
            Self::Watch(c) => &mut c.global,
            Self::Txn(c) => &mut c.global,
            Self::Lease(c) => &mut c.global,
            Self::Lock(c) => &mut c.global,
            Self::Elect(c) => &mut c.global,
            Self::Tenant(c) => &mut c.global,
            Self::Config(c) => &mut c.global,
            Self::Env(c) => &mut c.global,
            Self::App(c) => &mut c.global,
            Self::Schema(c) => &mut c.global,
            Self::Flag(c) => &mut c.global,
            Self::Compliance(c) => &mut c.global,
            Self::Experiment(c) => &mut c.global,
            Self::Secret(c) => &mut c.global,
            Self::Rollout(c) => &mut c.global,
            Self::Rotation(c) => &mut c.global,
            Self::Forecast(c) => &mut c.global,
            Self::Slo(c) => &mut c.global,
            Self::Change(c) => &mut c.global,
            Self::Freeze(c) => &mut c.global,
            Self::Label(c) => &mut c.global,
            Self::Plan(c) => &mut c.global,
            Self::Apply(c) => &mut c.global,
            Self::Export(c) => &mut c.global,
            Self::Validate(c) => &mut c.global,
            Self::Import(c) => &mut c.global,
            Self::Run(c) => &mut c.global,
            Self::Agent(c) => &mut c.global,
            Self::Instances(c) => &mut c.global,
            Self::Drift(c) => &mut c.global,
            Self::Init(c) => &mut c.global,
            Self::Login(c) => &mut c.global,
            Self::Logout(c) => &mut c.global,
            Self::Auth(c) => &mut c.global,
            Self::Access(c) => &mut c.global,
            Self::BreakGlass(c) => &mut c.global,
            Self::Member(c) => &mut c.global,
            Self::Quorum(c) => &mut c.global,
            Self::Placement(c) => &mut c.global,
            Self::Cost(c) => &mut c.global,
            Self::Halt(c) => &mut c.global,
            Self::Resume(c) => &mut c.global,
            Self::Incident(c) => &mut c.global,
            Self::Runbook(c) => &mut c.global,
            Self::Chaos(c) => &mut c.global,
            Self::Status(c) => &mut c.global,
            Self::Upgrade(c) => &mut c.global,
            Self::Alert(c) => &mut c.global,
            Self::Alarm(c) => &mut c.global,
            Self::Defrag(c) => &mut c.global,
            Self::Hashkv(c) => &mut c.global,
            Self::Backup(c) => &mut c.global,
            Self::Keys(c) => &mut c.global,
            Self::Snapshot(c) => &mut c.global,
            Self::Recover(c) => &mut c.global,
            Self::Drill(c) => &mut c.global,
            Self::Subject(c) => &mut c.global,
            Self::Certificate(c) => &mut c.global,
            Self::Audit(c) => &mut c.global,
            Self::Completion(_) => return None,
        })
    }

    async fn run(
        self,
        whole: fn() -> Command,
        offline: snapshot::RunOffline,
    ) -> Result<ExitCode, Failure> {
        match self {
            Self::Kv(c) => {
                let client = c.global.client_with_filter(c.own.is_filtered())?;
                c.own.run(&client, &mut c.global.out()).await
            }
            Self::Watch(c) => {
                let client = c.global.client_with_filter(c.own.is_filtered())?;
                c.own.run(&client, &mut c.global.out()).await
            }
            Self::Txn(c) => c.own.run(&c.global.client()?, &mut c.global.out()).await,
            Self::Lease(c) => c.own.run(&c.global.client()?, &mut c.global.out()).await,
            Self::Lock(c) => c.own.run(&c.global.client()?, &mut c.global.out()).await,
            Self::Elect(c) => c.own.run(&c.global.client()?, &mut c.global.out()).await,
            Self::Tenant(c) => c.own.run(&c.global, offline, &mut c.global.out()).await,
            Self::Config(c) => c.own.run(&c.global.client()?, &mut c.global.out()).await,
            Self::Env(c) => c.own.run(&c.global.client()?, &mut c.global.out()).await,
            Self::App(c) => c.own.run(&c.global.client()?, &mut c.global.out()).await,
            Self::Schema(c) if c.own.is_offline() => c.own.run_offline(&mut c.global.out()),
            Self::Schema(c) => c.own.run(&c.global.client()?, &mut c.global.out()).await,
            Self::Flag(c) if c.own.is_offline() => c.own.run_offline(&mut c.global.out()),
            Self::Flag(c) => c.own.run(&c.global.client()?, &mut c.global.out()).await,
            Self::Compliance(c) => c.own.run(&c.global.client()?, &mut c.global.out()).await,
            Self::Experiment(c) if c.own.is_offline() => c.own.run_offline(&mut c.global.out()),
            Self::Experiment(c) => c.own.run(&c.global.client()?, &mut c.global.out()).await,
            Self::Secret(c) => c.own.run(&c.global.client()?, &mut c.global.out()).await,
            Self::Rollout(c) => c.own.run(&c.global.client()?, &mut c.global.out()).await,
            Self::Rotation(c) => c.own.run(&c.global.client()?, &mut c.global.out()).await,
            Self::Forecast(c) => c
                .own
                .run(&c.global.client()?, &mut c.global.out())
                .await
                .map(|()| ExitCode::SUCCESS),
            Self::Slo(c) => c
                .own
                .run(&c.global.client()?, &mut c.global.out())
                .await
                .map(|()| ExitCode::SUCCESS),
            Self::Change(c) => c.own.run(&c.global.client()?, &mut c.global.out()).await,
            Self::Freeze(c) => c.own.run(&c.global.client()?, &mut c.global.out()).await,
            Self::Label(c) => c.own.run(&c.global.client()?, &mut c.global.out()).await,
            Self::Plan(c) => c.own.run(&c.global.client()?, &mut c.global.out()).await,
            Self::Apply(c) => c.own.run(&c.global.client()?, &mut c.global.out()).await,
            Self::Export(c) => c.own.run(&c.global.client()?, &mut c.global.out()).await,
            Self::Validate(c) => c.own.run(&mut c.global.out()),
            Self::Import(c) => {
                let client = c.global.client()?;
                c.own.run(&c.global, &client, &mut c.global.out()).await
            }
            Self::Run(mut c) => {
                c.own.connection = c.global.variables_for_sdk();
                let client = c.global.client_for_programs(c.own.near.locality())?;
                c.own.run(&c.global, &client).await
            }
            Self::Agent(c) => {
                let client = c.global.client_for_programs(c.own.near.locality())?;
                c.own.run(&client).await
            }
            Self::Instances(c) => c.own.run(&c.global.client()?, &mut c.global.out()).await,
            Self::Drift(c) => c.own.run(&c.global.client()?, &mut c.global.out()).await,
            Self::Init(c) => c.own.run(&c.global, offline, &mut c.global.out()).await,
            Self::Login(c) => c.own.run(&c.global, &mut c.global.out()).await,
            Self::Logout(c) => c.own.run(&c.global, &mut c.global.out()).await,
            Self::Auth(c) => c.own.run(&c.global, &mut c.global.out()).await,
            Self::Access(c) => c.own.run(&c.global, &mut c.global.out()).await,
            Self::BreakGlass(c) => c.own.run(&c.global, &mut c.global.out()).await,
            Self::Member(c) => c.own.run(&c.global.client()?, &mut c.global.out()).await,
            Self::Quorum(c) => c.own.run(&mut c.global.out()).await,
            Self::Placement(c) => c.own.run(&c.global.client()?, &mut c.global.out()).await,
            Self::Cost(c) => c.own.run(&c.global.client()?, &mut c.global.out()).await,
            Self::Halt(c) => c.own.run(&c.global, &mut c.global.out()).await,
            Self::Resume(c) => c.own.run(&c.global, &mut c.global.out()).await,
            Self::Incident(c) => c.own.run(&c.global.client()?, &mut c.global.out()).await,
            Self::Runbook(c) => c.own.run(&c.global.client()?, &mut c.global.out()).await,
            Self::Chaos(c) => c.own.run(&c.global.client()?, &mut c.global.out()).await,
            Self::Status(c) => c.own.run(&c.global, &mut c.global.out()).await,
            Self::Upgrade(c) => c.own.run(&c.global.client()?, &mut c.global.out()).await,
            Self::Alert(c) => c.own.run(&c.global.client()?, &mut c.global.out()).await,
            Self::Alarm(c) => c.own.run(&c.global.client()?, &mut c.global.out()).await,
            Self::Defrag(c) => c.own.run(&c.global.client()?, &mut c.global.out()).await,
            Self::Hashkv(c) => c.own.run(&c.global.client()?, &mut c.global.out()).await,
            Self::Backup(c) => c.own.run(&c.global, offline, &mut c.global.out()).await,
            Self::Keys(c) => c.own.run(&c.global, &mut c.global.out()).await,
            Self::Snapshot(c) => c.own.run(&c.global, offline, &mut c.global.out()).await,
            Self::Recover(c) => c.own.run(&c.global, offline, &mut c.global.out()).await,
            Self::Drill(c) => c.own.run(offline, &mut c.global.out()),
            Self::Subject(c) => c.own.run(&c.global.client()?, &mut c.global.out()).await,
            Self::Certificate(c) => c.own.run(&mut c.global.out()),
            Self::Audit(c) => c.own.run(&c.global, &mut c.global.out()).await,
            Self::Completion(completion) => completion.run(whole(), &mut Out::plain()),
        }
    }
}
