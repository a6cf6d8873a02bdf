//! `meridian init finish`: sets up a started cluster, as a client.
//!
//! ```text
//!   with the setup certificate   create the administrator; add the passphrase
//!   as the administrator         turn backups on; apply the rules; remove the roles of the certificate; wait for a backup
//! ```
//!
//! The members name the certificate as their first administrator, so the cluster requires authentication from its first moment.
//! Every step can be repeated. The roles of the certificate are the record that the setup is unfinished: once they are gone, a
//! further run changes nothing, whatever administrators have changed since.

use std::path::Path;
use std::time::{Duration, Instant};

use meridian_client::access::{Assignment, Binding, Scope, Subject};
use meridian_client::{
    BackupChange, BackupPoint, Client, ConnectionProblem, Error, Login, NewKeySlot, Options, Tls,
};
use meridian_domain::access::role::ROOT;
use serde_json::json;

use super::{RecoveryFile, SETUP_ID};
use crate::failure::{DEFAULT_ENDPOINT, Failure};
use crate::global_options::GlobalOptions;
use crate::out::Out;
use crate::terminal::time::rfc3339;

const CUSTODIAN: &str = "meridian:cluster-key-custodian";
/// The time limit of a request, and of each attempt. A member derives keys from the passphrase and the password, and attempts that
/// end early would leave it with more and more of that work.
const REQUEST_TIME: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(500);

pub(super) async fn run(
    file: &RecoveryFile,
    global: &GlobalOptions,
    wait: Duration,
    out: &mut Out,
) -> Result<(), Failure> {
    let rules = file.parse_rules()?;
    let (setup, administrator) = clients(file, global)?;
    let mut waiting = Waiting { began: Instant::now(), limit: wait, shown: vec![] };
    let bindings = log_in(&setup, &administrator, file, &mut waiting).await?;
    let unfinished = bindings.iter().find(|binding| binding.subject == setup_subject());
    if let Some(binding) = unfinished {
        let backups = waiting.repeat(async || turn_on_backups(&administrator, file).await).await;
        backups.map_err(|failure| failure.within("backups").add_hint(CORRECT_BACKUPS))?;
        if let Some(rules) = rules {
            let applied = rules.apply(&administrator).await;
            applied.map_err(|failure| failure.within("rules").add_hint(CORRECT_RULES))?;
        }
        for held in &binding.roles {
            waiting.repeat(async || remove_role(&administrator, &held.role).await).await?;
        }
    }
    let verified = wait_for_backup(&administrator, &mut waiting).await?;

    let (user, time) = (&file.administrator.user, verified.map(|point| rfc3339(point.time)));
    let json = json!({"changed": unfinished.is_some(), "user": user, "backup_verified": time});
    let state = if unfinished.is_some() { "is set up" } else { "was set up already" };
    let backup = match &time {
        Some(time) => format!("and a backup was verified at {time}"),
        None => "but it is muted and writes NO BACKUPS: run `meridian recover activate`, and then \
                 this command again to verify the first one"
            .to_owned(),
    };
    let text = format!(
        "The cluster {state}. Its administrator is {user}, {backup}.\n\
         Move the recovery file to a safe place, with any settings that you have added: it does not contain them. \
         The file `env` beside it has the variables for the command line."
    );
    out.done(&json, text)
}

/// Waits for a cluster that was set up before. It does not show the setup certificate, because
/// members that have lost their disks would then found an empty cluster.
pub(super) async fn expect_cluster(
    file: &RecoveryFile,
    global: &GlobalOptions,
    wait: Duration,
    mark: &Path,
) -> Result<(), Failure> {
    let (_, administrator) = clients(file, global)?;
    let mut waiting = Waiting { began: Instant::now(), limit: wait, shown: vec![] };
    let answer = waiting.repeat(async || administrator.access_bindings().await).await;
    match answer {
        Err(failure) if waiting.began.elapsed() >= wait && !is_refused(&failure) => Err(failure
            .hint(format!(
                "this cluster was set up before. If its members have lost their data, run \
                 `meridian recover`. To found an empty cluster instead, delete {}",
                mark.display()
            ))),
        Err(failure) if !is_refused(&failure) => Err(failure),
        // `run` explains a wrong password.
        _ => Ok(()),
    }
}

