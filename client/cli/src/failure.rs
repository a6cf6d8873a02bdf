//! Errors of the command line: message, next step, exit code.

use std::io::{self, IsTerminal as _, Write as _};
use std::process::ExitCode;

use meridian_client::{ConnectionProblem, Error, Kind};
use meridian_domain::rejection::{Detail, Rejection};
use serde_json::json;

use crate::details::Details;
use crate::notes;
use crate::output_format::OutputFormat;
use crate::plain::{plain, plain_lines};

/// An error of a command. The exit codes are documented in [`crate::EXIT_CODES`].
#[derive(Debug)]
pub struct Failure {
    code: u8,
    message: String,
    hint: Option<String>,
    /// The error of the client library, for `-o json`.
    error: Option<Error>,
    /// The library has no error for this, but scripts need a code.
    has_condition_failed: bool,
    details: Details,
    /// The reader of standard output closed it: nothing is reported.
    is_output_closed: bool,
}

impl Failure {
    fn with_code(code: u8, message: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
            hint: None,
            error: None,
            has_condition_failed: false,
            details: Details::default(),
            is_output_closed: false,
        }
    }

    /// Exit code 1: the request was rejected, or another error.
    pub fn general(message: impl Into<String>) -> Self {
        Self::with_code(1, message)
    }

    /// Exit code 1: the condition of a write does not hold.
    pub(crate) fn condition_failed(message: impl Into<String>) -> Self {
        Self { has_condition_failed: true, ..Self::general(message) }
    }

    /// Exit code 1: the command has applied the rules of a member itself, and they reject the input.
    pub(crate) fn rejected(rejection: &Rejection) -> Self {
        Self { details: Details::of_rejection(rejection), ..Self::general(rejection.to_string()) }
    }

    /// Exit code 2: the command line is invalid.
    pub fn usage(message: impl Into<String>) -> Self {
        Self::with_code(2, message)
    }

    /// Exit code 3: the named object does not exist.
    pub fn not_found(message: impl Into<String>) -> Self {
        Self::with_code(3, message)
    }

    /// An error of the operating system. `what` is the failed operation, for example `cannot read FILE`.
    pub fn io(what: &str, error: &io::Error) -> Self {
        Self::with_code(1, format!("{what}: {error}"))
    }

    /// A program that cannot be started: exit code 127 if it does not exist and 126 otherwise, as in a shell.
    pub fn start(program: &std::ffi::OsStr, error: &io::Error) -> Self {
        let code = match error.kind() {
            io::ErrorKind::NotFound => 127,
            _ => 126,
        };
        let failure = Self::with_code(code, format!("cannot run {}: {error}", program.display()));
        if error.kind() == io::ErrorKind::ArgumentListTooLong {
            return failure.hint(
                "Linux allows 128 KiB for each variable of the environment: write longer values to files with `meridian agent`",
            );
        }
        failure
    }

    /// Sets the next step. Each line is one step.
    #[must_use]
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }

    /// Adds a line to the next step.
    #[must_use]
    pub fn add_hint(mut self, hint: impl AsRef<str>) -> Self {
        let before = self.hint.take().map(|before| before + "\n");
        self.hint = Some(before.unwrap_or_default() + hint.as_ref());
        self
    }

    /// Adds a line before the next step.
    #[must_use]
    pub(crate) fn first_hint(mut self, hint: &str) -> Self {
        self.hint = Some(self.hint.map_or_else(|| hint.into(), |rest| format!("{hint}\n{rest}")));
        self
    }

    /// Sets the next step after a change that can be repeated safely, if no member confirmed it.
    #[must_use]
    pub fn of_repeatable_change(self) -> Self {
        match self.code {
            // A member has answered, and would answer the same again.
            _ if matches!(self.error_code(), Some("CONFIG_TOO_LARGE" | "MESSAGE_TOO_LARGE")) => {
                self
            }
            5 => self.hint("run the command again: this is safe, also if it has taken effect"),
            4 => self
                .add_hint("nothing has changed; run the command again as soon as a member answers"),
            _ => self,
        }
    }

    /// Prefixes the message with the part of the input that is wrong.
    #[must_use]
    pub fn within(mut self, part: &str) -> Self {
        self.message = format!("{part}: {}", self.message);
        self
    }

    /// Rewrites the message, for example to name files.
    #[must_use]
    pub(crate) fn with_message(mut self, rewrite: impl FnOnce(&str, &Details) -> String) -> Self {
        self.message = rewrite(&self.message, &self.details);
        self
    }

    /// Replaces the exit code by 1, for commands whose other exit codes have a meaning of their own.
    #[must_use]
    pub fn with_general_code(self) -> Self {
        Self { code: 1, ..self }
    }

    /// The code of a member's rejection.
    pub fn error_code(&self) -> Option<&str> {
        self.error.as_ref().and_then(Error::code)
    }

    /// The message, without the next step.
    pub fn message(&self) -> &str {
        &self.message
    }

    /// The fields of the error.
    pub(crate) fn details(&self) -> &Details {
        &self.details
    }

    /// The kind of object that does not exist, see [`Error::missing`].
    pub(super) fn missing(&self) -> Option<&str> {
        self.error.as_ref().and_then(Error::missing)
    }

    #[cfg(test)]
    pub fn code(&self) -> u8 {
        self.code
    }

    /// The kind of the client's error, if it is one.
    pub(crate) fn kind(&self) -> Option<&meridian_client::Kind> {
        self.error.as_ref().map(Error::kind)
    }

    /// The error for `-o json`.
    fn to_json(&self) -> serde_json::Value {
        let error = self.error.as_ref();
        let own_code = self.has_condition_failed.then_some("CONDITION_FAILED");
        json!({"error": {
            "message": self.message,
            "code": error.and_then(Error::code).or(own_code),
            "missing": error.and_then(Error::missing),
            "hint": self.hint,
            "operation": error.map(Error::operation),
            "endpoint": error.and_then(Error::endpoint),
            "retryable": error.is_some_and(Error::is_retryable),
            "outcome_unknown": error.is_some_and(Error::outcome_unknown),
            "exit_code": self.code,
        }})
    }

    /// The message without what only programs need: the operation, the kind of server, and the address unless it is the problem.
    pub(crate) fn short_message(&self) -> String {
        let mut message = self.message.clone();
        if let Some(error) = &self.error {
            message = without_prefix(&message, error.operation());
            let is_about_member = error.code().is_none()
                || matches!(self.code, 4 | 5)
                || matches!(error.kind(), Kind::Unsupported | Kind::Damaged);
            if let Some(endpoint) = error.endpoint().filter(|_| !is_about_member) {
                message = message.replace(&format!(" ({endpoint})"), "");
            }
        }
        ["meridian", "etcdserver", "mvcc"]
            .iter()
            .fold(message, |text, it| without_prefix(&text, it))
    }

    /// The error as text for people.
    pub fn to_text(&self, colours: bool) -> String {
        let (red, bold, usual) =
            if colours { ("\x1b[31m", "\x1b[1m", "\x1b[0m") } else { ("", "", "") };
        let message = if self.error_code() == Some("CONFIG_INVALID") {
            // One line per violation.
            self.short_message().replace("; ", "\n  ")
        } else {
            self.short_message()
        };
        // It can contain names and texts of others.
        let message = plain_lines(&message);
        let mut text = format!("{red}Error:{usual} {message}\n");
        if let Some(hint) = &self.hint {
            for (n, line) in hint.lines().enumerate() {
                let label = if n == 0 { format!("{bold}Next:{usual} ") } else { " ".repeat(6) };
                text.push_str(&label);
                text.push_str(&plain(line));
                text.push('\n');
            }
        }
        text
    }

    /// Writes the error to standard error and returns the exit code.
    pub fn report(&self, form: Option<OutputFormat>) -> ExitCode {
        if self.is_output_closed {
            notes::release();
            return ExitCode::from(self.code);
        }

        let colours = io::stderr().is_terminal() && !crate::variables::is_set("NO_COLOR");
        let text = match form {
            Some(OutputFormat::Json) => format!("{}\n", with_notes(self.to_json(), notes::take())),
            _ => self.to_text(colours),
        };
        // If standard error is closed as well, the exit code is the only report.
        let _ = io::stderr().write_all(text.as_bytes());
        ExitCode::from(self.code)
    }
}

