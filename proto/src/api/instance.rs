//! Conversions between `meridian.v1.InstanceService` and the domain.

use meridian_domain::config::name::{Application, Document};
use meridian_domain::drift::instances::ComparedDocument;
use meridian_domain::drift::report::{DOCUMENTS_MAX, PLACE_BYTES_MAX};
use meridian_domain::drift::{
    ContentDigest, DriftRejection, InstanceName, InstanceReport, ReportedDocument, ReportedStatus,
};
use meridian_domain::rejection::Rejection;

use super::config::target;
use super::v1;

/// Converts a report from its message.
pub fn report(request: &v1::ReportInstanceRequest) -> Result<InstanceReport, Rejection> {
    if request.documents.len() > DOCUMENTS_MAX {
        return Err(DriftRejection::Invalid {
            what: format!("a report has at most {DOCUMENTS_MAX} documents"),
        }
        .into());
    }
    let documents = request.documents.iter().map(reported_document);
    Ok(InstanceReport {
        application: Application::new(&request.application)?,
        instance: InstanceName::new(&request.instance)?,
        documents: documents.collect::<Result<_, Rejection>>()?,
        requests: request.requests,
        errors: request.errors.min(request.requests),
        takes_part: request.takes_part,
    })
}

fn reported_document(reported: &v1::ReportedDocument) -> Result<ReportedDocument, Rejection> {
    if reported.place.len() > PLACE_BYTES_MAX {
        return Err(DriftRejection::Invalid {
            what: format!("the place of a problem has at most {PLACE_BYTES_MAX} bytes"),
        }
        .into());
    }
    let digest = match reported.sha256.as_str() {
        "" => None,
        text => Some(ContentDigest::parse(text)?),
    };
    Ok(ReportedDocument {
        document: Document::new(&reported.document)?,
        target: target(reported.target.as_ref())?,
        status: ReportedStatus::named(&reported.status)?,
        revision: reported.revision.max(0),
        digest,
        rejected_revision: reported.rejected_revision.max(0),
        prepared_revision: reported.prepared_revision.max(0),
        place: reported.place.as_str().into(),
        since_ms: reported.since_unix_ms,
    })
}

/// Converts a report to its message.
pub fn write_report(report: &InstanceReport) -> v1::ReportInstanceRequest {
    let documents = report.documents.iter().map(|reported| {
        let target = &reported.target;
        let text = |name: Option<String>| name.unwrap_or_default();
        let labels = target.labels.iter();
        v1::ReportedDocument {
            document: reported.document.to_string(),
            target: Some(v1::ConfigTarget {
                environment: text(target.environment.as_ref().map(ToString::to_string)),
                region: text(target.region.as_ref().map(ToString::to_string)),
                labels: labels.map(|(name, value)| (name.to_string(), value.to_string())).collect(),
            }),
            status: match reported.status {
                // The default needs no memory.
                ReportedStatus::Applied => String::new(),
                status => status.name().into(),
            },
            revision: reported.revision,
            sha256: text(reported.digest.map(|digest| digest.to_string())),
            rejected_revision: reported.rejected_revision,
            place: reported.place.to_string(),
            since_unix_ms: reported.since_ms,
            prepared_revision: reported.prepared_revision,
        }
    });
    v1::ReportInstanceRequest {
        application: report.application.to_string(),
        instance: report.instance.to_string(),
        documents: documents.collect(),
        number: 0,
        requests: report.requests,
        errors: report.errors,
        takes_part: report.takes_part,
    }
}

/// Converts a compared document to its message.
pub fn document(reported: &ReportedDocument, compared: &ComparedDocument) -> v1::InstanceDocument {
    let target = &reported.target;
    let text = |name: Option<String>| name.unwrap_or_default();
    v1::InstanceDocument {
        document: reported.document.to_string(),
        environment: text(target.environment.as_ref().map(ToString::to_string)),
        region: text(target.region.as_ref().map(ToString::to_string)),
        labels: target.labels.to_string(),
        state: compared.state.name().into(),
        in_rollout: compared.is_in_rollout,
        revision: reported.revision,
        declared_revision: compared.declared_revision,
        rejected_revision: reported.rejected_revision,
        place: reported.place.to_string(),
        since_unix_ms: reported.since_ms,
        exception: text(compared.exception.as_ref().map(ToString::to_string)),
        last_state: if compared.last_state == compared.state {
            String::new()
        } else {
            compared.last_state.name().into()
        },
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use super::*;

    fn request() -> v1::ReportInstanceRequest {
        let document = v1::ReportedDocument {
            document: "limits".into(),
            target: Some(v1::ConfigTarget {
                environment: "prod".into(),
                region: "eu".into(),
                labels: [("zone".into(), "a".into())].into(),
            }),
            status: "rejected".into(),
            revision: 42,
            sha256: "44136fa355b3678a1146ad16f7e8649e".into(),
            rejected_revision: 43,
            place: "/max".into(),
            since_unix_ms: 7,
            prepared_revision: 44,
        };
        v1::ReportInstanceRequest {
            application: "shop".into(),
            instance: "web-1".into(),
            documents: vec![document],
            number: 0,
            requests: 9,
            errors: 1,
            takes_part: true,
        }
    }

    #[test]
    fn a_report_is_converted_without_loss() {
        let request = request();
        assert_eq!(write_report(&report(&request).unwrap()), request);
    }

    #[test]
    fn invalid_parts_of_a_report_are_rejected() {
        let edits: [fn(&mut v1::ReportInstanceRequest); 6] = [
            |request| request.application.clear(),
            |request| request.instance = "a/b".into(),
            |request| request.documents[0].status = "fine".into(),
            |request| request.documents[0].sha256 = "44".into(),
            |request| request.documents[0].place = "x".repeat(257),
            |request| request.documents = vec![request.documents[0].clone(); 65],
        ];
        for (number, edit) in edits.iter().enumerate() {
            let mut request = request();
            edit(&mut request);
            assert!(report(&request).is_err(), "{number}");
        }
    }
}
