//! `meridian rotation`: new credentials for secrets, on a schedule or now.

use std::process::ExitCode;
use std::time::{Duration, Instant, SystemTime};

use clap::{Args, Subcommand, ValueEnum};
use meridian_client::Client;
use meridian_client::rotation::{Rotation, RotationPolicy, RotationResolution, ShortLivedAccount};
use meridian_domain::text::counted;
use serde_json::{Map, Value, json};

use super::failure::Failure;
use super::guard::DirectOptions;
use super::out::Out;
use crate::terminal::time::{duration, rfc3339};

/// Polling interval of `run --wait`.
const WAIT_INTERVAL: Duration = Duration::from_millis(500);

/// The description of `rotation set`.
const SET: &str = "\
Create the rotation of a secret, or change it

Without a target, each rotation stores a random value that only the readers of the secret need to know. Targets are systems \
that must accept the new credential: an operator of the cluster configures them in the files of the members, under \
[[rotation.targets]].

    meridian rotation set shop/session-key --every 90d
    meridian rotation set shop/db --env prod --target orders-db --every 30d --at 02:00
    meridian rotation set shop/tls --target ca --name api.shop.internal --every 60d";

#[derive(Debug, Args)]
pub(super) struct Rotations {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Create the rotation of a secret, or change it
    #[command(long_about = SET)]
    Set(Box<Set>),
    /// Remove the rotation of a secret; the secret keeps its value
    Remove {
        #[command(flatten)]
        name: Name,
        #[command(flatten)]
        guard: DirectOptions,
    },
    /// List rotations
    List {
        /// Only those that keep failing
        #[arg(long)]
        needs_operator: bool,
    },
    /// Show the rotation of a secret
    Show {
        #[command(flatten)]
        name: Name,
    },
    /// Rotate now
    Run {
        #[command(flatten)]
        name: Name,
        /// End the grace period of the last rotation: the previous credential becomes invalid
        #[arg(long)]
        end_grace: bool,
        /// After a leak: give services 10s or this time to switch, at most the grace period; then revoke all earlier
        /// credentials and end their connections, even if the new role has less access (PostgreSQL)
        #[arg(long, value_name = "AFTER", value_parser = humantime::parse_duration)]
        #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "10s")]
        end_connections: Option<Duration>,
        /// Wait until the new value is current and `--end-connections` is done, for at most this time
        #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
        wait: Option<Duration>,
        #[command(flatten)]
        guard: DirectOptions,
    },
    /// Pause the schedule; a rotation in progress is finished
    Pause {
        #[command(flatten)]
        name: Name,
    },
    /// Resume the schedule
    Resume {
        #[command(flatten)]
        name: Name,
    },
    /// Continue a rotation that keeps failing
    Resolve {
        #[command(flatten)]
        name: Name,
        /// What the target accepts
        #[arg(value_enum, default_value_t = Resolution::Retry)]
        resolution: Resolution,
        #[command(flatten)]
        guard: DirectOptions,
    },
    /// Create short-lived accounts at a target, with a credential of their own
    #[command(subcommand)]
    Account(AccountVerb),
}

#[derive(Debug, Subcommand)]
enum AccountVerb {
    /// Create an account and print its credential, which is stored nowhere
    Create {
        /// The target in the settings of the members
        target: String,
        /// How long it is valid: a minute to 30 days
        #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration, default_value = "1h")]
        ttl: Duration,
    },
    /// List accounts
    List,
    /// End an account with its sessions
    Revoke {
        /// The name of the account
        account: String,
    },
}

#[derive(Debug, Args)]
struct Set {
    #[command(flatten)]
    name: Name,
    /// The target in the settings of the members; without it, random values
    #[arg(long, value_name = "NAME")]
    target: Option<String>,
    /// The time between two rotations, such as 30d; without it, only on request
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    every: Option<Duration>,
    /// The time of the day (UTC) for scheduled rotations, if they are at least a day apart
    #[arg(long, value_name = "HH:MM", value_parser = minute_of_day, requires = "every")]
    at: Option<u32>,
    /// How long the previous credential stays valid, if the target supports two at a time; without it, an hour, or half of
    /// the interval if that is shorter
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    grace: Option<Duration>,
    /// The number of characters of random values
    #[arg(long, default_value_t = 40, conflicts_with = "target")]
    length: u32,
    /// The characters of random values
    #[arg(long, value_parser = ["alphanumeric", "hexadecimal", "printable"], default_value = "alphanumeric")]
    alphabet: String,
    /// A DNS name of the certificate; can be repeated
    #[arg(long = "name", value_name = "DNS-NAME", requires = "target")]
    names: Vec<String>,
    /// How long a certificate is valid
    #[arg(long, value_name = "DAYS", default_value_t = 90)]
    days: u32,
    /// Replace the passwords of the target's roles, although they can log in and Meridian has never
    /// set them; services that use them outside Meridian lose their login (PostgreSQL)
    #[arg(long, requires = "target")]
    take_over: bool,
    #[command(flatten)]
    guard: DirectOptions,
}

