//! The report of a drill: what was restored, what was measured, and whether the targets were met.
//!
//! ```text
//!   FILE.json   for programs; fields are only added        FILE.json.sig   Ed25519, 64 bytes, with --sign-with
//!   FILE.txt    for people                                 FILE.txt.sig
//! ```
//!
//! A drill that fails is reported as well.

use std::fs::OpenOptions;
use std::io::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use meridian_archive::log::Point;
use meridian_cli::drill::Drill;
use meridian_cli::failure::Failure;
use meridian_cli::recover::time;
use meridian_domain::hex::hex;
use meridian_member::version;
use meridian_runtime::clock::unix_ms;
use meridian_server::audit::key::sign_file;
use serde_json::{Value, json};

use super::content::TenantContent;
use crate::archive::describe;

/// The version of the JSON file.
const FORMAT: u32 = 1;

/// The result of a drill.
pub(super) struct Report {
    pub started_ms: u64,
    finished_ms: u64,
    /// Unknown if `--from` is not valid: its text may contain secrets.
    pub location: Option<String>,
    /// Who ran the drill, and where.
    user: String,
    host: String,
    at_ms: Option<u64>,
    /// The targets.
    rto: Option<Duration>,
    rpo: Option<Duration>,
    pub archive: Option<String>,
    pub restored: Option<Restored>,
    /// From the start of the drill until everything was read.
    pub rto_ms: Option<u64>,
    /// From the last restored entry to the wanted time.
    pub rpo_ms: Option<u64>,
    pub tenants: Vec<TenantContent>,
    pub secrets: Option<Secrets>,
    error: Option<String>,
}

/// The encrypted secrets in the restored state.
pub(super) struct Secrets {
    /// The number of tenants that have any.
    pub tenants: usize,
    /// The keys of which one opens them.
    pub needed: String,
    /// Whether the drill had one of these keys.
    pub are_opened: bool,
}

/// The restored state.
pub(super) struct Restored {
    pub full: Point,
    pub last: Point,
    pub next: Option<(u64, u64)>,
    pub hashes: u64,
    pub state_hash: u64,
}

impl Report {
    pub fn begin(args: &Drill) -> Self {
        let host = std::fs::read_to_string("/proc/sys/kernel/hostname");
        Self {
            started_ms: unix_ms(),
            finished_ms: 0,
            location: None,
            user: std::env::var("USER").unwrap_or_else(|_| "unknown".into()),
            host: host.map_or_else(|_| "unknown".into(), |name| name.trim().to_owned()),
            at_ms: args.at,
            rto: args.rto,
            rpo: args.rpo,
            archive: None,
            restored: None,
            rto_ms: None,
            rpo_ms: None,
            tenants: vec![],
            secrets: None,
            error: None,
        }
    }

    pub fn finish(&mut self, outcome: Result<(), Failure>) {
        self.finished_ms = unix_ms();
        self.error = outcome.err().map(|failure| failure.message().to_owned());
    }

    /// Why the drill failed: an error, or missed targets.
    fn failures(&self) -> Vec<String> {
        let missed = |name: &str, measured: Option<u64>, target: Option<Duration>| {
            let (measured, target) = (Duration::from_millis(measured?), target?);
            (measured > target)
                .then(|| format!("{name} {measured:.1?} is more than the target {target:?}"))
        };
        let targets = [missed("RTO", self.rto_ms, self.rto), missed("RPO", self.rpo_ms, self.rpo)];
        self.error.iter().cloned().chain(targets.into_iter().flatten()).collect()
    }

    /// The result for the exit code.
    pub fn verdict(&self) -> Result<(), Failure> {
        let failures = self.failures();
        if failures.is_empty() {
            Ok(())
        } else {
            Err(Failure::general(format!("the drill failed: {}", failures.join("; "))))
        }
    }