/// Adds the notes of a command to its error, if there are any.
fn with_notes(mut json: serde_json::Value, notes: Vec<String>) -> serde_json::Value {
    let error = json.get_mut("error").and_then(serde_json::Value::as_object_mut);
    if let Some(error) = error.filter(|_| !notes.is_empty()) {
        let notes = notes.into_iter().map(|note| without_prefix(&note, "meridian"));
        error.insert("notes".into(), notes.collect());
    }
    json
}

/// Removes `PREFIX: ` from the beginning of a message, also behind what [`Failure::within`] has added.
fn without_prefix(message: &str, prefix: &str) -> String {
    match message.strip_prefix(&format!("{prefix}: ")) {
        Some(rest) => rest.into(),
        None => message.replacen(&format!(": {prefix}: "), ": ", 1),
    }
}

/// An error of writing to standard output. A closed pipe is a success: the reader has seen enough.
impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::BrokenPipe {
            return Self { is_output_closed: true, ..Self::with_code(0, "") };
        }
        Self::io("cannot write the output", &error)
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let code = match error.kind() {
            _ if error.outcome_unknown() => 5,
            Kind::Misuse => 2,
            Kind::NotFound => 3,
            Kind::Unavailable | Kind::TimedOut | Kind::Busy => 4,
            _ => 1,
        };
        let details = Details::of_error(&error);
        let hint = match error.hint() {
            Some(hint) if error.code() == Some("PERMISSION_DENIED") => {
                let permission = details.get(Detail::Permission).unwrap_or_default();
                let role = role_for(permission, details.get(Detail::Scope) == Some("cluster"));
                Some(format!("{hint}\n{role}"))
            }
            Some(hint) => Some(hint.to_owned()),
            None => next_step(&error),
        };
        Self {
            code,
            message: error.to_string(),
            hint,
            error: Some(error),
            has_condition_failed: false,
            details,
            is_output_closed: false,
        }
    }
}

