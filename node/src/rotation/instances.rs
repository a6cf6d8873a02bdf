//! The instances that are known to have an earlier value of a rotated secret.
//!
//! Instances report documents, and `meridian run` and the agent also their secrets. A program that
//! reads the secret directly is not known. One that has fallen silent may only have lost its
//! connection, so it counts for a while, even if the members lose its report. A longer silence is
//! the only sign that it was killed. A member that does not answer may serve instances that nobody
//! else knows.

use std::collections::{BTreeMap, BTreeSet};

use meridian_delivery::service::instances::collect::{self, Instance, PAGE_MAX};
use meridian_domain::drift::instances::{ComparedDocument, InstanceStates};
use meridian_domain::drift::report::EXITED_PLACE;
use meridian_domain::drift::{DocumentState, ReportedDocument};
use meridian_domain::name::TenantName;
use meridian_domain::revision::Revision;
use meridian_domain::rotation::{Awaited, StoredRotation, UsesWithSecret};
use meridian_domain::secret::SecretName;
use meridian_domain::text::counted;
use meridian_domain::time::{MINUTE_MS, rfc3339};
use meridian_member::authn::unix_ms;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::status::RequestError;
use meridian_proto::peer;

/// The maximum number of pages of instances that are examined.
const PAGES_MAX: usize = 20;
/// The maximum number of instances that an explanation names.
const NAMES_MAX: usize = 5;
/// An instance that could have reported for this time, and has not, is taken for dead.
const SILENCE_MS_MAX: u64 = 15 * MINUTE_MS;

/// What the members know now, by the keys of instances. Times are the ages of reports.
#[derive(Default)]
struct Evidence {
    /// The instances whose report has the old value.
    behind: BTreeMap<String, u64>,
    /// Those that are not silent.
    heard: BTreeSet<String>,
    /// Those whose report does not have it.
    others: BTreeSet<String>,
    farewells: BTreeMap<String, u64>,
    /// For how long instances could have been heard. Zero while a member does not answer.
    listened_ms: u64,
}

impl Evidence {
    /// `earlier` is the result of the last check, and `rotated_ms` the time of the new value.
    fn awaited(&self, earlier: &[Awaited], rotated_ms: u64, now_ms: u64) -> Vec<Awaited> {
        let has_ended = |key: &str, within_ms: u64| {
            !self.heard.contains(key) && self.farewells.get(key).is_some_and(|age| *age < within_ms)
        };
        let known = self.behind.iter().filter(|(key, age_ms)| !has_ended(key, **age_ms));
        let lost = earlier.iter().filter(|it| {
            let key: &str = &it.key;
            let is_reported = self.behind.contains_key(key) || self.others.contains(key);
            let is_dead = now_ms.saturating_sub(it.heard_ms).min(self.listened_ms) > SILENCE_MS_MAX;
            !is_reported && !is_dead && !has_ended(key, now_ms.saturating_sub(rotated_ms))
        });

        // Only the first ones are stored, so those that may never report again come first.
        let mut known: Vec<(&String, &u64)> = known.collect();
        known.sort_by_key(|(key, _)| self.heard.contains(*key));
        let known = known.into_iter().map(|(key, age_ms)| Awaited {
            key: key.as_str().into(),
            heard_ms: now_ms.saturating_sub(*age_ms),
        });
        lost.cloned().chain(known).collect()
    }
}

/// What holds up a revocation.
#[derive(Default)]
pub(super) struct Wait {
    pub awaited: Vec<Awaited>,
    /// The members that did not answer.
    unheard: BTreeSet<String>,
    /// Whether there are more instances than were examined.
    is_partial: bool,
}

/// `started_ms` is when this member started: before that, the whole cluster may have been down.
pub(super) async fn with_old_value(
    pipeline: &Pipeline,
    tenant: &TenantName,
    stored: &StoredRotation,
    started_ms: u64,
) -> Result<Wait, RequestError> {
    let mut question = peer::InstanceQuestion {
        tenant: pipeline.known_tenant(&pipeline.system_context(tenant.clone()))?.id().0,
        prefix: String::new(),
        after: String::new(),
        limit: PAGE_MAX,
    };
    let listened_ms = unix_ms().saturating_sub(started_ms);
    let mut evidence = Evidence { listened_ms, ..Evidence::default() };
    let mut wait = Wait::default();
    for _ in 0..PAGES_MAX {
        let page = collect::page(pipeline, &question).await;
        let behind = select(pipeline, tenant, stored, &page.instances).await?;
        for Instance { key, known, age_ms, .. } in &page.instances {
            if !known.is_silent {
                evidence.heard.insert(key.clone());
            }
            if behind.contains(key.as_str()) {
                evidence.behind.insert(key.clone(), *age_ms);
            } else {
                evidence.others.insert(key.clone());
            }
        }
        if !page.unheard.is_empty() {
            evidence.listened_ms = 0;
        }
        evidence.farewells.extend(page.farewells);
        wait.unheard.extend(page.unheard);
        wait.is_partial = page.next.is_some();
        let Some(next) = page.next else { break };
        question.after = next;
    }

    let rotation = &stored.rotation;
    let awaited = evidence.awaited(rotation.awaited(), rotation.rotated_ms, unix_ms());
    Ok(Wait { awaited, ..wait })
}