    pub fn to_json(&self) -> Value {
        let seconds = |ms: u64| Duration::from_millis(ms).as_secs_f64();
        let tenant = |tenant: &TenantContent| {
            json!({
                "name": tenant.name,
                "revision": tenant.revision,
                "keys": tenant.keys,
                "sha256": hex(tenant.hash),
            })
        };
        let restored = self.restored.as_ref().map(|restored| {
            json!({
                "full_backup_index": restored.full.log_id.index,
                "full_backup_time": time(restored.full.time_ms),
                "index": restored.last.log_id.index,
                "term": restored.last.log_id.term,
                "time": time(restored.last.time_ms),
                "next_index": restored.next.map(|(index, _)| index),
                "next_time": restored.next.map(|(_, time_ms)| time(time_ms)),
                "state_hash": format!("{:016x}", restored.state_hash),
                "state_hashes_compared": restored.hashes,
            })
        });
        let secrets = self.secrets.as_ref().map(|secrets| {
            json!({
                "tenants": secrets.tenants,
                "opened": secrets.are_opened,
                "needed": secrets.needed,
            })
        });
        let failures = self.failures();
        json!({
            "format": FORMAT,
            "passed": failures.is_empty(),
            "failures": failures,
            "started": time(self.started_ms),
            "finished": time(self.finished_ms),
            "user": self.user,
            "host": self.host,
            "version": version::MERIDIAN,
            "location": self.location,
            "archive": self.archive,
            "requested_time": self.at_ms.map(time),
            "restored": restored,
            "rto_seconds": self.rto_ms.map(seconds),
            "rto_target_seconds": self.rto.map(|target| target.as_secs_f64()),
            "rpo_seconds": self.rpo_ms.map(seconds),
            "rpo_target_seconds": self.rpo.map(|target| target.as_secs_f64()),
            "tenants": self.tenants.iter().map(tenant).collect::<Vec<_>>(),
            "secrets": secrets,
        })
    }

    pub fn to_text(&self) -> String {
        let failures = self.failures();
        let unknown = || "unknown".to_owned();
        let measured = |ms: Option<u64>, target: Option<Duration>| {
            let measured = ms.map(Duration::from_millis);
            let measured = measured.map_or_else(unknown, |time| format!("{time:.1?}"));
            match target {
                Some(target) => format!("{measured} (target: {target:?})"),
                None => measured,
            }
        };
        let mut lines = vec![
            ("Restore drill", if failures.is_empty() { "passed" } else { "FAILED" }.to_owned()),
            ("started", time(self.started_ms)),
            ("finished", time(self.finished_ms)),
            ("by", format!("{} on {}", self.user, self.host)),
            ("Meridian", version::MERIDIAN.to_owned()),
            ("location", self.location.clone().unwrap_or_else(unknown)),
            ("archive", self.archive.clone().unwrap_or_else(unknown)),
        ];
        if let Some(at_ms) = self.at_ms {
            lines.push(("requested time", time(at_ms)));
        }
        if let Some(restored) = &self.restored {
            lines.push(("full backup", describe(&restored.full)));
            lines.push(("restored up to", describe(&restored.last)));
            if let Some((index, time_ms)) = restored.next {
                lines.push(("next entry", format!("log index {index} ({})", time(time_ms))));
            }
            let hashes = format!("{:016x}, {} compared", restored.state_hash, restored.hashes);
            lines.push(("state hash", hashes));
        }
        lines.push(("time to restore (RTO)", measured(self.rto_ms, self.rto)));
        lines.push(("lost time (RPO)", measured(self.rpo_ms, self.rpo)));
        for tenant in &self.tenants {
            let content =
                format!("{}: {} keys, SHA-256 {}", tenant.name, tenant.keys, hex(tenant.hash));
            lines.push(("tenant", content));
        }
        if let Some(Secrets { needed, are_opened, .. }) = &self.secrets {
            let text = if *are_opened {
                "can be read".to_owned()
            } else {
                format!(
                    "NOT TESTED: they can be read only with {needed}. Name it with --encryption-key-file or --recovery-file"
                )
            };
            lines.push(("secrets", text));
        }
        lines.extend(failures.into_iter().map(|failure| ("failure", failure)));
        let lines = lines.iter().map(|(name, value)| format!("{name:<22} {value}"));
        lines.collect::<Vec<_>>().join("\n")
    }
}