/// Administrators expect to see the audit trail, and are denied because of the separation of duties.
const AUDITORS: &str = "administrators cannot have it: give the role meridian:auditor, or meridian:cluster-auditor for the \
    trail of the cluster, to another user";

const AUDIT_MANAGERS: &str = "auditors do not have it: it is in the role meridian:tenant-admin, or meridian:cluster-admin for the trail \
    of the cluster";

const ROLES: &str = "`meridian access whoami` lists your roles; an administrator can add the permission to one of them with \
    `meridian access grant add`";

const CUSTODIANS: &str = "administrators do not have it: `meridian access bind add NAME meridian:cluster-key-custodian --cluster` \
    gives it to another user";

const TENANT_CUSTODIANS: &str = "administrators do not have it: `meridian access bind add NAME meridian:key-custodian` gives it to another user";

/// How to get a permission, such as `keys.slot`.
fn role_for(permission: &str, is_on_cluster: bool) -> &'static str {
    match permission.split_once('.') {
        Some(("audit", "manage")) => AUDIT_MANAGERS,
        Some(("audit", _)) => AUDITORS,
        Some(("keys", _)) if is_on_cluster => CUSTODIANS,
        Some(("keys", _)) => TENANT_CUSTODIANS,
        _ => ROLES,
    }
}

/// The next step for errors to which the server added no hint.
fn next_step(error: &Error) -> Option<String> {
    let text = match error.code() {
        Some("USER_NAME_EMPTY") => {
            "authentication is enabled: run `meridian login`, log in with --user NAME, or give --token-file or --token, or --cert and --key; if a certificate \
             was given, the log of the member says why it has no name"
        }
        Some("AUTH_FAILED") => {
            "check --user and its password (--password-file, MERIDIAN_PASSWORD), and --tenant: each tenant has its own users"
        }
        Some("INVALID_TOKEN") => {
            "the token has expired, was revoked, or belongs to another cluster: get a new one, run `meridian login`, or use --user\n\
             for a JWT, `meridian access explain-token` tells an administrator why it is rejected"
        }
        Some("ROLE_NOT_GRANTED") => "see `meridian access bind list`",
        Some("LEASE_NOT_FOUND") => "see `meridian lease list`",
        Some("MEMBER_NOT_FOUND") => "see `meridian member list`",
        Some("NOT_ENOUGH_STARTED_MEMBERS" | "UNHEALTHY_CLUSTER") => {
            "wait until every member has started and answers: see `meridian status --cluster`. If one is lost, remove it first \
             with `meridian member remove`"
        }
        Some("BAD_LEADER_TRANSFEREE") => {
            "name another voting member that runs: see `meridian status --cluster`"
        }
        Some("ROLE_NOT_FOUND") => {
            "see `meridian access role list`, or create it with `meridian access role put`"
        }
        Some("USER_NOT_FOUND") => {
            "see `meridian access user list`, or create it with `meridian access user create`"
        }
        Some("CONFIG_NOT_FOUND") => "see `meridian config list`",
        Some("TENANT_NOT_FOUND") => {
            "see `meridian tenant list`, or create it with `meridian tenant create`"
        }
        _ => return next_step_by_kind(error),
    };
    Some(text.into())
}

