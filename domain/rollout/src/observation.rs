//! The observation of a rollout: the reports of instances, and whether the change can still be committed.
//!
//! ```text
//!   report of an instance    the instance is in the audience?    the new values are in use?    --> counts
//!   stored rows              the change still fits?  a freeze window is open?                  --> obstacle
//! ```
//!
//! Instances report the hash of the content that they use. An instance whose documents the change does not alter, for example
//! because a layer for its region hides the new value, does not count. One that only reads committed values belongs to the others.

use std::collections::BTreeSet;

use meridian_access::principal::Caller;
use meridian_access::request::{Call, KeyRanges, Read, Required};
use meridian_configuration::change::error_budget::{self, BudgetRestriction, Restriction};
use meridian_configuration::change::impact::impact;
use meridian_configuration::change::plan::read_waiting;
use meridian_configuration::change::{draft, protection, review};
use meridian_configuration::name::ChangeId;
use meridian_configuration::reader::RowReader;
use meridian_core::level;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::system_only;
use meridian_core::revision::Revision;
use meridian_core::verb::Verb;
use meridian_core::view::View;
use meridian_drift::candidate::{Candidates, Content};
use meridian_drift::report::{EXITED_PLACE, InstanceReport, ReportedDocument, ReportedStatus};
use meridian_drift::state::{REPORT_INTERVAL_MS, SILENT_AFTER_MS};

use crate::attendance::Attendance;
use crate::audience::place;
pub use crate::endurance::RecentReport;
use crate::endurance::{is_restart, is_same_start, required_ms};
use crate::evidence::{InstanceCounts, Obstacle};
use crate::rejection::RolloutRejection;
use crate::rows::{StoredRollout, find_active};
use crate::standing::lapse;
use crate::state::{Delivery, Stage};

/// The maximum number of names in [`RolloutObservation::exited`].
const EXITED_MAX: usize = 100;

/// Observes an active rollout. Only for the cluster itself.
#[derive(Clone, Debug)]
pub struct ObserveRollout<'r> {
    pub change: ChangeId,
    pub reports: Vec<RecentReport<'r>>,
}

/// The values that an instance uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Group {
    /// The change does not alter its documents, or its reports are missing.
    Unaffected,
    /// It uses the new values.
    Audience,
    /// It uses the committed values.
    Others,
}

/// The answer to [`ObserveRollout`].
#[derive(Clone, Debug, PartialEq)]
pub struct RolloutObservation {
    pub stored: StoredRollout,
    pub instances: InstanceCounts,
    /// Selected instances whose command has failed in this stage.
    pub exited: BTreeSet<Box<str>>,
    /// The first instance that a larger weight would add.
    pub next_instance: Option<Box<str>>,
    /// For each report, the values that the instance uses.
    pub groups: Vec<Group>,
    pub obstacle: Option<Obstacle>,
    /// See [`crate::Evidence::slowed`].
    pub slowed: Option<Box<str>>,
}

impl Read for ObserveRollout<'_> {
    type Answer = RolloutObservation;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(system_only(Verb::Read))
    }

    fn answer(&self, call: Call<'_>) -> Result<RolloutObservation, Rejection> {
        let view = call.view;
        let reader = RowReader::of(view);
        let stored = find_active(&reader, &self.change)?;
        let stored =
            stored.ok_or_else(|| RolloutRejection::NotFound { change: self.change.to_string() })?;
        let obstacle = match obstacle(&reader, &stored, call.now_ms)? {
            Some(Obstacle::Overtaken) => Some(Obstacle::Overtaken),
            other => lapse(view, &stored, call.now_ms)?.map(Obstacle::Suspended).or(other),
        };
        let mut observation = RolloutObservation {
            obstacle,
            slowed: slowed(view, &stored)?,
            instances: InstanceCounts::default(),
            exited: BTreeSet::new(),
            next_instance: None,
            groups: vec![],
            stored,
        };
        if observation.obstacle == Some(Obstacle::Overtaken) {
            return Ok(observation);
        }
        let draft = draft::of_waiting(&reader, &self.change)?;
        observation.count(&mut Candidates::new(&reader, &draft), &self.reports, call.now_ms)?;
        if view.cluster().level() < level::ROLLOUT_ATTENDANCE {
            observation.instances.known = Attendance::default();
        }
        Ok(observation)
    }

    /// The answer has no values.
    fn revealed_keys(&self, _: &dyn View) -> Result<KeyRanges, Rejection> {
        Ok(vec![])
    }
}

/// The restriction of the change because an error budget is used up.
fn strongest_restriction(
    view: &dyn View,
    stored: &StoredRollout,
) -> Result<Option<BudgetRestriction>, Rejection> {
    let mut found: Option<BudgetRestriction> = None;
    for place in &stored.documents {
        let restriction = error_budget::find(view, &place.application, place.environment.as_ref())?;
        if restriction.as_ref().map(|it| it.restriction) > found.as_ref().map(|it| it.restriction) {
            found = restriction;
        }
    }
    Ok(found)
}