fn is_refused(failure: &Failure) -> bool {
    failure.error_code() == Some("AUTH_FAILED")
}

const CORRECT_BACKUPS: &str = "let all members write to the location, or correct `location` in the recovery file; then run this \
    command again";
const CORRECT_RULES: &str = "correct `rules` in the recovery file, and run this command again";

fn setup_subject() -> Subject {
    Subject::Certificate(SETUP_ID.into())
}

/// The clients with the setup certificate and with the password. Both trust only the authority of the recovery file, so that its
/// secrets cannot reach another cluster.
fn clients(file: &RecoveryFile, global: &GlobalOptions) -> Result<(Client, Client), Failure> {
    let is_default = global.endpoints == [DEFAULT_ENDPOINT];
    let endpoints = if is_default { file.endpoints() } else { global.endpoints.clone() };
    if let Some(plain) = endpoints.iter().find(|endpoint| !endpoint.starts_with("https://")) {
        let failure = Failure::usage(format!("the endpoint {plain} does not begin with https://"));
        return Err(failure.hint("correct or remove --endpoints and MERIDIAN_ENDPOINTS"));
    }
    let issued = file.authority.issue_for_a_day(SETUP_ID)?;
    let identity = (issued.certificate.into_bytes(), issued.key.into_bytes());
    let setup = client(file, &endpoints, Some(identity), REQUEST_TIME)?;
    Ok((setup, administrator(file, &endpoints, REQUEST_TIME)?))
}

/// A client that logs in with the password of the recovery file.
pub(super) fn administrator(
    file: &RecoveryFile,
    endpoints: &[String],
    timeout: Duration,
) -> Result<Client, Error> {
    let (user, password) = (file.administrator.user.clone(), file.administrator.password.clone());
    client(file, endpoints, None, timeout)?.with_login(Login { user, password })
}

fn client(
    file: &RecoveryFile,
    endpoints: &[String],
    identity: Option<(Vec<u8>, Vec<u8>)>,
    timeout: Duration,
) -> Result<Client, Error> {
    let ca = file.authority.certificate.clone().into_bytes();
    let tls = Some(Tls { ca, identity, server_name: None });
    let options =
        Options { tls, connections: 1, timeout, attempt_timeout: timeout, ..Options::default() };
    Client::lazy(endpoints, options)
}

/// Creates the administrator if that is necessary, and reads the bindings as that user.
async fn log_in(
    setup: &Client,
    administrator: &Client,
    file: &RecoveryFile,
    waiting: &mut Waiting,
) -> Result<Vec<Binding>, Failure> {
    let attempt = async || {
        create_administrator(setup, file).await?;
        administrator.access_bindings().await
    };
    let mut outcome = waiting.repeat(&attempt).await;
    // A member that has only just founded or joined the cluster does not know the role of the certificate yet.
    for pause in [PAUSE, 2 * PAUSE, 4 * PAUSE] {
        if !outcome.as_ref().is_err_and(is_refused) {
            break;
        }
        tokio::time::sleep(pause).await;
        outcome = waiting.repeat(&attempt).await;
    }
    match outcome {
        Err(failure) if is_refused(&failure) => Err(failure.hint(format!(
            "if the password of the administrator was changed, the cluster is set up already\n\
             otherwise the members were first started without initial-admin = \"{SETUP_ID}\": see `meridian break-glass open --help`"
        ))),
        outcome => outcome,
    }
}