/// What to do if a password cannot be checked.
pub(super) const NO_LOGIN: &str = "without a majority of the members, nobody can log in with a password: `meridian status` says \
    whether that is the reason, and shows more with a token or a certificate";

fn next_step_by_kind(error: &Error) -> Option<String> {
    let problem = error.connection_problem();
    let text = match error.kind() {
        Kind::Unavailable => return Some(connection_step(error)),
        _ if error.outcome_unknown() => OUTCOME_UNKNOWN,
        Kind::TimedOut if error.operation() == "log in" => NO_LOGIN,
        Kind::TimedOut => "see `meridian status`, or allow more time with --timeout",
        Kind::Misuse if problem == Some(ConnectionProblem::NoAuthority) => {
            "set --cacert to the certificate authority of the members, or use http:// if they do not use TLS"
        }
        Kind::Misuse if problem == Some(ConnectionProblem::UnusableCertificates) => {
            "--cacert, --cert and --key are PEM files; the key must belong to the certificate and have no passphrase: \
             `openssl pkey -in FILE -out NEW` writes it without one"
        }
        Kind::Compacted { compacted: Some(revision) } => {
            return Some(format!(
                "older changes were compacted, or the cluster was restored from a backup: read the keys again, and continue at \
                 revision {revision} or later, for example with --rev {revision}"
            ));
        }
        Kind::Compacted { compacted: None } => {
            "versions before the last compaction are deleted; read a newer revision"
        }
        Kind::Unsupported if endpoint(error).trim_end_matches('/').ends_with("/ui") => {
            "this is the address of the console; remove /ui from the endpoint"
        }
        Kind::Unsupported => {
            return Some(format!(
                "{} runs an older version of Meridian, or another server; see `meridian status`",
                endpoint(error)
            ));
        }
        Kind::QuotaExceeded => {
            "delete keys and compact, or raise the quota; then see `meridian alarm list`"
        }
        Kind::Damaged => "run the command again; if it fails again, ask another member",
        _ => return None,
    };
    Some(text.into())
}

const OUTCOME_UNKNOWN: &str =
    "read the current state before you repeat the write: it may have taken effect";

/// Where commands look for a member that the user has not named.
pub(super) const DEFAULT_ENDPOINT: &str = "http://127.0.0.1:2379";

/// The next step if no member answers.
fn connection_step(error: &Error) -> String {
    let status = match error.endpoint() {
        Some(endpoint) => format!("see `meridian status --endpoints {endpoint}`"),
        None => "see `meridian status`".into(),
    };
    let endpoint = endpoint(error);
    match error.connection_problem() {
        Some(_) if let Some(host) = endpoint.strip_suffix(":2380") => {
            format!("members usually use port 2380 among themselves; clients connect to {host}:2379")
        }
        Some(ConnectionProblem::MemberWithoutTls) => {
            format!("{endpoint} does not use TLS: connect with http://")
        }
        Some(ConnectionProblem::MemberWithTls) => {
            format!("{endpoint} seems to use TLS: connect with https:// and --cacert")
        }
        _ if error.outcome_unknown() => OUTCOME_UNKNOWN.into(),
        Some(ConnectionProblem::Closed) if endpoint.starts_with("https://") => {
            // A member that requires a client certificate reports it after the handshake, or only closes the connection.
            format!(
                "if the members require client certificates, use --cert and --key with one that they accept: the log of the \
                 member says why it closed the connection\notherwise {status}"
            )
        }
        Some(ConnectionProblem::Closed) => {
            // A peer port closes the connection. A TLS port may do so before its answer is read.
            format!(
                "check that {endpoint} is a client URL and not a peer URL; if the members use TLS, connect with https://\n\
                 otherwise {status}: without a majority of members, nothing can be written"
            )
        }
        Some(ConnectionProblem::WrongName) => {
            "connect with a name in the certificate, or issue a certificate that contains this one"
                .into()
        }
        Some(ConnectionProblem::Expired) => {
            "replace the certificate of the member, which does not need a restart; if the certificate is valid now, correct the \
             clock of this host"
                .into()
        }
        Some(ConnectionProblem::WrongUsage) => {
            "issue a certificate for the member that allows the authentication of servers and clients"
                .into()
        }
        Some(ConnectionProblem::Untrusted) => {
            "set --cacert to the certificate authority of the members, and --cert and --key if they require client \
             certificates"
                .into()
        }
        Some(ConnectionProblem::Unreachable) if !has_port(endpoint) => {
            format!("{endpoint} has no port; members usually listen on 2379: {endpoint}:2379")
        }
        Some(ConnectionProblem::Unreachable) if endpoint != DEFAULT_ENDPOINT => {
            let start = match local_port(endpoint) {
                Some(port) => format!("start a member with `meridian dev --port {port}`; in a cluster, "),
                None => String::new(),
            };
            format!(
                "{start}start this member again, or name others with --endpoints or MERIDIAN_ENDPOINTS\n\
                 (no connection to {endpoint}; use https:// and --cacert if it uses TLS)"
            )
        }
        Some(ConnectionProblem::Unreachable) => {
            format!(
                "start a member with `meridian dev`, or name running members with --endpoints or MERIDIAN_ENDPOINTS\n\
                 (no connection to {endpoint}; use https:// and --cacert if it uses TLS)"
            )
        }
        _ => {
            format!("{status}; without a majority of members, nothing can be written")
        }
    }
}

