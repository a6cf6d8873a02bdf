//! Conversions between `meridian.v1.DriftService` and the domain.

use meridian_domain::actor;
use meridian_domain::config::layer::Layer;
use meridian_domain::config::name::{Application, Document, Environment};
use meridian_domain::config::query::Disclosure;
use meridian_domain::config::rejection::ConfigRejection;
use meridian_domain::config::row::WriteStamp;
use meridian_domain::drift::documents::{
    DocumentDrift, DriftReport, EnvironmentDrift, SettingDrift,
};
use meridian_proto::api::change::{difference, effective_document, optional, write_layer};
use meridian_proto::api::v1;

/// Converts a request to compare two environments.
pub fn environments(
    request: &v1::CompareEnvironmentsRequest,
) -> Result<EnvironmentDrift, ConfigRejection> {
    Ok(EnvironmentDrift {
        environment: optional(&request.environment, Environment::new)?,
        against: optional(&request.against, Environment::new)?,
        application: optional(&request.application, Application::new)?,
        document: optional(&request.document, Document::new)?,
    })
}

/// Converts the result of a comparison to its message.
pub fn report(report: &DriftReport) -> v1::DriftReport {
    v1::DriftReport {
        documents: report.documents.iter().map(document).collect(),
        settings: report.settings.iter().map(setting).collect(),
        layers: report.layers.iter().map(layer).collect(),
        excepted: report.excepted as u64,
        hidden: report.hidden as u64,
        problems: report.problems.iter().map(ToString::to_string).collect(),
    }
}

/// The comparison only returns documents that the caller may read.
fn document(found: &DocumentDrift) -> v1::ChangeEffect {
    let differences = found.differences.iter();
    v1::ChangeEffect {
        differences: differences.map(|leaf| difference(leaf, Disclosure::Full)).collect(),
        ..effective_document(&found.application, &found.document, &found.target)
    }
}

fn setting(found: &SettingDrift) -> v1::DriftSetting {
    let differences = found.differences.iter();
    v1::DriftSetting {
        subject: found.subject.to_string(),
        differences: differences.map(|leaf| difference(leaf, Disclosure::Full)).collect(),
    }
}

fn layer((layer, stamp): &(Layer, WriteStamp)) -> v1::DriftLayer {
    v1::DriftLayer {
        layer: Some(write_layer(layer)),
        who: actor::credential(&stamp.author),
        revision: stamp.revision,
        unix_ms: stamp.at_ms,
        change: stamp.change.to_string(),
    }
}
