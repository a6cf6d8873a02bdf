//! Tests a flag with several contexts, also with a change that is not made.
//!
//! ```text
//!   POST /flags/{application}/{environment}/test/{flag}
//!     {"contexts": [{"targetingKey": "ann"}, ..], "edits": [..]}    the edits are those of `/v1/plan`
//!     --> {"now": [..], "then": [..]}                               an explanation for each context; `then`: after the edits
//! ```
//!
//! Like an explanation, this needs the permission `read` on the definitions.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{RawPathParams, State};
use http::{Request, Response, StatusCode};
use meridian_data_plane::service::gateway::json;
use meridian_data_plane::service::plain_http::{error_response, response};
use meridian_documents::changes::ReceivedChange;
use meridian_documents::context::generated_change_id;
use meridian_domain::config::layer::Target;
use meridian_domain::config::query::{Disclosure, DryRun};
use meridian_domain::flags::evaluate::Explanation;
use meridian_domain::flags::{Context, DOCUMENT, FlagSet};
use meridian_flagd::Flags as Compiled;
use meridian_member::pipeline::Consistency;
use meridian_member::status::problem::Problem;
use meridian_proto::api::v1;
use meridian_rest::message;
use meridian_runtime::clock::unix_s;
use prost::Message as _;
use serde::{Deserialize, Serialize};

use super::compiled::compile_document;
use super::ofrep::{Call, Flags, Names};
use super::secrets::Evaluated;

/// The maximum number of contexts in a request.
const CONTEXTS_MAX: usize = 50;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Trial {
    contexts: Vec<Context>,
    #[serde(default)]
    edits: Vec<serde_json::Value>,
}

#[derive(Serialize)]
struct Results {
    now: Vec<TrialResult>,
    #[serde(skip_serializing_if = "Option::is_none")]
    then: Option<Vec<TrialResult>>,
}

#[derive(Serialize)]
#[serde(untagged)]
enum TrialResult {
    Explained(Explanation),
    /// For example, because the flag does not exist yet.
    Failed {
        error: String,
    },
}

impl TrialResult {
    fn of(set: &FlagSet, flag: &str, context: &Context) -> Self {
        match set.explain(flag, context, unix_s()) {
            Ok(explanation) => Self::Explained(explanation),
            Err(error) => Self::Failed { error: error.to_string() },
        }
    }
}

pub async fn test(
    State(flags): State<Arc<Flags>>,
    path: RawPathParams,
    request: Request<Body>,
) -> Response<Body> {
    match flags.test(&path, request).await {
        Ok(results) => {
            // Explanations have text keys only, so this cannot fail.
            let body = serde_json::to_string(&results).unwrap_or_default();
            response(StatusCode::OK, "application/json", Body::from(body))
        }
        Err(problem) => error_response(&problem),
    }
}

impl Flags {
    async fn test(&self, path: &RawPathParams, request: Request<Body>) -> Result<Results, Problem> {
        let (head, body) = request.into_parts();
        let names = Names::of(path);
        let flag = names.flag.unwrap_or_default();
        let (call, body) = self.authorize(&head, names, Evaluated::None, body).await?;
        let pipeline = &self.shared.delivery.pipeline;
        pipeline.read(&call.ctx, &call.name.document()?, Consistency::Serializable).await?;
        let trial: Trial =
            serde_json::from_slice(&body).map_err(|error| invalid(&error.to_string()))?;
        if trial.contexts.len() > CONTEXTS_MAX {
            return Err(invalid(&format!("at most {CONTEXTS_MAX} contexts can be tested at once")));
        }
        let now = self.evaluate_trial(&call, call.flags.set(), flag, &trial.contexts).await?;
        if trial.edits.is_empty() {
            return Ok(Results { now, then: None });
        }
        let changed = self.changed(&call, &trial.edits).await?;
        let set = changed.as_ref().map_or(call.flags.set(), Compiled::set);
        let then = self.evaluate_trial(&call, set, flag, &trial.contexts).await?;
        Ok(Results { now, then: Some(then) })
    }

    async fn evaluate_trial(
        &self,
        call: &Call,
        set: &FlagSet,
        flag: &str,
        contexts: &[Context],
    ) -> Result<Vec<TrialResult>, Problem> {
        let steps = u64::from(set.steps_of(flag));
        let steps = contexts.iter().map(|context| context.steps(steps)).sum();
        let contexts = contexts.iter();
        let evaluate = || contexts.map(|context| TrialResult::of(set, flag, context)).collect();
        self.run(&call.ctx, steps, evaluate).await
    }

    /// The flags after a change. None if it does not concern them, or the caller may not see the result.
    async fn changed(
        &self,
        call: &Call,
        edits: &[serde_json::Value],
    ) -> Result<Option<Compiled>, Problem> {
        if !call.name.placement.is_empty() {
            return Err(invalid("edits are tested for an environment; omit the region and labels"));
        }

        let pipeline = &self.shared.delivery.pipeline;
        let tenant = pipeline.known_tenant(&call.ctx)?;
        let set = read_edits(edits).map_err(|error| invalid(&error))?;
        let change = ReceivedChange::read(Some(&set), &generated_change_id(&call.ctx)?)?;
        let read = DryRun { set: change.set };
        let planned = pipeline.read(&call.ctx, &read, Consistency::Linearizable).await?.content;
        let target = Target { environment: call.name.environment.clone(), ..Target::default() };
        let mut effects = planned.effects.iter().zip(&planned.effects_shown);
        let effect = effects.find(|(effect, shown)| {
            effect.application == call.name.application
                && effect.document.as_str() == DOCUMENT
                && effect.target == target
                && effect.label.is_none()
                && **shown == Disclosure::Full
        });
        let Some((effect, _)) = effect else {
            return Ok(None);
        };
        match &effect.after {
            Some(value) => compile_document(&tenant, value).map(Some),
            None => Ok(Some(Compiled::default())),
        }
    }
}

/// Reads edits in the form of the REST API.
fn read_edits(edits: &[serde_json::Value]) -> Result<v1::ChangeSet, String> {
    let pool = meridian_proto::descriptors();
    let of = pool.get_message_by_name("meridian.v1.ChangeSet").ok_or("unknown message")?;
    let text = serde_json::json!({ "edits": edits }).to_string();
    let encoded = json::encode(&of, message::read(&of, text.as_bytes())?)?;
    v1::ChangeSet::decode(encoded).map_err(|error| error.to_string())
}

fn invalid(error: &str) -> Problem {
    Problem {
        status: StatusCode::BAD_REQUEST,
        code: "INVALID_TEST".into(),
        message: format!("the test is invalid: {error}"),
        missing: None,
        details: Box::default(),
        hint: Some(r#"send {"contexts": [{"targetingKey": "ann"}]}"#.into()),
    }
}
