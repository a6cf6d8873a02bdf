//! `meridian backup`: automatic backups of the cluster.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use meridian_client::{
    BackupChange, BackupKeyPeriod, BackupList, BackupPoint, BackupRetention, BackupSetting,
    BackupStatus, Client,
};
use meridian_domain::text::counted;
use serde_json::{Value, json};

use super::backup_keys;
use super::failure::Failure;
use super::global_options::GlobalOptions;
use super::out::{Out, member_id, size};
use super::snapshot::{Offline, RunOffline};
use crate::terminal::time::rfc3339;

/// The interval for asking whether a backup is complete.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// `--location none` turns backups off.
const NO_LOCATION: &str = "none";

/// What an operator must know before the first backup is needed.
const SECRETS_NOTICE: &str = "meridian: to restore these backups, you need the private key of one of the public keys. Secrets \
                              need another key besides, which is in no backup: a key file, a key service, a passphrase or \
                              shares. `meridian keys status` shows them";

/// The header of the setting and the state of backups.
const HEADER: [&str; 2] = ["BACKUPS", ""];

#[derive(Debug, Args)]
pub(super) struct Backup {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Show the setting, the progress and problems; exit code 1 if there are problems
    Status,
    /// List the full backups and the newest point that can be restored, also from before a recovery
    List,
    /// Restore the newest full backup into a copy on the member that writes backups, and compare the state
    ///
    /// Members do this after each full backup. The copy serves nobody and is deleted. The command also lists the points
    /// in time whose secrets the present keys can restore, and fails if the newest one needs a key that is gone.
    Verify(Waiting),
    /// Create a full backup now
    Now(Waiting),
    /// Create the key pair for backups
    ///
    /// Writes the private key into a new file, in the format of age, and prints the public key for `meridian backup set`. Needs no
    /// cluster, so it can run on a computer that is offline.
    Keygen {
        /// The file to create
        file: PathBuf,
    },
    /// Configure backups; omitted options keep their value
    ///
    /// Each member needs credentials for a bucket: see `meridian server --help`, --backup-credentials-file. Create a key
    /// pair with `meridian backup keygen backup-key.txt`, and keep that file offline: without it, no backup can be restored.
    /// Secrets need another key besides; see `meridian keys status`.
    Set(Set),
    /// Stop writing backups for some time
    ///
    /// Members keep up to 1 GiB of the log, so that nothing is missing after `meridian backup resume`.
    Pause,
    /// Continue to write backups
    Resume,
}

#[derive(Debug, Args)]
struct Waiting {
    /// Return at once; `meridian backup status` shows the result
    #[arg(long)]
    no_wait: bool,
    /// Maximum waiting time
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration, default_value = "1h")]
    timeout: Duration,
}

#[derive(Debug, Args)]
struct Set {
    /// s3://BUCKET/PREFIX?region=REGION, s3://BUCKET/PREFIX?endpoint=URL, gs://BUCKET/PREFIX, az://CONTAINER/PREFIX, or the absolute
    /// path of a folder that all members share; `none` turns backups off
    #[arg(long, value_name = "LOCATION")]
    location: Option<String>,
    /// Public key (age1..) that backups are encrypted for; can be repeated, and replaces all earlier keys
    #[arg(long, value_name = "KEY")]
    recipient: Vec<String>,
    /// Whether members can decrypt backups, too: without that they cannot verify them
    #[arg(long, value_name = "true|false")]
    cluster_key: Option<bool>,
    /// Time of the daily full backup, UTC, such as 02:00
    #[arg(long, value_name = "HH:MM", value_parser = parse_minute)]
    full_at: Option<u32>,
    /// Days for which every second can be restored
    #[arg(long, value_name = "DAYS")]
    keep_log: Option<u32>,
    /// Days whose last full backup is kept
    #[arg(long, value_name = "DAYS")]
    keep_daily: Option<u32>,
    /// Weeks whose last full backup is kept
    #[arg(long, value_name = "WEEKS")]
    keep_weekly: Option<u32>,
    /// Months whose last full backup is kept
    #[arg(long, value_name = "MONTHS")]
    keep_monthly: Option<u32>,
    /// Years whose last full backup is kept
    #[arg(long, value_name = "YEARS")]
    keep_yearly: Option<u32>,
}

