//! The definition of a REST route: method and path, the gRPC method, and the sources of its fields.
//!
//! ```text
//!   PUT /v1/config/{application}/{document}/content ?place= ?reason= ..    If-Match: "7"    a document as the body
//!     -> ChangeService.Commit   change.edits.0.set_content.layer.application, .place, .body, .base, change.reason ..
//! ```
//!
//! The concept is that of `google.api.http`. A field is given by its path; numbers are indexes of lists. Two parameters
//! for the same field are joined with `/`. The router, the binding of requests and the OpenAPI document are all derived
//! from the routes.

/// The name of a parameter, and the path of its field.
pub type Parameter = (&'static str, &'static str);

/// The body of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Body {
    /// No body.
    None,
    /// A JSON object for the message in this field; empty: for the whole request.
    Message(&'static str),
    /// Any JSON value; its text is the value of this field.
    Value(&'static str),
    /// A document in the format of its media type.
    Document {
        /// The field for the document.
        body: &'static str,
        /// The field for the format.
        format: &'static str,
    },
}

/// The form of the response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// A JSON object.
    Message,
    /// Only the document, in its format. The `ETag` is a hash of the content.
    Document,
    /// Only the content of a layer. The `ETag` is its revision, for use in `If-Match`.
    Content,
    /// A JSON object with the document in the field `document`.
    WithDocument,
    /// A JSON object with `edits` in the form that requests have, with embedded documents.
    Edits,
    /// Server-sent events with objects like those of [`Answer::WithDocument`].
    Events,
    /// Server-sent events with several documents and their revision.
    DocumentEvents,
    /// Server-sent events with JSON objects that contain no data, only what has changed.
    Notifications,
    /// A JSON object with a list, or only the list as CSV if the client accepts that.
    Table,
    /// A file in the format that the parameter `format` names.
    File,
}

/// The parameter for the maximum age of the data that a read returns, in milliseconds.
pub const STALENESS_MAX: &str = "max_staleness_ms";

/// A route of the REST API.
#[derive(Clone, Copy, Debug)]
#[must_use]
pub struct Route {
    /// The HTTP method.
    pub verb: &'static str,
    /// The path, with parameters in braces.
    pub path: &'static str,
    /// The gRPC service, without its package.
    pub service: &'static str,
    /// The gRPC method.
    pub method: &'static str,
    /// Parameters of the path.
    pub parameters: &'static [Parameter],
    /// Parameters of the query string, in groups.
    pub query: &'static [&'static [Parameter]],
    pub body: Body,
    /// The field for the revision of `If-Match`; empty if there is none.
    pub base: &'static str,
    pub answer: Answer,
    /// Whether the query string may contain [`STALENESS_MAX`], which becomes metadata of the call.
    pub takes_staleness: bool,
    /// The route that is used instead if the client accepts server-sent events.
    pub events: Option<&'static Route>,
    /// Parameters with a pattern that only this route has, for the OpenAPI document.
    pub patterns: &'static [Parameter],
    /// The values of the parameter `format`, if they are not the formats of documents.
    pub formats: &'static [&'static str],
}

impl Route {
    const fn new(verb: &'static str, path: &'static str, call: Parameter) -> Self {
        Self {
            verb,
            path,
            service: call.0,
            method: call.1,
            parameters: &[],
            query: &[],
            body: Body::None,
            base: "",
            answer: Answer::Message,
            takes_staleness: false,
            events: None,
            patterns: &[],
            formats: &[],
        }
    }

    pub const fn get(path: &'static str, call: Parameter) -> Self {
        Self::new("GET", path, call)
    }

    pub const fn post(path: &'static str, call: Parameter) -> Self {
        Self::new("POST", path, call)
    }

    pub const fn put(path: &'static str, call: Parameter) -> Self {
        Self::new("PUT", path, call)
    }

    pub const fn delete(path: &'static str, call: Parameter) -> Self {
        Self::new("DELETE", path, call)
    }

    pub const fn path(self, parameters: &'static [Parameter]) -> Self {
        Self { parameters, ..self }
    }

    pub const fn query(self, query: &'static [&'static [Parameter]]) -> Self {
        Self { query, ..self }
    }

    pub const fn body(self, body: Body) -> Self {
        Self { body, ..self }
    }

    pub const fn if_match(self, base: &'static str) -> Self {
        Self { base, ..self }
    }

    pub const fn with_answer(self, answer: Answer) -> Self {
        Self { answer, ..self }
    }

    pub const fn with_staleness(self) -> Self {
        Self { takes_staleness: true, ..self }
    }

    pub const fn with_events(self, events: &'static Self) -> Self {
        Self { events: Some(events), ..self }
    }

    pub const fn patterns(self, patterns: &'static [Parameter]) -> Self {
        Self { patterns, ..self }
    }

    pub const fn formats(self, formats: &'static [&'static str]) -> Self {
        Self { formats, ..self }
    }

    /// All parameters of the query string.
    pub fn query_parameters(&self) -> impl Iterator<Item = Parameter> + use<> {
        self.query.iter().flat_map(|group| group.iter().copied())
    }

    /// The gRPC method as `package.Service/Method`.
    pub fn call(&self) -> String {
        format!("meridian.v1.{}/{}", self.service, self.method)
    }
}
