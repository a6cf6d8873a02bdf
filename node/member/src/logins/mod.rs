//! Logins: exchange credentials for a session, and record each attempt in the audit trail.
//!
//! | module | content |
//! |---|---|
//! | `password` | a user name with a password or a JWT; hashes of new passwords |
//! | `qualified` | the user name `USER@TENANT` of etcd's clients |
//! | `program` | the token of a program as the password of etcd's clients |
//! | [`browser`] | sign-ins of the web console |
//! | [`command_line`] | `meridian login`, which a person confirms in the console |
//!
//! Deliberately absent: verifying the credentials of each request ([`crate::authn`]).

pub mod browser;
pub mod command_line;
mod password;
mod program;
mod qualified;

use std::sync::Arc;

use meridian_storage::store::Tenant;
use meridian_store::access::document;
use meridian_store::access::grant::{Address, AuthMethod};
use meridian_store::audit::record::{AuditAction, Outcome};
use meridian_store::rejection::Rejection;

use crate::metrics;
use crate::pipeline::Pipeline;
use crate::request::RequestContext;
use crate::status::RequestError;

/// Name in records for unknown users.
const NO_USER: &str = "user:(unknown)";

/// The result of a successful login.
pub struct LoggedIn {
    pub tenant: Arc<Tenant>,
    /// The encoded session.
    pub session: String,
    /// The name of the caller in audit records and proposals.
    pub actor: String,
}

/// The ways to log in. It has no state of its own, so callers create one where they need it.
#[derive(Clone, Copy)]
pub struct Logins<'a> {
    pipeline: &'a Pipeline,
}

impl<'a> Logins<'a> {
    pub fn new(pipeline: &'a Pipeline) -> Self {
        Self { pipeline }
    }

    /// Writes a login or a failed attempt to the journal before the response is sent.
    async fn audit_login(
        self,
        ctx: &RequestContext,
        name: &str,
        auth_method: AuthMethod,
        from: Option<Address>,
        outcome: Result<LoggedIn, RequestError>,
    ) -> Result<LoggedIn, RequestError> {
        let Some(tenant) = self.pipeline.store.tenant_named(ctx.tenant.as_str()) else {
            return outcome;
        };

        let record_outcome = match &outcome {
            Ok(_) => Outcome::Done,
            Err(RequestError::Rejection(rejection)) => {
                Outcome::Denied { code: rejection.code().into() }
            }
            Err(refusal @ RequestError::Etcd(_)) => {
                Outcome::Refused { code: refusal.code().into() }
            }
            Err(RequestError::Unavailable(_) | RequestError::Fault(_)) => return outcome,
        };
        if !tenant.is_audited() {
            return outcome;
        }

        // Users sometimes type their password as the name, so a record only contains names of existing users.
        let mut record = self.pipeline.record(&tenant, ctx, AuditAction::Login, record_outcome);
        record.actor = match &outcome {
            Ok(login) => login.actor.as_str().into(),
            Err(_) if document::user(&tenant.view(), name).is_ok_and(|user| user.is_some()) => {
                format!("user:{name}").into()
            }
            Err(_) => NO_USER.into(),
        };
        record.origin.proof = Some(auth_method);
        record.origin.address = from;

        self.pipeline.journal.write(record).await?;
        outcome
    }
}

/// Counts a login in the metrics.
fn count(outcome: &Result<LoggedIn, RequestError>) {
    let label = match outcome {
        Ok(_) => "ok",
        Err(RequestError::Rejection(Rejection::AuthFailed | Rejection::NoPasswordUser)) => "failed",
        Err(_) => "refused",
    };
    metrics::LOGINS.with_label_values(&[label]).inc();
}
