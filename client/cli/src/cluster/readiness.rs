//! The part of `meridian status` below the members: failing jobs, growth, an unfinished upgrade, and what is missing for production.

use std::io;

use meridian_client::{
    ClusterStatusResponse, FailingJob, GrowthForecast, MissingForProduction, SpaceWarning,
    UpgradeStatus,
};
use serde_json::{Value, json};

use crate::cluster::history_reach::Reach;
use crate::cluster::rules_age::RulesAges;
use crate::cluster::upgrade;
use crate::out::{Out, size};
use crate::terminal::time::rfc3339_ms;

/// The checks that also matter to users of `meridian dev`, because they would not expect these findings.
const CHECKS_FOR_DEV: [&str; 3] = ["open-tenants", "missing-writes", "tokens"];

/// What the members say about their cluster. Those of earlier versions say nothing.
#[derive(Default)]
pub(crate) struct Readiness<'a> {
    /// The number of members that have run the checks.
    members: usize,
    /// Whether `meridian dev` has started them.
    is_development: bool,
    /// Each finding once, with the names of the members that have it.
    missing: Vec<(&'a MissingForProduction, Vec<&'a str>)>,
    upgrade: Option<&'a UpgradeStatus>,
    audit_trail_bytes: u64,
    full: Option<&'a GrowthForecast>,
    /// One for each quota.
    space_warnings: Vec<&'a SpaceWarning>,
    rules_ages: RulesAges<'a>,
    history: Reach<'a>,
    /// Each with the name of its member.
    failing_jobs: Vec<(&'a str, &'a FailingJob)>,
}

impl<'a> Readiness<'a> {
    pub(crate) fn of(answers: impl Iterator<Item = &'a ClusterStatusResponse>) -> Self {
        let mut all = Self::default();
        for answer in answers.filter(|answer| answer.upgrade.is_some()) {
            let member = answer.member.as_ref();
            all.members += 1;
            all.is_development = answer.development;
            all.rules_ages.add(answer);
            all.history.add(answer);
            let name = member.map_or("", |member| member.name.as_str());
            all.failing_jobs.extend(answer.failing_jobs.iter().map(|job| (name, job)));
            for found in &answer.missing {
                match all.missing.iter_mut().find(|(known, _)| *known == found) {
                    Some((_, names)) => names.push(name),
                    None => all.missing.push((found, vec![name])),
                }
            }
            for found in &answer.space_warnings {
                if all.space_warnings.iter().all(|known| known.tenant != found.tenant) {
                    all.space_warnings.push(found);
                }
            }
            // The leader finishes the upgrade.
            if all.upgrade.is_none() || member.is_some_and(|member| member.id == answer.leader_id) {
                all.upgrade = answer.upgrade.as_ref();
            }
            all.audit_trail_bytes = all.audit_trail_bytes.max(answer.audit_trail_bytes);
            all.full =
                all.full.into_iter().chain(&answer.full).min_by_key(|full| full.full_unix_ms);
        }
        all
    }

    /// Adds a finding about the files on this computer.
    pub(crate) fn with(mut self, found: Option<&'a MissingForProduction>) -> Self {
        self.missing.extend(found.map(|found| (found, vec![])));
        self
    }

    /// Adds its fields to the JSON of the command.
    pub(crate) fn add_to(&self, mut json: Value) -> Value {
        let Some(fields) = json.as_object_mut().filter(|_| self.members > 0) else {
            return json;
        };
        let missing = self.missing.iter().map(|(it, members)| {
            json!({"check": it.check, "problem": it.problem, "next_step": it.next_step, "members": members})
        });
        let full = self.full.map(|full| {
            json!({
                "time": rfc3339_ms(full.full_unix_ms),
                "bytes_per_day": full.bytes_per_day,
                "problem": full.problem,
                "next_step": full.next_step,
            })
        });
        let space_warnings = self.space_warnings.iter().map(|it| {
            json!({"tenant": it.tenant, "used_percent": it.used_percent, "problem": it.problem, "next_step": it.next_step})
        });
        let failing_jobs = self.failing_jobs.iter().map(|(member, job)| {
            json!({
                "member": member,
                "name": job.name,
                "problem": job.problem,
                "cause": job.cause,
                "next_step": job.next_step,
                "since": rfc3339_ms(job.since_unix_ms),
            })
        });

        fields.insert("failing_jobs".into(), failing_jobs.collect());
        fields.insert("space_warnings".into(), space_warnings.collect());
        fields.insert("missing_for_production".into(), missing.collect());
        fields.insert("upgrade".into(), json!(self.upgrade.map(upgrade::to_json)));
        fields.insert("audit_trail_bytes".into(), json!(self.audit_trail_bytes));
        fields.insert("full".into(), json!(full));
        fields.insert("history".into(), self.history.to_json());
        fields.insert("max_rules_age_ms".into(), self.rules_ages.to_json());
        json
    }

    pub(crate) fn print(&self, out: &mut Out) -> io::Result<()> {
        for (member, job) in &self.failing_jobs {
            let since = rfc3339_ms(job.since_unix_ms);
            out.line("")?;
            out.paragraph(format!(
                "Job {} fails on {member} since {since}: {}.",
                job.name, job.problem
            ))?;
            out.paragraph(format!("  Cause: {}", job.cause))?;
            out.paragraph(format!("  Next: {}", job.next_step))?;
        }

        if !self.is_development {
            self.rules_ages.print(out)?;
        }
        self.history.print(out, self.is_development)?;
        if self.audit_trail_bytes > 0 {
            let size = size(self.audit_trail_bytes);
            out.line("")?;
            out.paragraph(format!("Audit trails have about {size}, beside DB SIZE."))?;
        }
        for warning in &self.space_warnings {
            out.line("")?;
            out.paragraph(format!("Low on space: {}.", warning.problem))?;
            out.paragraph(format!("  Next: {}", warning.next_step))?;
        }
        if let Some(full) = self.full {
            out.line("")?;
            out.paragraph(format!("At the present rate, {}.", full.problem))?;
            out.paragraph(format!("  Next: {}", full.next_step))?;
        }
        if let Some(status) = self.upgrade.filter(|status| !upgrade::is_finished(status)) {
            out.line("")?;
            upgrade::print(out, status)?;
        }
        self.print_missing(out)
    }

    fn print_missing(&self, out: &mut Out) -> io::Result<()> {
        let matters = |check: &str| !self.is_development || CHECKS_FOR_DEV.contains(&check);
        let mut missing = self.missing.iter().filter(|(found, _)| matters(&found.check)).peekable();
        if missing.peek().is_some() {
            out.line("")?;
            out.line("Missing for production:")?;
        }
        for (found, names) in missing {
            let MissingForProduction { check, problem, next_step } = found;
            let only = if (1..self.members).contains(&names.len()) {
                format!(" ({})", names.join(", "))
            } else {
                String::new()
            };
            out.paragraph(format!("  {check}{only}: {problem}"))?;
            out.paragraph(format!("    Next: {next_step}"))?;
        }
        Ok(())
    }
}
