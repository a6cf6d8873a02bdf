//! Finds the copies that contain erased data, and signs the certificate.

use std::sync::Arc;
use std::time::Duration;

use meridian_archive::retention::{full_kept_until, log_kept_until};
use meridian_domain::audit::note;
use meridian_domain::experiment;
use meridian_domain::subject::record::StoredErasure;
use meridian_domain::subject::{Certificate, ErasureEnd, RemainingCopy, SubjectRejection, Until};
use meridian_member::authn::unix_ms;
use meridian_member::status::RequestError;
use meridian_proto::api::v1::ErasureCertificate;
use meridian_proto::peer::TracesAnswer;
use meridian_server::audit::signing::published_key;
use meridian_server::backup::policy;
use meridian_server::service::backup::catalog;
use meridian_storage::store::Tenant;

use super::{Subjects, origins, traces};

/// Timeout for the list of backups. If it is missing, the certificate contains a note.
const STORAGE_TIMEOUT: Duration = Duration::from_secs(3);

fn copy(place: impl Into<Box<str>>, until: Until) -> RemainingCopy {
    let place = place.into();
    RemainingCopy { place, until }
}

fn event(what: &str) -> Until {
    Until::Event(what.into())
}

/// What a member has from before the end of an erasure; no answer: nobody knows.
fn copies_of_member(
    member: &str,
    answer: Option<&TracesAnswer>,
    end: ErasureEnd,
) -> Vec<RemainingCopy> {
    let Some(answer) = answer else {
        let place = format!("files of member {member}, which does not answer");
        return vec![copy(place, event("it has replaced them"))];
    };
    let mut copies = vec![];
    if traces::has_older_log(answer, end.index) {
        let place = format!("log of member {member}");
        copies.push(copy(place, event("a snapshot replaces it")));
    }
    if traces::has_older_snapshot(answer, end.index) {
        let place = format!("snapshots of member {member}");
        copies.push(copy(place, event("newer ones replace them")));
    }
    if traces::has_older_versions(answer, end.index).unwrap_or(true) {
        let place = format!("version store of member {member}");
        copies.push(copy(place, event("a purge replaces it")));
    }
    if !answer.damaged.is_empty() {
        let names = answer.damaged.join(", ");
        let place = format!("damaged files of member {member}: {names}");
        copies.push(copy(place, event("an operator has deleted them")));
    }
    copies
}

impl Subjects {
    /// The signed certificate of an erasure with the copies that exist now.
    pub(crate) async fn certify(
        &self,
        tenant: &Arc<Tenant>,
        stored: StoredErasure,
        purge: bool,
    ) -> Result<ErasureCertificate, RequestError> {
        let mut copies = origins::copies(&self.pipeline, tenant, &stored.erasure).await?;
        let mut plain = vec![];
        if let Some(end) = stored.erasure.end {
            let answers = traces::ask(&self.pipeline, end.index, purge).await;
            for (member, answer) in &answers {
                copies.extend(copies_of_member(member, answer.as_ref(), end));
                let is_plain = answer.as_ref().is_some_and(|answer| answer.plain);
                plain.extend(is_plain.then(|| member.as_str().into()));
            }
            copies.extend(self.backups(end, stored.erasure.erased_ms).await);
        }

        let mut experiments = experiment::rows::read_all(&tenant.view(), None)?;
        experiments.retain(|it| (1..=stored.erasure.erased_ms).contains(&it.experiment.started_ms));

        let trail = tenant.audit();
        let trail = (trail.size() > 0).then(|| (trail.size(), trail.root()));
        let certificate = Certificate {
            cluster: self.pipeline.ids.cluster,
            tenant: tenant.record().name.clone(),
            erasure: stored.erasure,
            trail,
            issued_ms: unix_ms(),
            copies,
            plain,
            experiments: experiments.len(),
        };
        let key = published_key(&self.pipeline).await.map_err(|error| {
            tracing::error!(%error, "cannot sign the certificate of an erasure");
            RequestError::from(SubjectRejection::NoSigningKey)
        })?;
        let text = certificate.text();
        let signature = key.signature(text.as_bytes());
        Ok(ErasureCertificate {
            number: certificate.erasure.number,
            note: note::write(&text, &[signature]),
            complete: certificate.erasure.end.is_some() && certificate.copies.is_empty(),
        })
    }

    /// The automatic backups with data from before the erasure.
    async fn backups(&self, end: ErasureEnd, erased_ms: u64) -> Vec<RemainingCopy> {
        let state = self.backups.state();
        if state.setting.location.is_empty() {
            return vec![];
        }
        let read = tokio::time::timeout(STORAGE_TIMEOUT, catalog(&self.pipeline, &state));
        let Ok(Ok((_, catalog))) = read.await else {
            let place = "automatic backups, whose storage does not answer";
            return vec![copy(place, event("they expire"))];
        };
        let policy = policy(state.setting.retention);
        let until = |at_ms| {
            if state.setting.is_paused {
                event("backups are resumed, because they do not expire meanwhile")
            } else {
                Until::Time(at_ms)
            }
        };
        let mut copies = vec![];
        let times = catalog.fulls.iter().map(|full| full.point().time_ms);
        let next = times.skip(1).map(Some).chain([None]);
        for (full, next_ms) in catalog.fulls.iter().zip(next) {
            let point = full.point();
            if point.log_id.index < end.index {
                let place = format!("full backup at log index {}", point.log_id.index);
                let kept_ms = full_kept_until(point.time_ms, next_ms, &policy);
                copies.push(copy(place, until(kept_ms)));
            }
        }
        if catalog.tail.is_some() {
            let kept_ms = log_kept_until(erased_ms, &policy);
            if kept_ms > unix_ms() || state.setting.is_paused {
                copies.push(copy("archived log", until(kept_ms)));
            }
        }
        if !catalog.unreadable.is_empty() {
            let place = format!("{} unreadable backups", catalog.unreadable.len());
            copies.push(copy(place, event("an operator has deleted them")));
        }
        copies
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_file_with_old_data_is_a_copy() {
        let end = ErasureEnd { index: 70, revision: 5 };
        let clean = TracesAnswer {
            first_log_index: 71,
            oldest_snapshot_index: 70,
            purged_index: Some(70),
            ..TracesAnswer::default()
        };
        assert!(copies_of_member("a", Some(&clean), end).is_empty());
        for (answer, place) in [
            (TracesAnswer { first_log_index: 70, ..clean.clone() }, "log"),
            (TracesAnswer { oldest_snapshot_index: 69, ..clean.clone() }, "snapshots"),
            (TracesAnswer { purged_index: Some(69), ..clean.clone() }, "version store"),
            (TracesAnswer { purged_index: None, ..clean.clone() }, "version store"),
            (TracesAnswer { damaged: vec!["x".into()], ..clean.clone() }, "damaged files"),
        ] {
            let copies = copies_of_member("a", Some(&answer), end);
            assert!(copies.len() == 1 && copies.iter().all(|copy| copy.place.starts_with(place)));
        }
        assert_eq!(copies_of_member("a", None, end).len(), 1);
    }
}
