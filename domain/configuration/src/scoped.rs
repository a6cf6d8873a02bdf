//! The documents of one purpose, for each application and environment that has one.
//!
//! A document with content for environments is used once for each of them, and otherwise once without an environment.

use std::collections::BTreeSet;

use meridian_access::request::Required;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::Requirements;
use meridian_core::verb::Verb;
use serde_json::Value as Json;

use crate::binding::plain_json;
use crate::layer::{Place, Target};
use crate::name::{Application, Document, Environment};
use crate::paths::{effective_path, path};
use crate::reader::RowReader;
use crate::resolve::Resolver;
use crate::validation::purpose::Purpose;
use crate::visibility::{Disclosure, Visibility};

/// The effective document of an application in an environment.
#[derive(Clone, Debug)]
pub struct ScopedDocument {
    pub application: Application,
    pub environment: Option<Environment>,
    /// Without secrets, and without the defaults of the schema. `Err`: why it cannot be used.
    pub content: Result<Json, String>,
}

impl ScopedDocument {
    /// The name for people: `checkout/sla-targets in prod`.
    pub fn describe(&self, purpose: Purpose) -> String {
        let document = purpose.schema();
        let environment = self.environment.as_ref();
        let place = environment.map_or_else(String::new, |name| format!(" in {name}"));
        format!("{}/{document}{place}", self.application)
    }

    /// The fields that have no effect, for people. Earlier versions have accepted them; the rest of the document is used. This
    /// compiles the schema, so it is not for reads that happen all the time.
    pub fn unknown_fields(&self, purpose: Purpose) -> Result<Vec<String>, Rejection> {
        let Ok(content) = &self.content else {
            return Ok(vec![]);
        };
        let found = purpose.unknown_in(content)?;
        Ok(found.iter().map(ToString::to_string).collect())
    }
}

/// An application, and one of its environments if the document has content for environments.
pub type Scope<'a> = (&'a Application, Option<&'a Environment>);

fn target(environment: Option<&Environment>) -> Target {
    Target { environment: environment.cloned(), ..Target::default() }
}

/// The permission to see the document of a purpose.
pub fn required_to_read(purpose: Purpose, (application, environment): Scope<'_>) -> Required {
    let document = Document::new(purpose.schema())?;
    let on = effective_path(application, &document, &target(environment));
    Ok(Requirements::from_iter([path(Verb::Read, on)]))
}

/// Whether a caller may read the document of a purpose, as a request for one of its parts demands: answers contain its values.
pub fn is_visible(
    purpose: Purpose,
    (application, environment): Scope<'_>,
    visibility: Visibility<'_>,
) -> bool {
    Document::new(purpose.schema()).is_ok_and(|document| {
        let found = visibility.effective(application, &document, &target(environment));
        found == Disclosure::Full
    })
}

/// Reads the documents of all applications.
pub fn read_all(
    reader: &RowReader<'_>,
    purpose: Purpose,
) -> Result<Vec<ScopedDocument>, Rejection> {
    let resolver = Resolver::new(reader);
    let document = Document::new(purpose.schema())?;
    let mut found = vec![];
    for (application, _) in resolver.applications()? {
        for environment in environments(&resolver, &application, &document)? {
            found.extend(read_one(&resolver, &application, environment, purpose)?);
        }
    }
    Ok(found)
}

/// The environments for which the document of an application is used.
pub(crate) fn environments(
    resolver: &Resolver<'_>,
    application: &Application,
    document: &Document,
) -> Result<BTreeSet<Option<Environment>>, Rejection> {
    let layers = resolver.places(application, document)?;
    let has_content = !layers.is_empty();
    let environments = layers.into_iter().filter_map(|layer| match layer.place {
        Place::Environment(name) => Some(Some(name)),
        _ => None,
    });
    let mut environments: BTreeSet<Option<Environment>> = environments.collect();
    if environments.is_empty() && has_content {
        environments.insert(None);
    }
    Ok(environments)
}

/// Reads one document; none if there is no content for it.
pub fn read_one(
    resolver: &Resolver<'_>,
    application: &Application,
    environment: Option<Environment>,
    purpose: Purpose,
) -> Result<Option<ScopedDocument>, Rejection> {
    let document = Document::new(purpose.schema())?;
    let target = target(environment.as_ref());
    let content = match resolver.effective(application, &document, &target) {
        Ok(None) => return Ok(None),
        Ok(Some(found)) => plain_json::from_value(&found.template)
            .map_err(|place| format!("the number at {place} is too large")),
        // The environment was deleted, or a reference cannot be resolved.
        Err(rejection @ Rejection::Feature(_)) => {
            if resolver.check_target(application, &target).is_err() {
                return Ok(None);
            }
            Err(rejection.to_string())
        }
        Err(rejection) => return Err(rejection),
    };
    let application = application.clone();
    Ok(Some(ScopedDocument { application, environment, content }))
}