fn slowed(view: &dyn View, stored: &StoredRollout) -> Result<Option<Box<str>>, Rejection> {
    let found = strongest_restriction(view, stored)?;
    Ok(found.map(|found| {
        let objective = &found.objective;
        format!("steps take twice as long, because the error budget of {objective} is used up")
            .into()
    }))
}

/// What prevents the change from being committed, apart from approvals.
pub(crate) fn obstacle(
    reader: &RowReader<'_>,
    stored: &StoredRollout,
    now_ms: u64,
) -> Result<Option<Obstacle>, Rejection> {
    let overtaken = |result: Rejection| match result {
        Rejection::Feature(_) => Ok(Some(Obstacle::Overtaken)),
        other => Err(other),
    };
    let waiting = match read_waiting(reader, &stored.change) {
        Ok(waiting) => waiting,
        Err(rejection) => return overtaken(rejection),
    };
    // Another edit of the same path is a conflict; edits of other paths are merged.
    let draft = match draft::of_waiting(reader, &stored.change) {
        Ok(draft) => draft,
        Err(rejection) => return overtaken(rejection),
    };
    let environments = stored.documents.iter();
    let environments: BTreeSet<_> = environments.map(|place| place.environment.clone()).collect();
    let freezes = protection::open_freezes(&draft, &environments, now_ms)?;
    let is_used_up = || -> Result<bool, Rejection> {
        let found = strongest_restriction(reader.view(), stored)?;
        if found.is_none_or(|found| found.restriction != Restriction::Freeze) {
            return Ok(false);
        }
        // The guard lets remedies pass.
        let Ok(impact) = impact(&draft, &|_| false) else { return Ok(true) };
        Ok(!protection::restrictions(&draft, &impact, now_ms)?.freezes.is_empty())
    };
    let is_declined = !review::standing_objections(reader.view(), &waiting)?.is_empty();
    let is_frozen =
        !waiting.set.break_glass && (is_declined || !freezes.is_empty() || is_used_up()?);
    Ok(is_frozen.then_some(Obstacle::Frozen))
}

/// What an instance does with the documents of the change that it follows.
#[derive(Clone, Copy)]
struct Usage {
    is_applied: bool,
    is_prepared: bool,
    is_rejected: bool,
    /// It has accepted the new values, but cannot use them.
    is_failing: bool,
    delivery: Delivery,
}