/// The name of a secret.
#[derive(Debug, Args)]
struct Name {
    /// APPLICATION/NAME, for example shop/db
    #[arg(value_name = "SECRET")]
    secret: String,
    /// The environment; without it, the value for all environments
    #[arg(long, short, value_name = "NAME")]
    env: Option<String>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Resolution {
    /// The reason is fixed: try again
    Retry,
    /// The target accepts the current value: give up the new one
    KeepCurrent,
    /// The target accepts the new value: make it current
    UseNew,
}

impl Name {
    fn full(&self) -> String {
        match &self.env {
            Some(env) => format!("{}@{env}", self.secret),
            None => self.secret.clone(),
        }
    }
}

impl Set {
    fn policy(&self) -> RotationPolicy {
        let is_random = self.target.is_none();
        RotationPolicy {
            target: self.target.clone().unwrap_or_default(),
            random_length: if is_random { self.length } else { 0 },
            random_alphabet: self.alphabet.clone(),
            certificate_names: self.names.clone(),
            certificate_days: self.days,
            interval: self.every,
            at_minute: self.at,
            grace: self.grace,
            kind: String::new(),
        }
    }
}

impl Rotations {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        let guard = match &self.verb {
            Verb::Set(set) => &set.guard,
            Verb::Remove { guard, .. } | Verb::Run { guard, .. } | Verb::Resolve { guard, .. } => {
                guard
            }
            _ => &DirectOptions::default(),
        };
        let client = &guard.client(client).await?;
        let text = match &self.verb {
            Verb::Set(set) => {
                let name = set.name.full();
                if set.take_over {
                    client.rotation_take_over(&name, set.policy()).await?;
                } else {
                    client.rotation_set(&name, set.policy()).await?;
                }
                let when =
                    if set.every.is_some() { "" } else { " only on request, without a schedule" };
                format!("{name} will be rotated{when}; see `meridian rotation show {name}`")
            }
            Verb::Remove { name, .. } => {
                client.rotation_remove(name.full()).await?;
                format!("{} is not rotated any more", name.full())
            }
            Verb::List { needs_operator } => {
                show_list(out, &client.rotations(*needs_operator).await?)?;
                return Ok(ExitCode::SUCCESS);
            }
            Verb::Show { name } => {
                show(out, &client.rotation(name.full()).await?)?;
                return Ok(ExitCode::SUCCESS);
            }
            Verb::Account(verb) => {
                verb.run(client, out).await?;
                return Ok(ExitCode::SUCCESS);
            }
            Verb::Run { name, end_grace, end_connections, wait, .. } => {
                let wait = wait.filter(|_| !guard.proposes());
                run(client, &name.full(), *end_grace, *end_connections, wait).await?
            }
            Verb::Pause { name } => {
                client.rotation_pause(name.full(), true).await?;
                format!("the schedule of {} is paused", name.full())
            }
            Verb::Resume { name } => {
                client.rotation_pause(name.full(), false).await?;
                format!("the schedule of {} is resumed", name.full())
            }
            Verb::Resolve { name, resolution, .. } => {
                let resolution = match resolution {
                    Resolution::Retry => RotationResolution::Retry,
                    Resolution::KeepCurrent => RotationResolution::KeepCurrent,
                    Resolution::UseNew => RotationResolution::UseNew,
                };
                client.rotation_resolve(name.full(), resolution).await?;
                format!("the rotation of {} continues", name.full())
            }
        };
        if guard.show_proposal(client, out).await? {
            return Ok(ExitCode::SUCCESS);
        }
        out.done(&json!({"ok": true}), text)?;
        Ok(ExitCode::SUCCESS)
    }
}