/// Parses a time of the day. Returns the minutes after midnight.
fn parse_minute(text: &str) -> Result<u32, String> {
    let parts = text.split_once(':');
    let parsed = parts.and_then(|(h, m)| Some((h.parse::<u32>().ok()?, m.parse::<u32>().ok()?)));
    match parsed {
        Some((hours, minutes)) if hours < 24 && minutes < 60 => Ok(hours * 60 + minutes),
        _ => Err(format!("{text:?} is not a time such as 02:00")),
    }
}

impl Backup {
    pub(super) async fn run(
        &self,
        global: &GlobalOptions,
        offline: RunOffline,
        out: &mut Out,
    ) -> Result<ExitCode, Failure> {
        if let Verb::Keygen { file } = &self.verb {
            offline(Offline::BackupKey(file), out)?;
            return Ok(ExitCode::SUCCESS);
        }
        self.run_online(&global.client()?, out).await
    }

    async fn run_online(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        match &self.verb {
            Verb::Keygen { .. } => {}
            Verb::Status => {
                let status = client.backup_status().await?;
                show_status(out, &status)?;
                if status.is_muted || !status.problems.is_empty() {
                    return Ok(ExitCode::FAILURE);
                }
            }
            Verb::List => show_list(out, &client.backups().await?)?,
            Verb::Now(waiting) => {
                let index = client.backup_create().await?;
                let is_done = |status: &BackupStatus| status.full_tried >= index;
                let status = waiting.wait(client, &is_done).await?;
                let point = status.as_ref().and_then(|status| status.full);
                let point = point.filter(|point| point.index >= index);
                show_result(out, "full backup", index, status.as_ref(), point, &[])?;
            }
            Verb::Verify(waiting) => {
                let before = client.backup_status().await?.verified;
                let index = client.backup_verify().await?;
                let is_done = |status: &BackupStatus| status.verification_tried >= index;
                let status = waiting.wait(client, &is_done).await?;
                let point = status.as_ref().and_then(|status| {
                    // After a failure, the status still shows the last successful verification.
                    let is_new = status.verified != before && status.verified_through >= index;
                    status.verified.filter(|_| is_new)
                });
                let periods =
                    if point.is_some() { client.backup_key_periods().await? } else { vec![] };
                show_result(out, "verification", index, status.as_ref(), point, &periods)?;
                backup_keys::check(&periods)?;
            }
            Verb::Set(set) => {
                let current = client.backup_status().await?.setting;
                let (setting, untried) =
                    client.backup_set_with_warning(set.change(&current)).await?;
                show_setting(out, &setting)?;
                if let Some(reason) = untried {
                    note!("warning: the location could not be tried: {reason}");
                    note!("  Nothing is archived until it works; see `meridian backup status`.");
                }
                if !setting.location.is_empty() && setting.location != current.location {
                    note!("{SECRETS_NOTICE}");
                }
            }
            Verb::Pause => show_setting(out, &client.backup_set(paused(true)).await?)?,
            Verb::Resume => show_setting(out, &client.backup_set(paused(false)).await?)?,
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn paused(is_paused: bool) -> BackupChange {
    BackupChange { is_paused: Some(is_paused), ..BackupChange::default() }
}

impl Set {
    fn change(&self, current: &BackupSetting) -> BackupChange {
        let location = self.location.as_deref();
        let location = location.map(|text| if text == NO_LOCATION { "" } else { text });
        let kept = current.retention;
        let retention = BackupRetention {
            log_days: self.keep_log.unwrap_or(kept.log_days),
            daily: self.keep_daily.unwrap_or(kept.daily),
            weekly: self.keep_weekly.unwrap_or(kept.weekly),
            monthly: self.keep_monthly.unwrap_or(kept.monthly),
            yearly: self.keep_yearly.unwrap_or(kept.yearly),
        };
        let recipients = self.recipient.iter().map(|key| key.as_str().into());
        BackupChange {
            location: location.map(Into::into),
            recipients: (!self.recipient.is_empty()).then(|| recipients.collect()),
            has_cluster_key: self.cluster_key,
            full_at_minute: self.full_at,
            retention: (retention != kept).then_some(retention),
            is_paused: None,
        }
    }
}

impl Waiting {
    /// Asks for the status until `is_done`. Returns `None` if the user does not want to wait.
    async fn wait(
        &self,
        client: &Client,
        is_done: &dyn Fn(&BackupStatus) -> bool,
    ) -> Result<Option<BackupStatus>, Failure> {
        if self.no_wait {
            return Ok(None);
        }
        let begun = Instant::now();
        let mut shown: Vec<String> = vec![];
        loop {
            let status = client.backup_status().await?;
            if is_done(&status) {
                return Ok(Some(status));
            }
            // Not all of them delay the backup.
            for problem in &status.problems {
                if !shown.contains(problem) {
                    note!("meridian: the backups have a problem: {problem}");
                }
            }
            shown.clone_from(&status.problems);
            if !status.setting.is_active() || status.is_muted {
                let text = "backups are paused, turned off or muted: the request waits until they continue";
                return Err(Failure::general(text));
            }
            if begun.elapsed() >= self.timeout {
                let failure = Failure::general("the backup was not complete in time; it continues");
                return Err(with_problems(failure, &status));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

fn with_problems(failure: Failure, status: &BackupStatus) -> Failure {
    let problems = status.problems.iter();
    problems.fold(failure, Failure::add_hint)
}

/// Shows the result of a request, which has failed if there is a status but no `point`.
fn show_result(
    out: &mut Out,
    what: &str,
    index: u64,
    status: Option<&BackupStatus>,
    point: Option<BackupPoint>,
    periods: &[BackupKeyPeriod],
) -> Result<(), Failure> {
    let text = match (status, point) {
        (None, _) => format!("{what} requested; `meridian backup status` shows the result"),
        (Some(_), Some(point)) => {
            format!("{what} complete: log index {} at {}", point.index, rfc3339(point.time))
        }
        (Some(status), None) => {
            let failure = Failure::general(format!("the {what} failed"));
            return Err(with_problems(failure, status));
        }
    };

    let mut json = json!({"requested_index": index, "complete": point.map(point_json)});
    if let Some(fields) = json.as_object_mut().filter(|_| !periods.is_empty()) {
        fields.insert("key_periods".into(), periods.iter().map(backup_keys::to_json).collect());
    }
    out.done(&json, [vec![text], backup_keys::lines(periods)].concat().join("\n"))
}

fn minute(minute: u32) -> String {
    format!("{:02}:{:02} UTC", minute / 60, minute % 60)
}

fn point_json(point: BackupPoint) -> Value {
    json!({"index": point.index, "time": rfc3339(point.time)})
}

fn setting_json(setting: &BackupSetting) -> Value {
    let retention = setting.retention;
    json!({
        "location": setting.location,
        "recipients": setting.recipients,
        "cluster_key": setting.has_cluster_key,
        "full_at": minute(setting.full_at_minute),
        "retention": {
            "log_days": retention.log_days,
            "daily": retention.daily,
            "weekly": retention.weekly,
            "monthly": retention.monthly,
            "yearly": retention.yearly,
        },
        "paused": setting.is_paused,
    })
}

fn setting_rows(setting: &BackupSetting) -> Vec<(&'static str, String)> {
    if setting.location.is_empty() {
        return vec![("backups", "off".into())];
    }
    let kept = setting.retention;
    let state = if setting.is_paused { "paused" } else { "on" };
    let verifier =
        if setting.has_cluster_key { "members" } else { "nobody: members have no private key" };
    vec![
        ("backups", state.into()),
        ("location", setting.location.to_string()),
        ("public keys", setting.recipients.join("\n")),
        ("verified by", verifier.into()),
        ("daily full backup", minute(setting.full_at_minute)),
        (
            "kept",
            format!(
                "log {}; full backups of {}, {}, {}, {}",
                counted(kept.log_days, "day"),
                counted(kept.daily, "day"),
                counted(kept.weekly, "week"),
                counted(kept.monthly, "month"),
                counted(kept.yearly, "year")
            ),
        ),
    ]
}

fn show_setting(out: &mut Out, setting: &BackupSetting) -> Result<(), Failure> {
    out.show(&json!({"setting": setting_json(setting)}), |out| {
        Ok(out.properties(HEADER, setting_rows(setting))?)
    })
}

fn show_status(out: &mut Out, status: &BackupStatus) -> Result<(), Failure> {
    let writer = status.writer.as_ref();
    let json = json!({
        "setting": setting_json(&status.setting),
        "muted": status.is_muted,
        "writer": writer.map(|(id, name)| json!({"member_id": member_id(*id), "name": name})),
        "archived": status.archived.map(point_json),
        "lag_seconds": status.lag.as_secs_f64(),
        "full": status.full.map(point_json),
        "verified": status.verified.map(point_json),
        "verified_through": status.verified_through,
        "activity": status.activity,
        "problems": status.problems,
    });
    out.show(&json, |out| {
        let mut rows = setting_rows(&status.setting);
        if !status.setting.location.is_empty() {
            let shown = |point: Option<BackupPoint>| match point {
                Some(point) => format!("{} (log index {})", rfc3339(point.time), point.index),
                None => "none yet".into(),
            };
            let writer = status.writer.as_ref();
            let writer = writer
                .map_or("none yet".into(), |(id, name)| format!("{name} ({})", member_id(*id)));
            let lag = Duration::from_secs(status.lag.as_secs());
            rows.extend([
                ("writer", writer),
                ("archived up to", shown(status.archived)),
                ("archive lag", humantime::format_duration(lag).to_string()),
                ("newest full backup", shown(status.full)),
                ("last verified", shown(status.verified)),
            ]);
            if !status.activity.is_empty() {
                rows.push(("now", status.activity.clone()));
            }
        }
        if status.is_muted {
            let text = "the cluster is muted: run `meridian recover activate` first";
            rows.push(("PROBLEM", text.to_owned()));
        }
        for problem in &status.problems {
            rows.push(("PROBLEM", problem.clone()));
        }
        Ok(out.properties(HEADER, rows)?)
    })
}

fn archive_json(list: &BackupList) -> Value {
    let backups = list.backups.iter().map(|backup| {
        json!({
            "index": backup.point.index,
            "time": rfc3339(backup.point.time),
            "stored_bytes": backup.stored_bytes,
            "version": backup.version,
            "verified": backup.verified.map(rfc3339),
            "keys": backup.keys,
        })
    });
    json!({
        "archive": list.archive,
        "newest": list.newest.map(point_json),
        "backups": backups.collect::<Vec<_>>(),
        "unreadable": list.unreadable,
    })
}

fn show_archive(out: &mut Out, list: &BackupList) -> Result<(), Failure> {
    let rows = list.backups.iter().map(|backup| {
        vec![
            rfc3339(backup.point.time),
            backup.point.index.to_string(),
            size(backup.stored_bytes),
            backup.verified.map_or("no".into(), rfc3339),
            backup.version.clone(),
        ]
    });
    let header = ["FULL BACKUP", "LOG INDEX", "SIZE", "VERIFIED", "VERSION"];
    out.table(&header, rows.collect())?;

    if let Some(newest) = list.newest {
        let index = newest.index;
        let newest = rfc3339(newest.time);
        out.line(format!("Newest point: {newest} (log index {index}), archive {}", list.archive))?;
    }
    for unreadable in &list.unreadable {
        out.line(out.colour(unreadable, false))?;
    }
    Ok(())
}

fn show_list(out: &mut Out, list: &BackupList) -> Result<(), Failure> {
    let mut json = archive_json(list);
    if let Some(fields) = json.as_object_mut() {
        let others = list.other_archives.iter().map(archive_json);
        fields.insert("other_archives".into(), others.collect());
    }

    let lines = list.backups.iter().map(|backup| rfc3339(backup.point.time));
    out.show_table(&json, lines, |out| {
        show_archive(out, list)?;
        for other in list.other_archives.iter().rev() {
            out.line(format!("\nArchive {} of an earlier or another cluster:", other.archive))?;
            show_archive(out, other)?;
        }
        Ok(())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_of_the_day_is_parsed() {
        assert_eq!(parse_minute("02:30"), Ok(150));
        assert_eq!(parse_minute("0:00"), Ok(0));
        for bad in ["24:00", "2", "12:60", "a:b", "-1:00"] {
            assert!(parse_minute(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn only_named_options_are_changed() {
        let set = Set {
            location: Some("none".into()),
            recipient: vec![],
            cluster_key: None,
            full_at: None,
            keep_log: None,
            keep_daily: Some(3),
            keep_weekly: None,
            keep_monthly: None,
            keep_yearly: None,
        };
        let change = set.change(&BackupSetting::default());
        assert_eq!(change.location.as_deref(), Some(""));
        let retention = change.retention.map(|kept| (kept.daily, kept.weekly));
        assert_eq!(retention, Some((3, 5)));
        assert_eq!((change.recipients, change.is_paused), (None, None));
    }
}
