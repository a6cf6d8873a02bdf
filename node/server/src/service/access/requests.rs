//! Converts requests of the access service to intents and queries.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use meridian_data_plane::service::Answer;
use meridian_member::authn::credentials::{Peer, address};
use meridian_member::authn::unix_ms;
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_store::access::change::AccessChange;
use meridian_store::access::grant::{AccessContext, AuthMethod};
use meridian_store::access::principal::Subject;
use meridian_store::access::required::Target;
use meridian_store::access::scope::Scope;
use meridian_store::access::verb::Verb;
use meridian_store::access::{Action, Identity, IdentityKind, authorize, query};
use meridian_store::intent::Intent;
use meridian_store::key::{KeyRange, Space};
use meridian_store::limits::ACCESS_QUESTIONS_MAX;
use meridian_store::name::TenantId;
use meridian_store::query::Read;
use meridian_store::rejection::Rejection;
use meridian_store::revision::Revision;
use meridian_store_proto::api::{access as wire, v1};
use tonic::{Request, Response};

use super::{Access, changes};

/// How long a change waits for the list of its consequences.
const CONSEQUENCES_WAIT_MAX: Duration = Duration::from_secs(1);

impl Access {
    /// Changes the access rules. Returns the revision of the tenant after the change.
    pub(super) async fn change<T>(
        &self,
        request: &Request<T>,
        change: AccessChange,
    ) -> Result<Revision, RequestError> {
        let ctx = self.pipeline.context(request)?;
        self.change_as(&ctx, change).await
    }

    pub(super) async fn change_as(
        &self,
        ctx: &RequestContext,
        change: AccessChange,
    ) -> Result<Revision, RequestError> {
        let receipt = self.pipeline.write(ctx, Intent::Access(change)).await?;
        Ok(receipt.revision)
    }

    /// Makes a change that can give permissions. Also returns its hints.
    pub(super) async fn change_with_hints<T>(
        &self,
        request: &Request<T>,
        change: AccessChange,
    ) -> Result<(Revision, Vec<v1::EffectHint>), RequestError> {
        let hints = self.hints(request, change.clone()).await;
        Ok((self.change(request, change).await?, hints))
    }

    /// The hints about a change that has not been made yet.
    pub(super) async fn hints<T>(
        &self,
        request: &Request<T>,
        change: AccessChange,
    ) -> Vec<v1::EffectHint> {
        wire::hints(&self.read_unasked(request, query::Hints(change)).await.unwrap_or_default())
    }

    /// Reads the consequences of a change for its answer, if the caller may see them. A failure
    /// must not fail the change.
    pub(super) async fn read_unasked<T, R: Read>(
        &self,
        request: &Request<T>,
        read: R,
    ) -> Option<R::Answer> {
        // Checked here, because the pipeline would record a denial of a read that the caller has
        // not asked for.
        let ctx = self.pipeline.context(request).ok()?;
        let may_see = self.pipeline.known_tenant(&ctx).is_ok_and(|tenant| {
            let view = tenant.view();
            let principal = self.pipeline.authn.principal(&view, &ctx.requester);
            principal.is_ok_and(|it| authorize(&view, &it, Action::Read(&read)).is_ok())
        });
        if !may_see {
            return None;
        }
        let answer = self.pipeline.read_for(request, read);
        tokio::time::timeout(CONSEQUENCES_WAIT_MAX, answer).await.ok()?.ok()
    }

    /// Replaces a role, and returns the result.
    pub(super) async fn put_role_whole(
        &self,
        request: Request<v1::PutRoleRequest>,
    ) -> Answer<v1::PutRoleResponse> {
        let role = request.get_ref().role.as_ref();
        let name = role.map_or("", |role| &role.name).into();
        let change = changes::put_role(request.get_ref().clone())?;
        let (revision, hints) = self.change_with_hints(&request, change).await?;
        // The caller may have the permission to change a role but not to read it.
        let role = self.pipeline.read_for(&request, query::Role(name)).await;
        let role = role.ok().map(|role| wire::role(&role));
        Ok(Response::new(v1::PutRoleResponse { role, revision, hints }))
    }

    /// Converts questions to reads. Those without a subject are about the caller.
    pub(super) async fn can_queries<T>(
        &self,
        request: &Request<T>,
        questions: Vec<v1::CanRequest>,
    ) -> Result<Vec<query::Explain>, RequestError> {
        let count = questions.len();
        if count > ACCESS_QUESTIONS_MAX {
            let (what, limit) = ("questions in one request", ACCESS_QUESTIONS_MAX);
            return Err(Rejection::AccessTooLarge { what, limit }.into());
        }
        if count == 0 {
            return Err(wire::malformed("number of questions", &count.to_string()).into());
        }
        let ctx = self.pipeline.context(request)?;
        let tenant = self.pipeline.tenant(&ctx).await?.id();
        let mut subjects = questions.iter().map(|question| &question.subject);
        let caller = if subjects.any(Option::is_none) {
            self.pipeline.read_for(request, query::WhoAmI).await?.identity
        } else {
            None
        };
        let caller = caller.unwrap_or_else(|| Identity::user(tenant, "anonymous"));
        let queries =
            questions.into_iter().map(|question| explain_query(question, tenant, &caller));
        Ok(queries.collect::<Result<_, _>>()?)
    }
}