impl AccountVerb {
    async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        match self {
            Self::Create { target, ttl } => {
                let (account, value) = client.account_create(target, *ttl).await?;
                if out.is_json() {
                    let mut object = Map::new();
                    object.insert("name".into(), json!(account.name));
                    object.insert("expires".into(), json!(rfc3339(account.expires)));
                    out.insert_bytes(&mut object, "value", &value);
                    return Ok(out.json(&Value::Object(object))?);
                }
                out.raw(&value)?;
                out.line("")?;
            }
            Self::List => show_accounts(out, &client.accounts().await?)?,
            Self::Revoke { account } => {
                client.account_revoke(account).await?;
                out.done(&json!({"ok": true}), format!("{account} ends now"))?;
            }
        }
        Ok(())
    }
}

fn show_accounts(out: &mut Out, accounts: &[ShortLivedAccount]) -> Result<(), Failure> {
    let state = |account: &ShortLivedAccount| match account {
        account if account.needs_operator => "needs operator",
        account if account.is_ending => "ending",
        _ => "active",
    };
    let expires = |account: &ShortLivedAccount| rfc3339(account.expires);
    let all = accounts.iter().map(|account| {
        json!({
            "name": account.name,
            "target": account.target,
            "expires": expires(account),
            "state": state(account),
        })
    });
    let json = json!({"accounts": all.collect::<Vec<_>>()});
    let lines = accounts.iter().map(|account| format!("{}, {}", account.name, state(account)));
    let rows = accounts.iter().map(|account| {
        vec![account.name.clone(), account.target.clone(), state(account).into(), expires(account)]
    });
    out.list(&json, lines, &["ACCOUNT", "TARGET", "STATE", "EXPIRES"], rows.collect())
}

/// Requests a rotation, and waits for it if `wait` is set.
async fn run(
    client: &Client,
    name: &str,
    end_grace: bool,
    end_connections: Option<Duration>,
    wait: Option<Duration>,
) -> Result<String, Failure> {
    let before = client.rotation(name).await?.rotations;
    if let Some(after) = end_connections {
        if !client.rotation_end_connections(name, after).await? {
            let what = format!("{name} is being rotated, but this member cannot end connections");
            return Err(Failure::usage(what).hint(
                "upgrade the cluster, or end them in the database with pg_terminate_backend",
            ));
        }
    } else {
        client.rotation_run(name, end_grace).await?;
    }

    let Some(wait) = wait else {
        return Ok(format!("the rotation of {name} starts now"));
    };
    let began = Instant::now();
    loop {
        let rotation = client.rotation(name).await?;
        let missing = match end_connections {
            _ if rotation.rotations <= before => "has no new value yet",
            None => return Ok(format!("{name} has a new value")),
            Some(_) if rotation.is_ending_connections => {
                "has a new value, but the connections of earlier ones have not ended yet"
            }
            Some(_) => {
                return Ok(format!(
                    "{name} has a new value; earlier passwords of the target's `roles` are \
                     revoked, and their connections have ended. Meridian never changes the login \
                     of the target's `owner`: if the secret has had it, end it in the database. \
                     This switch does not wait for equal rights: `meridian status --cluster` names any difference"
                ));
            }
        };
        if began.elapsed() >= wait {
            let problem = rotation.problem.map(|problem| problem.explanation);
            let hint = problem.unwrap_or_else(|| "the leader continues in the background".into());
            return Err(Failure::usage(format!("{name} {missing}")).hint(hint));
        }
        tokio::time::sleep(WAIT_INTERVAL).await;
    }
}

/// Parses a time of the day, in minutes after midnight.
fn minute_of_day(text: &str) -> Result<u32, String> {
    let parts = text.split_once(':');
    let parts = parts.and_then(|(hour, minute)| {
        let two_digits = |part: &str| part.len() == 2 && part.bytes().all(|b| b.is_ascii_digit());
        if !two_digits(hour) || !two_digits(minute) {
            return None;
        }
        Some((hour.parse::<u32>().ok()?, minute.parse::<u32>().ok()?))
    });
    match parts {
        Some((hour, minute)) if hour < 24 && minute < 60 => Ok(hour * 60 + minute),
        _ => Err("not a time of the day like 02:00".into()),
    }
}

