//! Finds the file for `/{application}/{profiles}/{label}/{path}`.
//!
//! The documents of the service come first. Spring's server also returns the files of other profiles
//! and services, and the files with properties themselves. Here those are
//! [layers](meridian_domain::config::spring_files), which are read with the caller's permissions.

use meridian_document_http::placement::Placement;
use meridian_domain::config::format::Format;
use meridian_domain::config::key::Key;
use meridian_domain::config::layer::{Layer, Place};
use meridian_domain::config::query::{Content, When};
use meridian_domain::config::reader::{RowReader, Rows as _};
use meridian_domain::config::rejection::ConfigRejection;
use meridian_domain::config::spring_files::{self, PROPERTIES};
use meridian_domain::config::value::Value;
use meridian_domain::rejection::Rejection;
use meridian_member::pipeline::{Consistency, LongWork, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;

use super::environment::{self, Sources, SourcesError};
use super::path::EnvironmentRequest;

/// A file.
pub enum File {
    Text(String),
    /// A document and the format in which it is written.
    Document(Value, Format),
}

/// A request for a file, with the configuration of its service.
pub struct FileRequest<'r> {
    pub pipeline: &'r Pipeline,
    pub ctx: &'r RequestContext,
    pub wanted: &'r EnvironmentRequest,
    pub placement: &'r Placement,
    pub sources: &'r Sources,
}

impl FileRequest<'_> {
    /// `None` also if the caller may not read the file, so that names of other services stay hidden.
    pub async fn find(&self, path: &str) -> Result<Option<File>, SourcesError> {
        let mut paths = spring_files::profile_paths(path, &self.wanted.profiles);
        paths.push(path.to_owned());
        if let Some(file) = paths.iter().find_map(|it| self.text(it)).or_else(|| self.values(path))
        {
            return Ok(Some(file));
        }

        for layer in self.existing_layers(&paths)? {
            for when in &self.sources.states {
                match self.read(&layer, when, path).await {
                    Ok(None) => {}
                    Err(SourcesError::Request(RequestError::Rejection(Rejection::Forbidden {
                        ..
                    }))) => return Ok(None),
                    found => return Ok(found?.map(File::Text)),
                }
            }
        }
        Ok(None)
    }

    fn document(&self, name: &str) -> Option<&Value> {
        let mut all = self.sources.documents.iter();
        all.find(|(document, _)| document.as_str() == name).map(|(_, value)| &**value)
    }

    fn text(&self, path: &str) -> Option<File> {
        match self.document(&spring_files::document_name(path))? {
            Value::Text(text) => Some(File::Text(text.to_string())),
            _ => None,
        }
    }

    /// An effective document in the format of the extension.
    fn values(&self, path: &str) -> Option<File> {
        let (name, extension) = path.rsplit_once('.')?;
        Some(File::Document(self.document(name)?.clone(), Format::named(extension)?))
    }

    fn application(&self) -> &str {
        self.wanted.application.rsplit(',').next().unwrap_or_default()
    }

    /// Only layers that exist now are read, because every guess could be audited as a denied request.
    fn existing_layers(&self, paths: &[String]) -> Result<Vec<Layer>, RequestError> {
        let tenant = self.pipeline.known_tenant(self.ctx)?;
        let view = tenant.view();
        let rows = RowReader::of(&view);

        let mut found = vec![];
        for layer in paths.iter().flat_map(|path| spring_files::layers(path, self.application())) {
            if rows.get(&Key::Content(layer.clone()))?.is_some() {
                found.push(layer);
            }
        }
        Ok(found)
    }

    async fn read(
        &self,
        layer: &Layer,
        when: &When,
        path: &str,
    ) -> Result<Option<String>, SourcesError> {
        // A service may read its effective documents, but not always their shared layers.
        if layer.document.as_str() != PROPERTIES {
            let Value::Text(text) = self.effective(layer).await? else { return Ok(None) };
            return Ok(Some(text.to_string()));
        }

        let query = Content { layer: layer.clone(), when: when.clone() };
        let content = match self.pipeline.read(self.ctx, &query, Consistency::Serializable).await {
            Err(RequestError::Rejection(rejection))
                if matches!(rejection.feature(), Some(ConfigRejection::NotFound { .. })) =>
            {
                return Ok(None);
            }
            answer => answer?.content,
        };
        let source = content.source.filter(|it| path.rsplit('.').next() == Some(it.extension()));
        let Some(source) = source else { return Ok(None) };
        if !has_reference(&content.value) {
            return Ok(Some(source.text().into_owned()));
        }

        // Spring would take `${secret:shop/key}` for a placeholder with the default `shop/key`.
        let effective = self.effective(layer).await?;
        let resolve = || {
            let mut resolved = (*content.value).clone();
            for (at, _) in content.value.leaves().iter().filter(|(_, it)| has_reference(it)) {
                resolved.set_at(at, effective.at(at)?.clone());
            }
            Some(source.fitted(&resolved)?.text().into_owned())
        };
        Ok(self.pipeline.at_low_priority(self.ctx, LongWork::Reads, resolve).await?)
    }

    /// The effective document of a layer, with its secrets: in the layer's environment, or else in
    /// that of the request.
    async fn effective(&self, layer: &Layer) -> Result<Value, SourcesError> {
        let application = layer.application.as_ref().map_or(self.application(), |it| it.as_str());
        let profiles = match &layer.place {
            Place::Environment(name) => name.to_string(),
            _ => self.wanted.profiles.clone(),
        };
        let wanted = EnvironmentRequest {
            application: format!("{application}/{}", layer.document),
            profiles,
            label: self.wanted.label.clone(),
        };

        let sources = environment::read(self.pipeline, self.ctx, &wanted, self.placement).await?;
        Ok(sources.documents.first().map_or(Value::Null, |(_, value)| (**value).clone()))
    }
}

fn has_reference(value: &Value) -> bool {
    match value {
        Value::Text(text) => text.contains("${ref:") || text.contains("${secret:"),
        Value::List(list) => list.iter().any(has_reference),
        Value::Object(object) => object.iter().any(|(_, member)| has_reference(member)),
        _ => false,
    }
}