/// Does nothing if the certificate has no permissions.
async fn create_administrator(setup: &Client, file: &RecoveryFile) -> Result<(), Error> {
    let (user, password) = (&file.administrator.user, &file.administrator.password);
    match setup.access_user_create(user, Some(password)).await {
        Err(error) if error.code() == Some("PERMISSION_DENIED") => return Ok(()),
        Err(error) if error.code() != Some("USER_EXISTS") => return Err(error),
        // A snapshot in etcd's format can contain the user, with the password of another cluster.
        Err(_) => drop(setup.access_password_set(user, Some(password)).await?),
        Ok(_) => {}
    }
    setup.access_bind(&Subject::User(user.as_str().into()), &Assignment::of(ROOT)).await?;
    // The administrator does not get this role: it can copy all data, and must not also manage the keys.
    let custodian = Assignment { scope: Scope::Cluster, ..Assignment::of(CUSTODIAN) };
    setup.access_bind(&setup_subject(), &custodian).await?;
    let has_passphrase = async || {
        let slots = setup.encryption_status().await?.slots;
        Ok::<_, Error>(slots.iter().any(|slot| slot.method == "passphrase"))
    };
    if has_passphrase().await? {
        return Ok(());
    }
    match setup.add_key_slot(NewKeySlot::Passphrase(file.encryption.passphrase.clone())).await {
        // The request of an interrupted run may have added it meanwhile.
        Err(error) if !has_passphrase().await? => Err(error),
        _ => Ok(()),
    }
}

async fn turn_on_backups(administrator: &Client, file: &RecoveryFile) -> Result<(), Error> {
    let change = BackupChange {
        location: Some(file.backups.location.as_str().into()),
        recipients: Some(vec![file.backups.recipient.as_str().into()]),
        ..BackupChange::default()
    };
    administrator.backup_set(change).await.map(drop)
}

async fn remove_role(administrator: &Client, role: &str) -> Result<(), Error> {
    match administrator.access_unbind(&setup_subject(), role, None).await {
        Err(error) if error.code() != Some("ROLE_NOT_GRANTED") => Err(error),
        _ => Ok(()),
    }
}

/// `None` if the cluster is muted, as during a migration: its backups begin with its activation.
async fn wait_for_backup(
    client: &Client,
    waiting: &mut Waiting,
) -> Result<Option<BackupPoint>, Failure> {
    waiting.began = Instant::now();
    loop {
        let status = waiting.repeat(async || client.backup_status().await).await?;
        if !status.setting.is_active() {
            let failure = Failure::general("backups are paused or turned off");
            return Err(failure.hint("see `meridian backup status`"));
        }
        if status.is_muted {
            return Ok(None);
        }
        if status.verified.is_some() {
            return Ok(status.verified);
        }
        let reason =
            status.problems.first().map_or("the first backup is not verified yet", String::as_str);
        if !waiting.pause(reason).await {
            let failure = Failure::general(format!("there is no verified backup: {reason}"));
            return Err(failure.hint("the members keep trying; see `meridian backup status`"));
        }
    }
}

/// Limits the time of waiting, and says what it is for.
struct Waiting {
    began: Instant,
    limit: Duration,
    shown: Vec<String>,
}

impl Waiting {
    /// Repeats a step while the cluster cannot answer yet.
    async fn repeat<T>(&mut self, step: impl AsyncFn() -> Result<T, Error>) -> Result<T, Failure> {
        loop {
            let error = match step().await {
                Ok(done) => return Ok(done),
                Err(error) => error,
            };
            if error.connection_problem() == Some(ConnectionProblem::Untrusted) {
                let hint = "this member is not of the cluster of the recovery file: check --endpoints and MERIDIAN_ENDPOINTS";
                return Err(Failure::from(error).hint(hint));
            }
            let is_starting = error.is_retryable() || error.code() == Some("KEYS_STARTING");
            if !is_starting {
                return Err(error.into());
            }
            if !self.pause(&error.to_string()).await {
                let hint = "all members must run for the first start, and their logs say what they wait for; then run this command again";
                return Err(Failure::from(error).hint(hint));
            }
        }
    }

    /// Returns false if the time is over.
    async fn pause(&mut self, reason: &str) -> bool {
        /// Reasons can contain times, so that each is new.
        const SHOWN_MAX: usize = 20;
        if self.began.elapsed() >= self.limit {
            return false;
        }
        if self.shown.len() < SHOWN_MAX && !self.shown.iter().any(|shown| shown == reason) {
            eprintln!("waiting: {reason}");
            self.shown.push(reason.to_owned());
        }
        tokio::time::sleep(PAUSE).await;
        true
    }
}