fn to_json(rotation: &Rotation) -> Value {
    let policy = &rotation.policy;
    let problem = rotation.problem.as_ref().map(|problem| {
        json!({
            "cause": problem.cause,
            "explanation": problem.explanation,
            "time": rfc3339(problem.time),
        })
    });
    json!({
        "secret": rotation.secret,
        "kind": policy.kind,
        "target": policy.target,
        "interval_seconds": policy.interval.map(|interval| interval.as_secs()),
        "at_minute": policy.at_minute,
        "grace_seconds": policy.grace.map(|grace| grace.as_secs()),
        "certificate_names": policy.certificate_names,
        "certificate_days": policy.certificate_days,
        "paused": rotation.is_paused,
        "phase": rotation.phase,
        "next": rotation.next.map(rfc3339),
        "rotated": rotation.rotated.map(rfc3339),
        "rotations": rotation.rotations,
        "grace_until": rotation.grace_until.map(rfc3339),
        "failures": rotation.failures,
        "problem": problem,
        "needs_operator": rotation.needs_operator,
        "ending_connections": rotation.is_ending_connections,
    })
}

/// What the leader does, in a word.
fn state(rotation: &Rotation) -> &str {
    match rotation.phase.as_str() {
        _ if rotation.needs_operator => "needs operator",
        "idle" if rotation.is_paused => {
            let is_due = rotation.next.is_some_and(|due| due < SystemTime::now());
            if is_due { "paused, a new value is due" } else { "paused" }
        }
        phase => phase,
    }
}

fn show_list(out: &mut Out, rotations: &[Rotation]) -> Result<(), Failure> {
    let all: Vec<Value> = rotations.iter().map(to_json).collect();
    let json = json!({"rotations": all});
    let lines =
        rotations.iter().map(|rotation| format!("{}, {}", rotation.secret, state(rotation)));
    let rows = rotations.iter().map(|rotation| {
        let or_never = |at: Option<SystemTime>| at.map_or_else(|| "-".into(), rfc3339);
        vec![
            rotation.secret.clone(),
            rotation.policy.kind.clone(),
            state(rotation).into(),
            or_never(rotation.rotated),
            or_never(rotation.next),
        ]
    });
    out.list(&json, lines, &["SECRET", "KIND", "STATE", "ROTATED", "NEXT"], rows.collect())
}

fn show(out: &mut Out, rotation: &Rotation) -> Result<(), Failure> {
    out.show(&to_json(rotation), |out| {
        let policy = &rotation.policy;
        let schedule = match (policy.interval, policy.at_minute) {
            (None, _) => "only on request".into(),
            (Some(interval), None) => format!("every {}", duration(interval)),
            (Some(interval), Some(at)) => {
                let (hour, minute) = (at / 60, at % 60);
                format!("every {} at {hour:02}:{minute:02} UTC", duration(interval))
            }
        };
        out.line(format!("{}: {}", rotation.secret, state(rotation)))?;
        let target = match policy.target.as_str() {
            "" => policy.kind.clone(),
            target => format!("{target} ({})", policy.kind),
        };
        let rows = [
            ("Target", Some(target)),
            ("Schedule", Some(schedule)),
            ("Grace period", policy.grace.map(duration)),
            ("Rotated", rotation.rotated.map(rfc3339)),
            ("Next rotation", rotation.next.map(rfc3339)),
            ("Old value until", rotation.grace_until.map(rfc3339)),
            ("Old connections", rotation.is_ending_connections.then(|| "will be ended".into())),
        ];
        for (label, text) in rows {
            if let Some(text) = text {
                out.line(format!("  {label:<16}{text}"))?;
            }
        }
        if let Some(problem) = &rotation.problem {
            let (failures, at) = (rotation.failures, rfc3339(problem.time));
            let why = &problem.explanation;
            let text = match failures {
                0 => format!("Waiting, last checked at {at}: {why}"),
                _ => format!("{}, last at {at}: {why}", counted(failures, "failure")),
            };
            let text = out.colour(&text, false);
            out.line(text)?;
        }
        if rotation.needs_operator {
            let name = &rotation.secret;
            out.line(format!("When the reason is fixed, run `meridian rotation resolve {name}`."))?;
        }
        Ok(())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_of_the_day_has_hours_and_minutes() {
        assert_eq!(minute_of_day("02:30"), Ok(150));
        assert_eq!(minute_of_day("23:59"), Ok(1_439));
        for text in ["", "2:30", "24:00", "12:60", "12", "+1:00", "12:00:00"] {
            assert!(minute_of_day(text).is_err(), "{text}");
        }
    }
}