impl Wait {
    /// For whom a revocation waits, and how a person ends that. `None` if it does not wait.
    pub(super) fn explain(&self, secret: &SecretName, limit_ms: u64) -> Option<Box<str>> {
        let whom = if !self.awaited.is_empty() {
            // Without the identity that has reported.
            let name = |it: &Awaited| it.key.split('/').take(2).collect::<Vec<_>>().join("/");
            let names: Vec<String> = self.awaited.iter().take(NAMES_MAX).map(name).collect();
            let instances = counted(self.awaited.len(), "instance");
            format!("{instances} without the new one ({})", names.join(", "))
        } else if let Some(member) = self.unheard.first() {
            format!("the instances of the member {member}, which does not answer")
        } else if self.is_partial {
            "instances that are too many to examine".into()
        } else {
            return None;
        };

        let text = format!(
            "the old value stays valid for {whom}, at most until {}; to revoke it now and rotate \
             again, run `meridian rotation run {secret} --end-grace`",
            rfc3339(limit_ms),
        );
        Some(text.into())
    }
}

/// The keys of the instances whose report has the old value.
async fn select<'i>(
    pipeline: &Pipeline,
    tenant: &TenantName,
    stored: &StoredRotation,
    instances: &'i [Instance],
) -> Result<BTreeSet<&'i str>, RequestError> {
    if instances.is_empty() {
        return Ok(BTreeSet::new());
    }
    let ctx = pipeline.system_context(tenant.clone());
    let states = InstanceStates { reports: instances.iter().map(|it| &it.known).collect() };
    let states = pipeline.read(&ctx, &states, Consistency::Serializable).await?.content;

    let revoked = 1..stored.rotation.holders.as_ref().map_or(0, |it| it.revoked_before);
    let mut behind = vec![];
    for (instance, documents) in instances.iter().zip(states) {
        let report = &instance.known.report;
        for (reported, compared) in report.documents.iter().zip(documents) {
            let secrets = reported.secrets_revision();
            let is_old = match secrets {
                Some(revision) => revision < stored.secret_revision,
                None => compared.is_some_and(|it| is_behind(reported, &it, stored.secret_revision)),
            };
            if is_old && !revoked.contains(&secrets.unwrap_or(reported.revision)) {
                let (key, application) = (instance.key.as_str(), &report.application);
                behind.push((key, application, reported.source(), &reported.target));
            }
        }
    }

    let behind = behind.iter().map(|(key, application, document, target)| {
        (*key, (*application, document.as_ref(), *target))
    });
    let behind: Vec<_> = behind.collect();
    let uses = behind.iter().map(|(_, used)| *used).collect();
    let read = UsesWithSecret { secret: &stored.secret, uses };
    let with_secret = pipeline.read(&ctx, &read, Consistency::Serializable).await?.content;
    Ok(behind.iter().filter(|(_, used)| with_secret.contains(used)).map(|(key, _)| *key).collect())
}

/// Whether the program may use content from before a revision.
fn is_behind(reported: &ReportedDocument, compared: &ComparedDocument, revision: Revision) -> bool {
    let is_old = match compared.last_state {
        // The content that they report has not reached the program, unless that has ended.
        DocumentState::Failed | DocumentState::Edited => &*reported.place != EXITED_PLACE,
        DocumentState::Updating | DocumentState::Outdated | DocumentState::Rejected => {
            !compared.is_in_rollout && (1..revision).contains(&reported.revision)
        }
        _ => false,
    };
    is_old && compared.exception.is_none()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn a_revocation_waits_while_reports_may_be_missing() {
        let secret: SecretName = "shop/db".parse().unwrap();
        let explained = |wait: Wait| wait.explain(&secret, 0).unwrap_or_default();
        assert!(explained(Wait::default()).is_empty());
        let unheard = Wait { unheard: ["us-1".into()].into(), ..Wait::default() };
        assert!(explained(unheard).contains("us-1, which does not answer"));
        assert!(explained(Wait { is_partial: true, ..Wait::default() }).contains("too many"));
    }

    #[test]
    fn an_instance_is_awaited_until_there_is_evidence_that_it_needs_no_old_value() {
        let ages = |all: &[(&str, u64)]| -> BTreeMap<String, u64> {
            all.iter().map(|(key, minutes)| ((*key).to_owned(), minutes * MINUTE_MS)).collect()
        };
        let mut evidence = Evidence {
            behind: ages(&[("failed", 0), ("silent", 8), ("moved", 3)]),
            heard: ["failed".into(), "switched".into()].into(),
            others: ["switched".into()].into(),
            farewells: ages(&[("ended", 1), ("moved", 1), ("restarted", 25), ("failed", 0)]),
            listened_ms: 0,
        };
        let earlier = ["lost", "killed", "switched", "ended", "restarted", "silent"].map(|key| {
            let minute = if key == "killed" { 84 } else { 90 };
            Awaited { key: key.into(), heard_ms: minute * MINUTE_MS }
        });

        for (listened, expected) in
            [(60, "lost restarted silent failed"), (14, "lost killed restarted silent failed")]
        {
            evidence.listened_ms = listened * MINUTE_MS;
            let awaited = evidence.awaited(&earlier, 80 * MINUTE_MS, 100 * MINUTE_MS);
            let keys: Vec<&str> = awaited.iter().map(|it| &*it.key).collect();
            assert_eq!(keys.join(" "), expected);
        }
    }
}
