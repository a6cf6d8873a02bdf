//! Explains what a user gets, step by step.
//!
//! ```text
//!   POST /flags/{application}/{environment}/explain/{flag}    the same body as for OFREP
//! ```
//!
//! The steps reveal conditions and individual users, so callers need the permission `read` on the definitions. Explanations are for
//! people, and always mask secrets.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{RawPathParams, State};
use http::{Request, Response, StatusCode};
use meridian_data_plane::service::plain_http::{error_response, response};
use meridian_domain::flags::evaluate::{EvaluationError, Explanation};
use meridian_member::pipeline::Consistency;
use meridian_member::status::problem::Problem;
use meridian_runtime::clock::unix_s;

use super::ofrep::{Flags, Names};
use super::secrets::Evaluated;

pub async fn explain(
    State(flags): State<Arc<Flags>>,
    path: RawPathParams,
    request: Request<Body>,
) -> Response<Body> {
    match flags.explain(&path, request).await {
        Ok(explanation) => {
            // The explanation has text keys only, so this cannot fail.
            let body = serde_json::to_string(&explanation).unwrap_or_default();
            response(StatusCode::OK, "application/json", Body::from(body))
        }
        Err(problem) => error_response(&problem),
    }
}

impl Flags {
    async fn explain(
        &self,
        path: &RawPathParams,
        request: Request<Body>,
    ) -> Result<Explanation, Problem> {
        let (head, body) = request.into_parts();
        let names = Names::of(path);
        let flag = names.flag.unwrap_or_default();
        let (call, context) = self.prepare(&head, names, Evaluated::None, body).await?;
        let document = call.name.document()?;
        let pipeline = &self.shared.delivery.pipeline;
        let read = pipeline.read(&call.ctx, &document, Consistency::Serializable);
        read.await?;
        let set = call.flags.set();
        let steps = context.steps(set.steps_of(flag).into());
        let explain = || set.explain(flag, &context, unix_s());
        let explained = self.run(&call.ctx, steps, explain).await?;
        explained.map_err(|error| refused(flag, error))
    }
}

fn refused(flag: &str, error: EvaluationError) -> Problem {
    let (status, code) = match error {
        EvaluationError::FlagNotFound => (StatusCode::NOT_FOUND, "FLAG_NOT_FOUND"),
        EvaluationError::Logic(_)
        | EvaluationError::UnknownVariant
        | EvaluationError::MissingKeys => (StatusCode::BAD_REQUEST, "FLAG_INVALID"),
    };
    Problem {
        status,
        code: code.into(),
        message: format!("meridian: flag {flag:?}: {error}"),
        missing: None,
        details: Box::default(),
        hint: Some("see `meridian flag list` and `meridian flag check`".into()),
    }
}