/// The port of an endpoint that `meridian dev` could serve.
fn local_port(endpoint: &str) -> Option<&str> {
    ["http://127.0.0.1:", "http://localhost:"].iter().find_map(|host| endpoint.strip_prefix(host))
}

fn has_port(endpoint: &str) -> bool {
    let uri = endpoint.parse::<http::Uri>();
    uri.is_ok_and(|uri| uri.port().is_some())
}

fn endpoint(error: &Error) -> &str {
    error.endpoint().unwrap_or("the endpoint")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_contain_the_reason_and_the_next_step() {
        let failure = Failure::not_found("no such thing").hint("make one\nor not");
        assert_eq!(failure.to_text(false), "Error: no such thing\nNext: make one\n      or not\n");
        assert!(failure.to_text(true).contains("\x1b[31mError:"));
    }

    #[test]
    fn a_denied_caller_learns_which_role_has_the_permission() {
        for (permission, is_on_cluster, role) in [
            ("keys.slot", true, "meridian:cluster-key-custodian --cluster"),
            ("keys.rotate", false, "meridian:key-custodian"),
            ("audit.read", false, "meridian:auditor"),
            ("audit.verify", true, "meridian:cluster-auditor"),
            ("audit.manage", false, "meridian:tenant-admin"),
            ("audit.manage", true, "meridian:cluster-admin"),
            ("read", false, "access grant add"),
            // The member sends no details.
            ("", false, "access grant add"),
        ] {
            assert!(role_for(permission, is_on_cluster).contains(role), "{permission}");
        }
    }

    #[test]
    fn unconfirmed_changes_say_whether_they_took_effect() {
        for (code, expected) in [
            (1, "see status"),
            (4, "see status\nnothing has changed"),
            (5, "run the command again"),
        ] {
            let failure = Failure::with_code(code, "no answer").hint("see status");
            let hint = failure.of_repeatable_change().hint.unwrap_or_default();
            assert!(hint.starts_with(expected), "{code}: {hint}");
        }
    }

    #[test]
    fn an_endpoint_can_lack_its_port() {
        assert!(has_port("http://127.0.0.1:2379") && has_port("https://[::1]:2379"));
        assert!(!has_port("http://127.0.0.1") && !has_port("https://[::1]"));
    }

    #[test]
    fn only_programs_get_the_prefixes() {
        let failure = Failure::general("meridian: no").within("a.yaml");
        assert_eq!(failure.to_text(false), "Error: a.yaml: no\n");
        assert_eq!(failure.to_json()["error"]["message"], "a.yaml: meridian: no");
    }

    #[test]
    fn programs_get_the_same_as_json() {
        let failure = Failure::general("no").hint("yes");
        let value = failure.to_json();
        assert_eq!(value["error"]["message"], "no");
        assert_eq!(value["error"]["hint"], "yes");
        assert_eq!(value["error"]["exit_code"], 1);
        assert_eq!(value["error"]["outcome_unknown"], false);
    }

    #[test]
    fn programs_that_cannot_start_have_the_exit_codes_of_a_shell() {
        let code = |kind: io::ErrorKind| Failure::start("x".as_ref(), &kind.into()).code();
        assert_eq!(code(io::ErrorKind::NotFound), 127);
        assert_eq!(code(io::ErrorKind::PermissionDenied), 126);
    }

    #[test]
    fn a_closed_pipe_is_not_an_error() {
        let failure = Failure::from(io::Error::from(io::ErrorKind::BrokenPipe));
        assert_eq!(failure.code(), 0);
        assert!(failure.is_output_closed);
    }
}
