//! Conversions between `meridian.v1.ConfigService` and the domain: reading configuration.

use meridian_domain::actor;
use meridian_domain::config::explain::{LayerValue, Leaf};
use meridian_domain::config::format::{Format, json};
use meridian_domain::config::layer::{Labels, Target};
use meridian_domain::config::name::{
    Application, Document, Environment, LabelName, LabelValue, Region, RevisionLabel,
};
use meridian_domain::config::query::{
    Content, Effective, ExplainedPage, LayerContent, ListedLayer, When,
};
use meridian_domain::config::rejection::ConfigRejection;
use meridian_domain::config::row::WriteStamp;
use meridian_domain::config::source::Source;
use meridian_domain::config::value::Value;

use super::change::{format, layer, optional, pointer, write_layer};
use super::v1;

/// Converts the target of a document from its message.
pub fn target(target: Option<&v1::ConfigTarget>) -> Result<Target, ConfigRejection> {
    let Some(target) = target else {
        return Ok(Target::default());
    };
    let labels = target.labels.iter();
    let labels: Result<Vec<_>, ConfigRejection> =
        labels.map(|(name, value)| Ok((LabelName::new(name)?, LabelValue::new(value)?))).collect();
    Ok(Target {
        environment: optional(&target.environment, Environment::new)?,
        region: optional(&target.region, Region::new)?,
        labels: Labels::of(labels?)?,
    })
}

/// Converts a point in time from its message.
pub fn when(when: Option<&v1::ConfigWhen>) -> Result<When, ConfigRejection> {
    use v1::config_when::When as Wire;
    Ok(match when.and_then(|when| when.when.as_ref()) {
        None | Some(Wire::Revision(0)) => When::Now,
        Some(Wire::Revision(revision)) => When::Revision((*revision).max(1)),
        Some(Wire::UnixMs(at_ms)) => When::Time(*at_ms),
        Some(Wire::Label(name)) => When::Label(RevisionLabel::new(name)?),
    })
}

/// Converts a request for an effective document.
pub fn get(request: &v1::GetConfigRequest) -> Result<Effective, ConfigRejection> {
    let format = format(&request.format)?;
    Ok(Effective {
        application: Application::new(&request.application)?,
        document: Document::new(&request.document)?,
        target: target(request.target.as_ref())?,
        when: when(request.when.as_ref())?,
        explain: request.explain,
        flat_names: format.has_flat_names(),
    })
}

/// Converts a request for the origin of leaves.
pub fn explain(request: &v1::ExplainConfigRequest) -> Result<ExplainedPage, ConfigRejection> {
    Ok(ExplainedPage {
        document: Effective {
            application: Application::new(&request.application)?,
            document: Document::new(&request.document)?,
            target: target(request.target.as_ref())?,
            when: when(request.when.as_ref())?,
            explain: true,
            flat_names: false,
        },
        after: optional(&request.after, pointer)?,
        limit: request.limit as usize,
        find: request.find.as_str().into(),
    })
}

/// Converts a watch request into the read that is repeated after each relevant change.
pub fn watch(request: &v1::WatchConfigRequest) -> Result<Effective, ConfigRejection> {
    let format = format(&request.format)?;
    Ok(Effective {
        application: Application::new(&request.application)?,
        document: Document::new(&request.document)?,
        target: target(request.target.as_ref())?,
        when: When::Now,
        explain: false,
        flat_names: format.has_flat_names(),
    })
}

/// Converts a request for the content of a layer.
pub fn content(request: &v1::GetContentRequest) -> Result<Content, ConfigRejection> {
    if request.format != SOURCE {
        format(&request.format)?;
    }
    Ok(Content { layer: layer(request.layer.as_ref())?, when: when(request.when.as_ref())? })
}

/// The format in which a layer is returned as the file that was written.
pub const SOURCE: &str = "source";

/// Converts the content of a layer to its message. A layer in the requested format is returned as it was written, but JSON is
/// always without comments.
pub fn write_content(
    found: &LayerContent,
    name: &str,
) -> Result<v1::GetContentResponse, ConfigRejection> {
    let mut response = v1::GetContentResponse {
        revision: found.revision,
        stamp: Some(stamp(&found.stamp)),
        ..v1::GetContentResponse::default()
    };
    if name == SOURCE {
        let source = found.source.clone().unwrap_or_else(|| Source::of_value(&found.value));
        response.body = source.bytes().clone();
        response.extension = source.extension().into();
        response.is_source = found.source.is_some();
        return Ok(response);
    }
    let format = format(name)?;
    let text = match &found.source {
        Some(source) if source.format() == format && format != Format::Json => {
            Ok(source.text().into_owned())
        }
        _ => format.write_layer(&found.value),
    };
    Ok(v1::GetContentResponse { body: encoded(format, text)?, ..response })
}

/// Encodes an effective document in the format `name`.
pub fn body(value: &Value, name: &str) -> Result<bytes::Bytes, ConfigRejection> {
    let format = format(name)?;
    encoded(format, format.write_effective(value))
}

fn encoded(
    format: Format,
    text: Result<String, Box<str>>,
) -> Result<bytes::Bytes, ConfigRejection> {
    let text =
        text.map_err(|why| ConfigRejection::NotExpressible { format: format.name(), why })?;
    Ok(text.into())
}

/// Converts a stamp to its message.
pub fn stamp(stamp: &WriteStamp) -> v1::ConfigStamp {
    v1::ConfigStamp {
        revision: stamp.revision,
        who: actor::credential(&stamp.author),
        who_name: actor::name(&stamp.author),
        unix_ms: stamp.at_ms,
        change: stamp.change.to_string(),
    }
}

/// Converts a leaf with its origin to its message.
pub fn leaf(leaf: &Leaf) -> v1::ConfigLeaf {
    v1::ConfigLeaf {
        path: leaf.pointer.to_string(),
        value: leaf.value.as_ref().map(json::write),
        reference: leaf.reference.clone().unwrap_or_default(),
        said: leaf.values.iter().map(layer_value).collect(),
    }
}

fn layer_value(value: &LayerValue) -> v1::ConfigSaid {
    v1::ConfigSaid {
        layer: Some(write_layer(&value.layer)),
        path: value.pointer.to_string(),
        value: value.value.as_ref().map(json::write).unwrap_or_default(),
        stamp: Some(stamp(&value.stamp)),
        counts: value.is_effective,
    }
}

/// Converts a listed layer to its message.
pub fn listed(listed: &ListedLayer) -> v1::ConfigListed {
    v1::ConfigListed { layer: Some(write_layer(&listed.layer)), stamp: Some(stamp(&listed.stamp)) }
}