/// Converts a question to a read. Without a subject it is about the caller.
fn explain_query(
    question: v1::CanRequest,
    tenant: TenantId,
    caller: &Identity,
) -> Result<query::Explain, Rejection> {
    let verb = wire::verb_of(&question.verb)?;
    let scope = wire::scope_of(question.scope)?;
    let identity = match question.subject {
        Some(subject) => {
            let subject = wire::subject_of(Some(subject))?;
            identity_of(tenant, subject, question.groups)
        }
        None => caller.clone(),
    };
    let source = match question.from.as_str() {
        "" => None,
        from => {
            let ip: Result<IpAddr, _> = from.parse();
            let ip = ip.map_err(|_| wire::malformed("address", from))?;
            Some(address(ip))
        }
    };
    let now_ms = match question.at_unix_ms {
        0 => unix_ms(),
        at => at,
    };
    let on = scope.map_or_else(|| default_target(verb), |scope| scope_target(&scope));
    Ok(query::Explain {
        identity,
        verb,
        on: on?,
        somewhere: question.somewhere,
        at: AccessContext { now_ms: Some(now_ms), source },
    })
}

/// Converts the question who may do something to a read. The answer assumes the address of the caller.
pub(super) fn holders_query(
    request: &Request<v1::ListHoldersRequest>,
) -> Result<query::Holders, Rejection> {
    let v1::ListHoldersRequest { verbs, scope } = request.get_ref().clone();
    let verbs = verbs.iter().map(|name| wire::verb_of(name)).collect::<Result<Vec<_>, _>>()?;
    let Some(first) = verbs.first() else {
        return Err(wire::malformed("list of verbs", ""));
    };
    let scope = wire::scope_of(scope)?;
    let on = scope.map_or_else(|| default_target(*first), |scope| scope_target(&scope))?;
    let peer = request.extensions().get::<Arc<Peer>>();
    let source = peer.map(|peer| address(peer.address.to_canonical()));
    Ok(query::Holders {
        verbs,
        on,
        revealed_at: vec![],
        at: AccessContext { now_ms: Some(unix_ms()), source },
    })
}

/// The identity of a subject. A group becomes an anonymous member of it.
fn identity_of(tenant: TenantId, subject: Subject, groups: Vec<String>) -> Identity {
    let mut groups: Vec<Box<str>> = groups.into_iter().map(Into::into).collect();
    let (kind, name, auth_method) = match subject {
        Subject::User(name) => (IdentityKind::User, name, AuthMethod::Password),
        Subject::Certificate(name) => (IdentityKind::Certificate, name, AuthMethod::Certificate),
        Subject::Token(name) => (IdentityKind::Token, name, AuthMethod::Token),
        Subject::Jwt(name) => (IdentityKind::Jwt, name, AuthMethod::Jwt),
        Subject::Group(name) => {
            groups.push(name);
            (IdentityKind::Jwt, "".into(), AuthMethod::Jwt)
        }
    };
    Identity { kind, auth_method, groups, ..Identity::user(tenant, &name) }
}

/// The default target of a verb.
fn default_target(verb: Verb) -> Result<Target, Rejection> {
    Ok(match verb {
        Verb::ClusterRead
        | Verb::ClusterMember
        | Verb::ClusterAlarm
        | Verb::ClusterMaintain
        | Verb::ClusterTenants
        | Verb::TenantCreate
        | Verb::TenantChange
        | Verb::BackupCreate
        | Verb::BackupRestore => Target::Cluster,
        Verb::List
        | Verb::ReadMeta
        | Verb::ReadMasked
        | Verb::Read
        | Verb::Reveal
        | Verb::Evaluate
        | Verb::Write
        | Verb::Delete
        | Verb::Destroy
        | Verb::Watch
        | Verb::Rollback
        | Verb::Reclassify
        | Verb::Propose
        | Verb::Approve
        | Verb::Apply
        | Verb::Bypass => Target::Keys { space: Space::RAW, range: KeyRange::all() },
        _ => Target::Tenant,
    })
}

/// The target that covers a whole scope.
fn scope_target(scope: &Scope) -> Result<Target, Rejection> {
    Ok(match scope {
        Scope::Tenant => Target::Everything,
        Scope::Cluster => Target::Cluster,
        Scope::Keys { space, range } => Target::Keys { space: *space, range: range.clone() },
        Scope::Prefix { space, prefix } => {
            Target::Keys { space: *space, range: KeyRange::prefix(prefix.clone()) }
        }
        // The keys below the path, without the path itself.
        Scope::Path { space, path } => Target::Keys {
            space: *space,
            range: KeyRange::prefix([path.as_ref(), b"/"].concat().into()),
        },
        Scope::Glob { .. } => {
            let what = "scope for this question: use a key or a range of keys";
            return Err(wire::malformed(what, &scope.to_string()));
        }
    })
}
