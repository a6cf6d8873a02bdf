//! The part of `meridian backup verify` that says which points the present keys can restore.

use chrono::{DateTime, SecondsFormat};
use meridian_client::BackupKeyPeriod;
use serde_json::{Value, json};

use super::failure::Failure;

/// The log index and the time of the first and of the last point. The time has milliseconds,
/// because `--at` with a rounded one could select the period before.
fn ends(period: &BackupKeyPeriod) -> [(u64, String); 2] {
    [period.first, period.last].map(|point| {
        let point = point.unwrap_or_default();
        let time = DateTime::from_timestamp_millis(point.unix_ms as i64).unwrap_or_default();
        (point.index, time.to_rfc3339_opts(SecondsFormat::Millis, true))
    })
}

pub(super) fn to_json(period: &BackupKeyPeriod) -> Value {
    let [first, last] = ends(period).map(|(index, time)| json!({"index": index, "time": time}));
    let BackupKeyPeriod { state, keys, problem, .. } = period;
    json!({"first": first, "last": last, "state": state, "keys": keys, "problem": problem})
}

/// The lines below the result of the verification.
pub(super) fn lines(periods: &[BackupKeyPeriod]) -> Vec<String> {
    let mut lines = vec![];
    for period in periods.iter().filter(|period| period.state != "no-keys") {
        let [(first, from), (last, to)] = ends(period);
        let keys = &period.keys;
        lines.push(format!("Secrets from {from} to {to} (log index {first} to {last}):"));
        lines.push(match period.state.as_str() {
            "opens" => format!("  can be restored with {keys}"),
            "untried" => format!("  NOT TRIED: they need {keys}"),
            "closed" => format!("  CANNOT BE RESTORED with the present keys: they need {keys}"),
            _ => "  UNKNOWN".to_owned(),
        });
        if !period.problem.is_empty() {
            lines.push(format!("  Cause: {}", period.problem));
        }
    }
    lines
}

/// Fails if no present key opens the newest point. Older keys may have been retired deliberately.
pub(super) fn check(periods: &[BackupKeyPeriod]) -> Result<(), Failure> {
    let is_closed = |period: &&BackupKeyPeriod| period.state == "closed";
    if let Some(newest) = periods.last().filter(is_closed) {
        let text = "the present keys cannot restore the secrets of the newest backup";
        let hint = format!(
            "bring back {}, or run `meridian keys slot add` while the members still run",
            newest.keys
        );
        return Err(Failure::general(text).hint(hint));
    }

    if let Some(period) = periods.iter().rfind(is_closed) {
        let [_, (_, time)] = ends(period);
        note!(
            "meridian: the present keys cannot restore the secrets of some points up to {time}: \
             keep the earlier keys for as long as you need these backups"
        );
    }
    Ok(())
}
