//! The plan of a recovery, and its report.
//!
//! The report is a file of the new member, so a repetition of an interrupted command can show it.

use std::path::Path;

use meridian_archive::Origin;
use meridian_cli::failure::Failure;
use meridian_cli::out::{Out, member_id};
use meridian_cli::recover::{InPlace, time};
use meridian_member::directory::{Ids, history_dir, write_durably};
use meridian_member::settings::Settings;
use meridian_raft::offline;
use serde_json::{Value, json};

use super::copies::Comparison;
use super::member::Member;
use crate::recover::copy::ClusterCopy;
use crate::recover::plan;
use crate::snapshot::etcd::FIRST_LOGIN;
use crate::snapshot::restore::GOING_BACK;
use crate::snapshot::status::quota_note;

const FILE: &str = "recovered";

/// Members with their old data cannot recognise a cluster that was made from etcd's format.
const EMPTY_OTHERS: &str = "stop all other members, and move their data away: they do not notice \
                            that a file in etcd's format has replaced their cluster";

/// The options of a rehearsal are also those for another attempt at a real recovery.
const REHEARSAL: &str = "check the data; after a rehearsal, stop and delete this copy, and only if \
                         it is to replace the original, run `meridian recover activate`";

/// Whether the new cluster is a copy that can run beside the old one, instead of replacing it.
pub(super) fn is_copy(args: &InPlace, source: &ClusterCopy, settings: &Settings) -> bool {
    let former = offline::peer_urls(&source.membership).unwrap_or_default();
    args.leave_archive_open
        && settings.advertised_peer_urls().iter().all(|url| !former.contains(url))
}

/// What the command is about to do.
pub(super) struct Plan<'a> {
    pub args: &'a InPlace,
    pub member: &'a Member,
    pub comparison: &'a Comparison,
    /// What was found at the URLs of the other members.
    pub peers: &'a [String],
    /// The settings that differ from those of the lost cluster. Only a dry run knows them yet.
    pub changed_settings: Option<String>,
}

impl Plan<'_> {
    /// Programs get the plan only from a dry run, and otherwise the report.
    pub fn show(&self, out: &mut Out) -> Result<(), Failure> {
        let Comparison { best, ignored, .. } = self.comparison;
        let mut copies = self.comparison.all();
        copies.extend(ignored);
        let described = copies.iter().map(|copy| plan::describe(&copy.path, copy));
        let json = json!({
            "recovered": false,
            "copies": described.collect::<Vec<_>>(),
            "most_recent": best.path.display().to_string(),
            "writes_may_be_lost": self.comparison.may_lose_writes(),
            "loss": self.comparison.loss(),
            "peers": self.peers,
            "notes": self.comparison.notes,
            "changed_settings": self.changed_settings,
        });
        let text = |out: &mut Out| -> Result<(), Failure> {
            out.table(&plan::HEADER, copies.iter().map(|copy| plan::row(copy)).collect())?;
            for damage in copies.iter().flat_map(|copy| &copy.damage) {
                out.line(format!("Not needed: {damage}"))?;
            }
            for note in self.peers.iter().chain(&self.comparison.notes) {
                out.line(note)?;
            }
            let choice = if self.comparison.is_earlier { "Selected" } else { "Most recent" };
            out.line(format!("{choice}: {}", best.path.display()))?;
            out.line(self.comparison.loss())?;
            if let Some(changes) = &self.changed_settings {
                out.line(format!("\nWarning: {changes}.\nAdd these settings on all hosts."))?;
            }
            if self.comparison.is_earlier && best.etcd.is_none() {
                GOING_BACK.iter().try_for_each(|note| out.line(format!("\n{note}")))?;
            }
            Ok(out.line(format!("\nPlan:\n  {}\n", self.steps().join("\n  ")))?)
        };
        if self.args.dry_run { out.show(&json, text) } else { out.notes(text) }?;
        // An earlier state is no sign of anything.
        let present = copies.get(usize::from(self.comparison.is_earlier)..);
        plan::warn_of_living_majority(present.unwrap_or_default());
        Ok(())
    }

    fn steps(&self) -> Vec<String> {
        let settings = &self.member.settings;
        let lost = self.comparison.lost_cluster();
        let is_rehearsal = self.args.muted && is_copy(self.args, &self.comparison.best, settings);
        let condition = if is_rehearsal { " only if you activate it" } else { "" };
        let lost = lost.map(|id| format!(", which replaces cluster {}{condition}", member_id(id)));
        let mut steps = vec![format!(
            "make {} at {} the only member of a new cluster{}",
            settings.name,
            settings.advertised_peer_urls().join(","),
            lost.unwrap_or_default()
        )];
        if !self.args.hosts.is_empty() {
            steps.push(format!("retire all hosts except {}", self.args.hosts.join(", ")));
        }
        if self.member.has_data() {
            steps.push(format!(
                "keep its present files in a folder of {}",
                self.member.path.display()
            ));
        }
        let has_archive = self.comparison.all().iter().any(|copy| copy.is_archive());
        if has_archive && !self.args.leave_archive_open {
            steps.push("end the archive, so that the lost cluster cannot continue it".into());
        }
        steps
    }
}

/// A new member.
pub(super) struct Outcome<'a> {
    pub args: &'a InPlace,
    pub settings: &'a Settings,
    pub ids: Ids,
    pub epoch: u64,
    pub best: &'a ClusterCopy,
    pub lost_cluster: Option<u64>,
    /// Where the old files are.
    pub kept: Option<&'a Path>,
    pub loss: String,
    pub may_lose: bool,
    /// What opens the secrets, if the member cannot.
    pub secrets: Option<String>,
    /// The bytes that count for the space quota.
    pub quota_bytes: u64,
    /// The settings that differ from those of the lost cluster.
    pub changed_settings: Option<String>,
}