/// The files of a report.
pub(super) struct Files {
    json: PathBuf,
    text: PathBuf,
    key: Option<PathBuf>,
}

impl Files {
    /// Fails before the drill if a file exists or the key cannot be used.
    pub fn new(args: &Drill) -> Result<Self, Failure> {
        let named = |suffix: &str| {
            let mut path = args.report.as_os_str().to_owned();
            path.push(suffix);
            PathBuf::from(path)
        };
        let files = Self { json: named(".json"), text: named(".txt"), key: args.sign_with.clone() };
        for path in [&files.json, &files.text] {
            if path.exists() {
                let text = format!("the report {} already exists", path.display());
                return Err(Failure::general(text).hint("name a new one with --report"));
            }
        }
        files.sign(b"")?;
        Ok(files)
    }

    fn sign(&self, content: &[u8]) -> Result<Option<Vec<u8>>, Failure> {
        let signature = self.key.as_deref().map(|key| sign_file(key, content));
        let signature = signature.transpose();
        signature.map_err(|error| Failure::general(error.to_string()))
    }

    /// Writes the report with its signatures.
    pub fn write(&self, report: &Report) -> Result<(), Failure> {
        let json = format!("{:#}\n", report.to_json());
        let text = report.to_text() + "\n";
        for (path, content) in [(&self.json, json), (&self.text, text)] {
            create(path, content.as_bytes())?;
            if let Some(signature) = self.sign(content.as_bytes())? {
                let mut name = path.as_os_str().to_owned();
                name.push(".sig");
                create(&PathBuf::from(name), &signature)?;
            }
        }
        Ok(())
    }
}

fn create(path: &PathBuf, content: &[u8]) -> Result<(), Failure> {
    let mut options = OpenOptions::new();
    let file = options.write(true).create_new(true).open(path);
    let written = file.and_then(|mut file| {
        file.write_all(content)?;
        file.sync_all()
    });
    written.map_err(|error| Failure::io(&format!("cannot write {}", path.display()), &error))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn report(rto_s: u64, rpo_s: u64) -> Report {
        Report {
            started_ms: 0,
            finished_ms: 1,
            location: Some("/backups".into()),
            user: "u".into(),
            host: "h".into(),
            at_ms: None,
            rto: Some(Duration::from_secs(rto_s)),
            rpo: Some(Duration::from_secs(rpo_s)),
            archive: None,
            restored: None,
            rto_ms: Some(5_000),
            rpo_ms: Some(5_000),
            tenants: vec![],
            secrets: None,
            error: None,
        }
    }

    #[test]
    fn secrets_that_were_not_opened_are_a_warning() {
        let mut report = report(5, 5);
        for (are_opened, expected) in [(false, "NOT TESTED"), (true, "can be read")] {
            let needed = "the key file of slot 1".into();
            report.secrets = Some(Secrets { tenants: 1, needed, are_opened });
            assert!(report.to_text().contains(expected), "{}", report.to_text());
            assert_eq!(report.to_json()["secrets"]["opened"], are_opened);
            assert!(report.verdict().is_ok());
        }
    }

    #[test]
    fn a_missed_target_fails_the_drill() {
        assert!(report(5, 5).verdict().is_ok());
        assert_eq!(report(5, 5).to_json()["passed"], true);
        let missed = report(4, 5);
        assert!(missed.verdict().unwrap_err().message().contains("RTO"));
        assert!(missed.to_text().contains("FAILED"));
        assert_eq!(report(5, 4).to_json()["failures"][0], "RPO 5.0s is more than the target 4s");
    }

    #[test]
    fn an_error_fails_the_drill_without_any_measurement() {
        let mut failed = report(5, 5);
        (failed.rto_ms, failed.rpo_ms) = (None, None);
        failed.finish(Err(Failure::general("the key is wrong")));
        let text = failed.to_text();
        assert!(text.contains("the key is wrong") && text.contains("unknown"), "{text}");
        assert!(failed.verdict().is_err());
    }
}