impl RolloutObservation {
    fn count(
        &mut self,
        candidates: &mut Candidates<'_>,
        reports: &[RecentReport<'_>],
        now_ms: u64,
    ) -> Result<(), Rejection> {
        let mut next: Option<(u16, Box<str>)> = None;
        for recent in reports {
            let seen_ms = now_ms.saturating_sub(recent.age_ms);
            let has_exited = recent.report.documents.iter().any(|it| &*it.place == EXITED_PLACE);
            let is_silent = has_exited || recent.age_ms > SILENT_AFTER_MS;
            // An instance that disappeared before this stage says nothing about it. One that disappeared at its begin may have sent
            // its last report an interval earlier.
            let since_ms = self.stored.rollout.since_ms;
            let unseen_ms = if has_exited { 0 } else { REPORT_INTERVAL_MS };
            let is_of_stage = seen_ms.saturating_add(unseen_ms) >= since_ms;
            let is_gone = is_silent && !is_of_stage;
            let usage = self.usage(candidates, recent.report)?;
            let Some(usage) = usage.filter(|_| !is_gone) else {
                self.groups.push(Group::Unaffected);
                continue;
            };

            let counts = &mut self.instances;
            if usage.delivery == Delivery::Committed {
                counts.known.others += u64::from(is_of_stage);
            } else {
                counts.known.selected += u64::from(is_of_stage);
            }
            match (usage.delivery, is_silent) {
                (Delivery::Committed, true) => {
                    counts.others_lost += 1;
                    counts.others_crashing += u64::from(has_exited);
                }
                (Delivery::Committed, false) => {
                    counts.others += 1;
                    let began_ms = recent.began_ms(&self.stored, now_ms);
                    let has_restarted =
                        recent.seen.joined_ms == 0 && !is_same_start(began_ms, since_ms);
                    counts.others_restarted += u64::from(has_restarted);
                    counts.others_crashing += u64::from(recent.seen.is_crashing(since_ms));
                    self.offer(recent.report, &mut next);
                }
                (_, true) => {
                    counts.selected += 1;
                    counts.lost += 1;
                    counts.rejected += u64::from(usage.is_rejected);
                    counts.crashing += u64::from(has_exited);
                    if has_exited && self.exited.len() < EXITED_MAX {
                        self.exited.insert(recent.report.instance.as_str().into());
                    }
                }
                (_, false) => {
                    let has_failed = usage.is_failing && !recent.seen.was_failing;
                    counts.selected += 1;
                    counts.applied += u64::from(usage.is_applied);
                    counts.prepared += u64::from(usage.is_prepared);
                    counts.rejected += u64::from(usage.is_rejected || has_failed);
                    counts.crashing += u64::from(recent.seen.is_crashing(since_ms));
                    if usage.is_applied {
                        self.judge(recent, now_ms);
                    }
                }
            }

            self.groups.push(match usage.delivery {
                _ if is_silent => Group::Unaffected,
                Delivery::Use { .. } if usage.is_applied => Group::Audience,
                // It will use the new values in a moment: its errors belong to neither group.
                Delivery::Use { .. } => Group::Unaffected,
                Delivery::Committed | Delivery::Prepare => Group::Others,
            });
        }
        self.next_instance = next.map(|(_, name)| name);
        Ok(())
    }

    /// Judges whether an instance that uses the new values is evidence for the present stage.
    fn judge(&mut self, recent: &RecentReport<'_>, now_ms: u64) {
        let rollout = &self.stored.rollout;
        let (since_ms, due_ms) = (rollout.since_ms, rollout.due_ms());
        let began_ms = recent.began_ms(&self.stored, now_ms);
        let reported_ms = recent.reported_ms(now_ms);
        // Without the memory of the leader, it could have begun when it was selected.
        let first_ms = || match recent.seen.first_ms {
            0 => self.stored.selected_ms(recent.report).max(rollout.switch_ms),
            first_ms => first_ms,
        };
        // One that began before this step was evidence for the last one.
        let late_ms = if began_ms <= since_ms { 0 } else { began_ms.saturating_sub(first_ms()) };
        let used_ms = reported_ms.saturating_sub(began_ms);
        let hold_ms = due_ms.saturating_sub(since_ms);
        // Without a report from the end of the step, it may have crashed before.
        let is_recent = hold_ms == 0 || reported_ms >= due_ms;
        let counts = &mut self.instances;
        if used_ms >= required_ms(hold_ms, late_ms) && is_recent {
            counts.steady += 1;
        } else if recent.seen.joined_ms > since_ms {
            // It has never had other values: it is no evidence, but does not delay the others either.
        } else if is_restart(late_ms) {
            counts.restarted += 1;
        } else {
            counts.waiting += 1;
        }
    }

    /// Remembers the instance if a larger weight would add it before the others.
    fn offer(&self, report: &InstanceReport, next: &mut Option<(u16, Box<str>)>) {
        let rollout = &self.stored.rollout;
        let Stage::Step(step) = rollout.stage else {
            return;
        };
        let Some(step) = rollout.plan.steps.get(step) else {
            return;
        };
        let name = report.instance.as_str();
        let mut documents = report.documents.iter();
        let is_possible = documents.any(|reported| step.audience.can_contain(&reported.target));
        if !is_possible || !report.takes_part || rollout.crashed.contains(name) {
            return;
        }
        let offered = (place(&rollout.name, name), name.into());
        if next.as_ref().is_none_or(|next| offered < *next) {
            *next = Some(offered);
        }
    }

    /// `None` if the change alters none of the instance's documents.
    fn usage(
        &self,
        candidates: &mut Candidates<'_>,
        report: &InstanceReport,
    ) -> Result<Option<Usage>, Rejection> {
        let mut found: Option<Usage> = None;
        for reported in &report.documents {
            let (application, document, target) =
                (&report.application, &reported.document, &reported.target);
            if !self.stored.contains(application, document, target) {
                continue;
            }
            let Some(candidate) = candidates.get(application, document, target)? else {
                continue;
            };
            let instance = report.instance.as_str();
            let revision = candidate.revision.max(self.stored.proposed);
            let delivery = if report.takes_part {
                self.stored.rollout.delivery(instance, target)
            } else {
                Delivery::Committed
            };
            let one = Usage { delivery, ..usage(reported, &candidate.content, revision) };
            // An instance uses the change if it uses all documents of it.
            found = Some(found.map_or(one, |all| Usage {
                is_applied: all.is_applied && one.is_applied,
                is_prepared: all.is_prepared && one.is_prepared,
                is_rejected: all.is_rejected || one.is_rejected,
                is_failing: all.is_failing || one.is_failing,
                delivery: one.delivery,
            }));
        }
        Ok(found)
    }
}

fn usage(reported: &ReportedDocument, candidate: &Content, revision: Revision) -> Usage {
    let is_candidate = reported.digest.is_some_and(|digest| candidate.is(digest));
    let is_applied = reported.status == ReportedStatus::Applied && is_candidate;
    let is_refused = reported.rejected_revision == revision;
    Usage {
        is_applied,
        is_prepared: is_applied || reported.prepared_revision == revision,
        is_rejected: reported.status == ReportedStatus::Rejected && is_refused,
        // Earlier clients report the new content as if they used it.
        is_failing: reported.status == ReportedStatus::Failed && (is_refused || is_candidate),
        delivery: Delivery::Committed,
    }
}