impl Outcome<'_> {
    /// Writes the report into the directory of the new member, and returns it.
    pub fn write(&self, directory: &Path) -> Result<Value, Failure> {
        let (best, cluster) = (self.best, member_id(self.ids.cluster));
        let last = match &best.etcd {
            Some(etcd) => format!("revision {}", etcd.revision),
            None => format!("entry {}", best.last),
        };
        let summary = format!(
            "Recovered {} up to {last} as the new cluster {cluster}, epoch {}",
            best.path.display(),
            self.epoch
        );
        let report = json!({
            "recovered": true,
            "summary": summary,
            "data_dir": self.settings.data_dir,
            "member_id": member_id(self.ids.member),
            "cluster_id": cluster,
            "epoch": self.epoch,
            "muted": self.args.muted,
            "source": best.path.display().to_string(),
            "term": best.last.term,
            "index": best.last.index,
            "last_write": time(best.last_write_ms),
            "writes_may_be_lost": self.may_lose,
            "loss": self.loss,
            "lost_cluster_id": self.lost_cluster.map(member_id),
            "point": point(self.args),
            "old_files": self.kept.map(|kept| kept.display().to_string()),
            "quota_used_bytes": self.quota_bytes,
            "quota": quota_note(self.quota_bytes, self.settings.quota_bytes()),
            "changed_settings": self.changed_settings,
            "next_steps": self.next_steps(),
        });
        write_durably(directory, FILE, format!("{report:#}\n").as_bytes())
            .map_err(|error| Failure::io("cannot write the report", &error))?;
        Ok(report)
    }

    fn next_steps(&self) -> Vec<String> {
        let mut steps = vec![];
        if self.best.etcd.is_some() {
            steps.push(EMPTY_OTHERS.to_owned());
        }
        if let Some(changes) = &self.changed_settings {
            steps.push(format!("add the settings of the lost cluster on all hosts: {changes}"));
        }
        steps.push("start this member, for example with `systemctl start meridian`".to_owned());
        if let Some(needed) = &self.secrets {
            steps.push(format!(
                "its key file does not open the secrets: run `meridian keys unseal` with {needed}"
            ));
        }
        if self.args.muted && is_copy(self.args, self.best, self.settings) {
            steps.push(REHEARSAL.to_owned());
        } else if self.args.muted {
            steps.push("check the data, and run `meridian recover activate`".into());
        }
        steps.push(if self.settings.cluster.join.is_empty() {
            "start the other members with empty data directories, and with the peer URLs of all members in `join`".into()
        } else {
            "start the other members: they join by themselves".into()
        });
        if !self.args.hosts.is_empty() && !self.args.leave_archive_open {
            steps.push("remove the old hosts from the endpoints of clients, and stop their members: they would serve old data".into());
        }
        match &self.best.etcd {
            Some(etcd) if etcd.auth => steps.push(FIRST_LOGIN.replace('\n', " ")),
            Some(_) => {}
            None => steps.push(format!(
                "log in with credentials of the recovered state; without any, run `meridian break-glass open --data-dir {} \
                 --reason TEXT` here",
                self.settings.data_dir
            )),
        }
        if self.best.etcd.is_none() && self.best.member.is_none() {
            steps.push("check whether `meridian status` shows overdue work that waits".into());
        }
        if self.best.etcd.is_none() {
            steps.push(
                "when all surviving hosts have joined, let an auditor run `meridian audit gaps`, and record the lost journals with \
                 `meridian audit acknowledge --reason TEXT`"
                    .into(),
            );
        }
        if let Some(kept) = self.kept {
            steps.push(format!(
                "delete the old files in {} when you no longer need them, and `meridian audit gaps` does not list their member",
                kept.display()
            ));
        }
        steps
    }
}

/// The earlier state that the options select.
fn point(args: &InPlace) -> Option<String> {
    let index = args.index.map(|index| format!("log index {index}"));
    let file = args.snapshot.as_ref().map(|path| path.display().to_string());
    args.at.map(time).or(index).or(file)
}

/// The report of the recovery that has created the member of a data directory, unless that member
/// has run since, or the options select another state.
pub(super) fn of_unused_member(args: &InPlace, data_dir: &Path) -> Option<Value> {
    if history_dir(data_dir).exists() || data_dir.join("begun").exists() {
        return None;
    }
    let report: Value = serde_json::from_slice(&std::fs::read(data_dir.join(FILE)).ok()?).ok()?;
    // The copy of a rehearsal is no result of a real recovery, even if it has never started.
    if !args.leave_archive_open && Origin::read(data_dir).is_some_and(|origin| origin.is_copy) {
        return None;
    }
    let recovered = report.get("point").and_then(Value::as_str);
    (!args.is_earlier() || recovered == point(args).as_deref()).then_some(report)
}

pub(super) fn show(report: &Value, out: &mut Out) -> Result<(), Failure> {
    out.show(report, |out| {
        for field in ["summary", "loss", "quota"] {
            out.line(report.get(field).and_then(Value::as_str).unwrap_or_default())?;
        }
        out.line("\nNext:")?;
        let steps = report.get("next_steps").and_then(Value::as_array).into_iter().flatten();
        for step in steps.filter_map(Value::as_str) {
            out.line(format!("  {step}"))?;
        }
        Ok(())
    })
}
