//! Follows the flags of an application for one client.
//!
//! ```text
//!   rows of the flags or access rules changed
//!     -> check the permission  -> get the effective document (shared)  -> get the compiled flags (shared)  -> differ?
//! ```
//!
//! Several successive changes may be combined. If the new definitions are invalid, clients keep the last valid ones. Without
//! a document there are no flags, because it may be created again.

use std::net::IpAddr;
use std::sync::Arc;

use futures::StreamExt as _;
use meridian_data_plane::service::etcd::notifier::ChangeNotifier;
use meridian_domain::access::{Action, authorize};
use meridian_domain::config::query::FlagDefinitions;
use meridian_domain::view::View as _;
use meridian_flagd::{FlagStream, Flags};
use meridian_member::authn::unix_ms;
use meridian_member::pipeline::Consistency;
use meridian_member::request::RequestContext;
use meridian_member::status::problem::Problem;
use meridian_raft::Unavailable;
use meridian_storage::store::Tenant;

use super::compiled::SetName;
use super::secrets::{Evaluated, RevealedFlags};
use super::source::status;
use super::{Shared, public};
use crate::audience::outcome::ObservedState;
use crate::audience::wakeup::Listener;
use crate::audience::{Observer, ObserverRegistration, Topic};

struct Feed {
    shared: Shared,
    ctx: RequestContext,
    tenant: Arc<Tenant>,
    name: SetName,
    evaluated: Evaluated<'static>,
    read: FlagDefinitions,
    notifier: ChangeNotifier,
    listener: Listener,
    registration: ObserverRegistration,
    last: Option<Arc<Flags>>,
}

/// Follows flags. Fails if the caller may not evaluate them, or if they are missing or invalid at present.
pub async fn follow(
    shared: &Shared,
    mut ctx: RequestContext,
    name: SetName,
    address: Option<IpAddr>,
    evaluated: Evaluated<'static>,
) -> Result<FlagStream, Problem> {
    let pipeline = &shared.delivery.pipeline;
    if matches!(evaluated, Evaluated::Public) {
        public::flags_of(shared, &ctx, &name, Consistency::Serializable).await?;
    } else {
        shared.sets.masked(&ctx, &name, Consistency::Serializable).await?;
    }
    let tenant = pipeline.known_tenant(&ctx)?;
    // A session is valid only for minutes. The stream continues as long as the access rules allow it.
    pipeline.authenticate_for_stream(&mut ctx);
    let principal = pipeline.authn.principal(&tenant.view(), &ctx.requester);
    let observer = Observer {
        requester: principal?.name().into(),
        address,
        since_ms: unix_ms(),
        is_reporting: false,
    };
    let document = name.document()?;
    let topic = Topic {
        tenant: tenant.id(),
        application: document.application.clone(),
        document: document.document.clone(),
        target: document.target.clone(),
    };
    let feed = Feed {
        notifier: ChangeNotifier::for_rules(&shared.delivery.lock_queue, &tenant),
        listener: shared.delivery.programs.audience.wakeups.listen(&tenant),
        registration: shared.delivery.programs.audience.join(topic, observer),
        shared: shared.clone(),
        ctx,
        tenant,
        name,
        evaluated,
        read: FlagDefinitions { document, known: None },
        last: None,
    };
    let flags = futures::stream::unfold(Some(feed), |feed| async {
        let mut feed = feed?;
        match feed.next().await {
            Ok(flags) => Some((Ok(flags), Some(feed))),
            Err(problem) => Some((Err(status(&problem)), None)),
        }
    });
    Ok(flags.boxed())
}

impl Feed {
    /// Returns the flags: immediately at first, then after each change.
    async fn next(&mut self) -> Result<Arc<Flags>, Problem> {
        loop {
            if !self.notifier.has_outdated_rules()?
                && let Some(flags) = self.check_for_change().await?
            {
                return Ok(flags);
            }
            tokio::select! {
                () = self.listener.woken() => {}
                // Wakes up when permissions are revoked, so that the stream ends.
                changed = self.notifier.next_for_caller(&self.ctx.requester) => changed?,
                () = self.shared.delivery.stop.cancelled() => {
                    return Err(Unavailable::Stopped.into());
                }
            }
        }
    }

    async fn check_for_change(&mut self) -> Result<Option<Arc<Flags>>, Problem> {
        let view = self.tenant.view();
        let authn = &self.shared.delivery.pipeline.authn;
        let principal = authn.principal(&view, &self.ctx.requester);
        let permitted = principal
            .and_then(|principal| authorize(&view, &principal, Action::Read(&self.read)).map(drop));
        if let Some(fault) = view.fault() {
            return Err(fault.clone().into());
        }
        permitted?;
        let observed = self.registration.observed();
        let found = observed.latest.resolve(&observed.topic, &view);
        let found = found.await?;
        found.subscribe(&self.listener, &observed.topic, view.revision());
        let RevealedFlags { flags, secrets } = match found.state(false)? {
            ObservedState::Document(_) | ObservedState::Revealed(..) => {
                let (tenant, revision) = (self.tenant.id(), view.revision());
                let sets = &self.shared.sets;
                let compiled = sets.compile(tenant, &self.name, revision, found.outcome());
                match compiled.await {
                    Ok(all) if matches!(self.evaluated, Evaluated::Public) => {
                        let part = sets.public_part(&self.tenant, &self.name, all, found.outcome());
                        RevealedFlags { flags: Box::pin(part).await?, secrets: vec![] }
                    }
                    Ok(flags) => {
                        let (name, outcome) = (&self.name, found.outcome());
                        let revealed = sets.reveal(&self.ctx, name, flags, outcome, self.evaluated);
                        Box::pin(revealed).await?
                    }
                    Err(problem) => {
                        tracing::debug!(problem.message, "clients keep the last valid flags");
                        // The reason can be outside the document, such as the keys of a segment.
                        self.listener.subscribe_to_all(revision);
                        return Ok(None);
                    }
                }
            }
            ObservedState::Problem(_) => RevealedFlags { flags: Arc::default(), secrets: vec![] },
        };
        let last = self.last.as_ref();
        if last.is_some_and(|last| last.version() == flags.version()) {
            return Ok(None);
        }
        let pipeline = &self.shared.delivery.pipeline;
        pipeline.audit_revealed_secrets(&self.tenant, &self.ctx, &secrets).await?;
        self.last = Some(Arc::clone(&flags));
        Ok(Some(flags))
    }
}
