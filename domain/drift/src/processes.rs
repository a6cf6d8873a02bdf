//! One report for an instance with several processes, such as the workers of a web server.
//!
//! The instance is as far as its slowest process, and has the problems of all. So a rollout only counts it when all processes use the
//! new values, and a process that starts later shows as a restart.

use std::cmp::Reverse;

use crate::report::{InstanceReport, ReportedDocument, ReportedStatus};

impl InstanceReport {
    /// Adds the report of another process of the same instance.
    pub fn add_process(&mut self, other: Self) {
        self.requests = self.requests.saturating_add(other.requests);
        self.errors = self.errors.saturating_add(other.errors);
        self.takes_part |= other.takes_part;
        for theirs in other.documents {
            let is_same = |ours: &&mut ReportedDocument| {
                ours.document == theirs.document && ours.target == theirs.target
            };
            match self.documents.iter_mut().find(is_same) {
                Some(ours) => combine(ours, theirs),
                None => self.documents.push(theirs),
            }
        }
    }
}

fn combine(ours: &mut ReportedDocument, theirs: ReportedDocument) {
    let prepared_revision = ours.prepared_revision.min(theirs.prepared_revision);
    if ours.digest == theirs.digest && rank(ours) == rank(&theirs) {
        ours.since_ms = ours.since_ms.max(theirs.since_ms);
    } else if (rank(&theirs), theirs.since_ms) < (rank(ours), ours.since_ms) {
        *ours = theirs;
    }
    ours.prepared_revision = prepared_revision;
}

/// The lowest one is shown: problems, the newest first, and then the oldest content.
fn rank(reported: &ReportedDocument) -> impl Ord + use<> {
    let is_applied = reported.status == ReportedStatus::Applied;
    (is_applied, Reverse(reported.rejected_revision), reported.revision)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use meridian_configuration::layer::Target;
    use meridian_configuration::name::{Application, Document};

    use super::*;
    use crate::report::{ContentDigest, InstanceName};

    fn report(
        document: &str,
        status: ReportedStatus,
        revision: i64,
        since_ms: u64,
    ) -> InstanceReport {
        let reported = ReportedDocument {
            document: Document::new(document).unwrap(),
            target: Target::default(),
            status,
            revision,
            digest: Some(ContentDigest::of(&revision.to_be_bytes())),
            rejected_revision: if status == ReportedStatus::Applied { 0 } else { 9 },
            prepared_revision: 0,
            place: "".into(),
            since_ms,
        };
        InstanceReport {
            application: Application::new("shop").unwrap(),
            instance: InstanceName::new("web").unwrap(),
            documents: vec![reported],
            requests: 10,
            errors: 1,
            takes_part: true,
        }
    }

    #[test]
    fn an_instance_is_as_far_as_its_slowest_process_in_any_order() {
        use ReportedStatus::{Applied, Failed, Rejected};
        for (one, other, expected) in [
            ((Applied, 7, 100), (Applied, 7, 300), (Applied, 7, 300)),
            ((Applied, 7, 100), (Applied, 9, 300), (Applied, 7, 100)),
            ((Applied, 7, 100), (Failed, 9, 300), (Failed, 9, 300)),
            ((Applied, 9, 300), (Rejected, 7, 100), (Rejected, 7, 100)),
        ] {
            for (first, second) in [(one, other), (other, one)] {
                let mut all = report("limits", first.0, first.1, first.2);
                all.add_process(report("limits", second.0, second.1, second.2));
                let expected = report("limits", expected.0, expected.1, expected.2);
                assert_eq!(all.documents, expected.documents);
                assert_eq!((all.requests, all.errors), (20, 2));
            }
        }
    }

    #[test]
    fn an_instance_has_the_documents_of_all_processes_and_is_prepared_when_all_are() {
        let mut all = report("limits", ReportedStatus::Applied, 7, 100);
        all.documents[0].prepared_revision = 9;
        all.add_process(report("limits", ReportedStatus::Applied, 7, 100));
        all.add_process(report("page", ReportedStatus::Applied, 3, 100));
        let found = all.documents.iter().map(|one| (one.document.as_str(), one.prepared_revision));
        assert_eq!(found.collect::<Vec<_>>(), [("limits", 0), ("page", 0)]);
    }
}
