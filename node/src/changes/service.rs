//! The change service: plans, proposes, approves and applies configuration changes, and returns their history.
//!
//! The author of a change is the authenticated caller. If authentication is disabled and the member is not in
//! production mode, a request may name the author itself ([`AS_KEY`](meridian_member::context::AS_KEY)). That name is only recorded; it gives no
//! permissions.

use std::collections::BTreeMap;
use std::sync::Arc;

use meridian_data_plane::service::Answer;
use meridian_delivery::service::audience::ask;
use meridian_delivery::service::instances::running::add_running_revisions;
use meridian_documents::changes::{Changes, Purpose, ReceivedChange, stored_hash};
use meridian_documents::context::for_change;
use meridian_domain::change::description::{of_abandoned, of_withdrawn};
use meridian_domain::change::draft::restatement::restated;
use meridian_domain::change::guard::exception_uses::ReviewException;
use meridian_domain::change::history::applied_files::{AppliedFile, AppliedFiles};
use meridian_domain::change::history::find_unloaded;
use meridian_domain::change::impact::credentials::has_candidates;
use meridian_domain::change::plan::read_waiting;
use meridian_domain::change::set::ChangeSet;
use meridian_domain::change::transfer::PromotableParts;
use meridian_domain::change::waiting::review::AddRemark;
use meridian_domain::change::{ChangeOperation, ConfigIntent};
use meridian_domain::command::{Applied, Reply};
use meridian_domain::config::name::{Application, ChangeId, Document};
use meridian_domain::config::query::{self, Written};
use meridian_domain::config::reader::RowReader;
use meridian_domain::config::rejection::ConfigRejection;
use meridian_domain::incident::halt::ReadHalts;
use meridian_domain::intent::Intent;
use meridian_domain::level;
use meridian_domain::query::Read;
use meridian_domain::revision::Revision;
use meridian_domain::rollout::Status as RolloutStatus;
use meridian_domain::rollout::precedence::overruled;
use meridian_domain::rollout::request::{ActiveRollouts, OvertakenRollouts};
use meridian_domain::view::{ClusterView as _, View};
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_proto::api::v1::change_service_server::ChangeService;
use meridian_proto::api::v1::{
    ApplyChangeRequest, ApplyChangeResponse, ApproveChangeRequest, ApproveChangeResponse,
    ChangeHistoryPageRequest, ChangeHistoryRequest, ChangeHistoryResponse, CommentChangeRequest,
    CommentChangeResponse, CommitChangeRequest, CommitChangeResponse, DeclineChangeRequest,
    DeclineChangeResponse, ListWaitingRequest, ListWaitingResponse, PlanChangeRequest,
    PlanChangeResponse, ProposeChangeRequest, ProposeChangeResponse, RebaseChangeRequest,
    RebaseChangeResponse, SearchChangesRequest, WaitingPlansRequest, WithdrawChangeRequest,
    WithdrawChangeResponse, plan_change_request,
};
use meridian_proto::api::{change as wire, description, effect, v1};
use tonic::{Request, Response};

use crate::changes::description::{describe, describe_proposal, plan};
use crate::changes::object_pages;
use crate::changes::protections::broken_protections;
use crate::changes::shifts::add_on_call_changes;
use crate::flag_usage::effect::add_reassigned_users;
use crate::rollout::service::aborts::{Aborts, overruled_at};
use crate::segment::difference::add_replaced_keys;
use crate::service_level::preview::measurements;
use crate::tenant_transfer::swap::effect as swap_effect;

/// The problem of a scheduled change that became due during a halt.
const MISSED: &str = "it became due while automation was halted, so that a person has to apply it";

pub struct ChangeApi {
    pipeline: Arc<Pipeline>,
}

impl ChangeApi {
    pub fn new(pipeline: Arc<Pipeline>) -> Self {
        Self { pipeline }
    }

    async fn write(
        &self,
        ctx: RequestContext,
        operation: ChangeOperation,
    ) -> Result<Revision, RequestError> {
        let intent = Intent::feature(ConfigIntent { operation });
        Ok(self.pipeline.write(&ctx, intent).await?.revision)
    }

    /// Declines a waiting change with this hash, or comments on it. The audit trail gets the text as the reason.
    async fn add_remark(
        &self,
        ctx: RequestContext,
        change: &str,
        declined: Option<Box<str>>,
        text: String,
    ) -> Result<Revision, RequestError> {
        let remark = AddRemark { change: parse_id(change)?, declined, text: text.into() };
        let ctx = ctx.with_remark(&remark.text);
        Ok(self.pipeline.write(&ctx, Intent::feature(remark)).await?.revision)
    }

    /// The hints for a caller who declines or withdraws a waiting change, and so may know of it.
    async fn hints_if_abandoned(
        &self,
        ctx: &RequestContext,
        change: &ChangeId,
    ) -> Vec<v1::EffectHint> {
        let Ok(tenant) = self.pipeline.tenant(ctx).await else { return vec![] };
        let waiting = read_waiting(&RowReader::of(&tenant.view()), change);
        waiting.iter().filter_map(|it| of_abandoned(&it.set)).map(description::hint).collect()
    }

    /// The same about the scheduled changes that belong to a change.
    async fn hints_if_withdrawn(
        &self,
        ctx: &RequestContext,
        change: &ChangeId,
    ) -> Vec<v1::EffectHint> {
        let Ok(tenant) = self.pipeline.tenant(ctx).await else { return vec![] };
        let view = tenant.view();
        let reader = RowReader::of(&view);
        let hints = read_waiting(&reader, change).and_then(|it| of_withdrawn(&reader, &it));
        hints.into_iter().flatten().map(description::hint).collect()
    }

    /// Commits or proposes a change. Returns the result of the write, and warnings about credentials.
    async fn write_change(
        &self,
        ctx: &RequestContext,
        change: &mut ReceivedChange,
        operation: fn(ChangeSet) -> ChangeOperation,
    ) -> Result<(Applied, Vec<String>), RequestError> {
        // During an upgrade, earlier versions could not read it. Only the next `meridian apply` misses it.
        if self.pipeline.store.cluster().level() < level::CHANGE_OWNERS {
            change.set.owner = "".into();
        }
        let ctx = for_change(ctx.clone(), &change.set);
        let written = Changes::new(&self.pipeline).write(&ctx, change, operation);
        written.await
    }

    /// The change that a request would make, and the warnings about its transfers.
    async fn preview(
        &self,
        ctx: &RequestContext,
        set: v1::ChangeSet,
    ) -> Result<(query::ChangePreview, Vec<String>), RequestError> {
        let (mut change, notes) =
            Changes::new(&self.pipeline).receive(ctx, Some(set), Purpose::Plan).await?;
        if has_candidates(&change.set) {
            let tenant = self.pipeline.tenant(ctx).await?;
            change.extract_credentials(&tenant)?;
        }
        change.mark_long_secrets();
        Ok((self.read(ctx, query::DryRun { set: change.set }).await?, notes))
    }

    /// The effect that a change had, and the parts of it that can be promoted.
    async fn applied_plan(
        &self,
        ctx: &RequestContext,
        change: ChangeId,
    ) -> Result<PlanChangeResponse, RequestError> {
        let had = self.read(ctx, query::AppliedEffect { change: change.clone() }).await?;
        // A caller who may see the effect can lack the permissions for a promotion.
        let parts = self.read(ctx, PromotableParts { change }).await.unwrap_or_default();
        let parts = parts.into_iter().map(|part| v1::PromotablePart {
            environment: part.environment.to_string(),
            path: part.path,
            name: part.name,
            value: part.value,
            names_source: part.names_source,
        });
        Ok(PlanChangeResponse { promotable: parts.collect(), ..wire::write_plan(&had)? })
    }

    async fn read<R: Read>(
        &self,
        ctx: &RequestContext,
        read: R,
    ) -> Result<R::Answer, RequestError> {
        let answer = self.pipeline.read(ctx, &read, Consistency::Linearizable).await?;
        Ok(answer.content)
    }

    /// The changes whose rollouts a planned change would abort.
    async fn overtaken_rollouts(
        &self,
        ctx: &RequestContext,
        planned: &query::ChangePreview,
    ) -> Result<Vec<String>, RequestError> {
        let (change, rows) = (planned.set.id.clone(), planned.items.clone());
        let overtaken = OvertakenRollouts { change, rows };
        let system = self.pipeline.system_context(ctx.tenant.clone());
        let found = self.pipeline.read(&system, &overtaken, Consistency::Serializable);
        let mut found = found.await?.content;
        let view = self.pipeline.known_tenant(ctx)?.view();
        let (reader, set) = (RowReader::of(&view), &planned.set);
        let values = restated(&reader, &set.edits).unwrap_or_default();
        found.extend(overruled(&reader, &set.id, &values).into_iter().map(|stored| stored.change));
        found.sort();
        found.dedup();
        Ok(found.iter().map(ToString::to_string).collect())
    }

    /// Why the rollouts of waiting changes are paused.
    async fn paused_rollouts(
        &self,
        ctx: &RequestContext,
    ) -> Result<BTreeMap<ChangeId, String>, RequestError> {
        let system = self.pipeline.system_context(ctx.tenant.clone());
        let active = self.pipeline.read(&system, &ActiveRollouts, Consistency::Serializable);
        let active = active.await?.content.into_iter();
        let paused = active.filter_map(|stored| match stored.rollout.status {
            RolloutStatus::Paused(reason) => {
                Some((stored.change, format!("its rollout is paused: {}", reason.explanation())))
            }
            _ => None,
        });
        Ok(paused.collect())
    }

    /// The hashes that include an effect. A failure must not fail a list, or a proposal that is stored: an approval with the hash of the
    /// edits is then refused, and refers to the plan.
    async fn hashes(
        &self,
        ctx: &RequestContext,
        proposed: Option<ChangeId>,
    ) -> BTreeMap<ChangeId, String> {
        let query = query::WaitingHashes { proposed };
        let found = self.pipeline.read(ctx, &query, Consistency::Serializable).await;
        found.map(|found| found.content).unwrap_or_default()
    }

    /// All waiting changes, without their plans.
    async fn waiting_changes(
        &self,
        ctx: &RequestContext,
    ) -> Result<Vec<v1::WaitingChange>, RequestError> {
        let all = self.read(ctx, query::AllWaiting).await?;
        let mut problems = self.read(ctx, query::WaitingProblems).await?;
        let system = self.pipeline.system_context(ctx.tenant.clone());
        let halts = self.pipeline.read(&system, &ReadHalts, Consistency::Serializable);
        let halts = halts.await?.content;
        let mut paused = self.paused_rollouts(ctx).await?;
        let aborts = Aborts::read(&self.pipeline, ctx).await;
        let mut hashes = self.hashes(ctx, None).await;
        let changes = all.iter().map(|waiting| {
            let mut problems = problems.remove(&waiting.set.id).unwrap_or_default();
            if halts.has_missed(waiting) {
                problems.push(MISSED.to_owned());
            }
            problems.extend(paused.remove(&waiting.set.id));
            problems.extend(aborts.warning(waiting));
            let listed = wire::write_waiting_change(waiting);
            let hash = hashes.remove(&waiting.set.id).unwrap_or(listed.hash);
            v1::WaitingChange { hash, problems, ..listed }
        });
        Ok(changes.collect())
    }

    /// A page of applied changes, without their values.
    async fn past_changes(
        &self,
        ctx: &RequestContext,
        page: SearchChangesRequest,
    ) -> Answer<ChangeHistoryResponse> {
        let application = match page.application.as_str() {
            "" => None,
            name => Some(config_result(Application::new(name))?),
        };
        let document = match page.document.as_str() {
            "" => None,
            name => Some(config_result(Document::new(name))?),
        };
        let query = query::History {
            application,
            document,
            before: page.before_revision,
            limit: page.limit as usize,
            text: page.text.into(),
        };
        let found = self.read(ctx, query).await?;
        let changes = found.iter().map(|past| wire::write_done_change(past, false));
        let changes = config_result(changes.collect::<Result<Vec<_>, _>>())?;
        Ok(Response::new(ChangeHistoryResponse { changes }))
    }
}

/// Whether a change was planned without any operation, because the configuration already has the requested state.
fn is_without_effect(reply: &Reply) -> bool {
    matches!(reply, Reply::Txn(txn) if txn.replies.is_empty())
}

fn parse_id(name: &str) -> Result<ChangeId, RequestError> {
    Ok(ChangeId::new(name)?)
}

fn config_result<T>(shown: Result<T, ConfigRejection>) -> Result<T, RequestError> {
    Ok(shown?)
}

#[meridian_macros::async_service]
impl ChangeService for ChangeApi {
    async fn commit(&self, request: Request<CommitChangeRequest>) -> Answer<CommitChangeResponse> {
        let ctx = self.pipeline.context(&request)?;
        let set = request.into_inner().change;
        let (mut change, notes) =
            Changes::new(&self.pipeline).receive(&ctx, set, Purpose::Write).await?;
        let written = self.write_change(&ctx, &mut change, ChangeOperation::Commit);
        let (applied, mut warnings) = written.await?;
        warnings.extend(notes);
        let (id, revision) = (change.set.id.to_string(), applied.revision);
        if change.set.break_glass {
            tracing::warn!(change = %id, claims = %ctx.claimed_name, revision, "break-glass change: approvals and freezes were bypassed");
        }
        let mut unchanged = is_without_effect(&applied.reply);
        if !unchanged {
            let view = self.pipeline.known_tenant(&ctx)?.view();
            let aborts = overruled_at(&view, revision);
            // The aborts may be all that was written.
            unchanged =
                !aborts.is_empty() && find_unloaded(&RowReader::of(&view), &change.set.id).is_err();
            warnings.extend(aborts);
        }
        let written = if unchanged {
            Written::Nothing(&change.set.id, &change.set.edits)
        } else {
            Written::Applied(&change.set.id, &change.set.edits)
        };
        let mut description = describe(&self.pipeline, &ctx, written).await;
        swap_effect::add_to_answer(&self.pipeline, &ctx, &change.set, &mut description).await;
        Ok(Response::new(CommitChangeResponse { id, revision, warnings, unchanged, description }))
    }

    async fn plan(&self, request: Request<PlanChangeRequest>) -> Answer<PlanChangeResponse> {
        let mut ctx = self.pipeline.context(&request)?;
        let (planned, notes) = match request.into_inner().change {
            Some(plan_change_request::Change::Waiting(name)) => {
                let change = parse_id(&name)?;
                (self.read(&ctx, query::Waiting { change }).await?, vec![])
            }
            Some(plan_change_request::Change::Set(set)) => self.preview(&ctx, set).await?,
            Some(plan_change_request::Change::Applied(name)) => {
                return Ok(Response::new(self.applied_plan(&ctx, parse_id(&name)?).await?));
            }
            None => {
                return Err(ConfigRejection::Incomplete { what: "a change" }.into());
            }
        };
        let mut answer = plan(&self.pipeline, &ctx, &planned)?;
        answer.warnings.extend(notes);
        // Otherwise a plan that has waited or computed for long would be discarded although its caller still waits.
        ctx.restart(self.pipeline.settings.request_timeout());
        ask::add_affected_instances(&self.pipeline, &ctx, &planned, &mut answer).await?;
        add_running_revisions(&self.pipeline, &ctx, &planned, &mut answer).await?;
        add_reassigned_users(&self.pipeline, &ctx, &planned, &mut answer).await?;
        add_replaced_keys(&self.pipeline, &ctx, &planned, &mut answer).await?;
        add_on_call_changes(&self.pipeline, &ctx, &planned, &mut answer).await?;
        swap_effect::add_to_plan(&self.pipeline, &ctx, &planned, &mut answer).await?;
        answer.aborts_rollouts = self.overtaken_rollouts(&ctx, &planned).await?;
        answer.problems.extend(self.paused_rollouts(&ctx).await?.remove(&planned.set.id));
        if let Some(waiting) = &planned.waiting {
            answer.warnings.extend(Aborts::read(&self.pipeline, &ctx).await.warning(waiting));
        }
        answer.problems.extend(broken_protections(&self.pipeline, &ctx, &planned).await?);
        answer.warnings.extend(Box::pin(measurements(&self.pipeline, &ctx, &planned)).await?);
        Ok(Response::new(answer))
    }

    async fn propose(
        &self,
        request: Request<ProposeChangeRequest>,
    ) -> Answer<ProposeChangeResponse> {
        let ctx = self.pipeline.context(&request)?;
        let set = request.into_inner().change;
        let (mut change, notes) =
            Changes::new(&self.pipeline).receive(&ctx, set, Purpose::Write).await?;
        let written = self.write_change(&ctx, &mut change, ChangeOperation::Propose);
        let (applied, mut warnings) = written.await?;
        warnings.extend(notes);
        let tenant = self.pipeline.known_tenant(&ctx)?;
        warnings.extend(replacement_warning(&tenant.view(), &change.set, applied.revision));
        let hash = self.hashes(&ctx, Some(change.set.id.clone())).await.into_values().next();
        let hash = hash.unwrap_or_else(|| stored_hash(&tenant, &change.set));
        let (id, revision) = (change.set.id.to_string(), applied.revision);
        let mut description = describe_proposal(&self.pipeline, &ctx, &change.set).await;
        swap_effect::add_to_answer(&self.pipeline, &ctx, &change.set, &mut description).await;
        Ok(Response::new(ProposeChangeResponse { id, hash, warnings, revision, description }))
    }

    async fn rebase(&self, request: Request<RebaseChangeRequest>) -> Answer<RebaseChangeResponse> {
        let ctx = self.pipeline.context(&request)?;
        let change = parse_id(&request.into_inner().id)?;
        let revision = self.write(ctx, ChangeOperation::Rebase { change }).await?;
        Ok(Response::new(RebaseChangeResponse { revision }))
    }

    async fn approve(
        &self,
        request: Request<ApproveChangeRequest>,
    ) -> Answer<ApproveChangeResponse> {
        let ctx = self.pipeline.context(&request)?;
        let request = request.into_inner();
        let change = parse_id(&request.id)?;
        let hash = request.hash.into();
        let revision = self.write(ctx, ChangeOperation::Approve { change, hash }).await?;
        Ok(Response::new(ApproveChangeResponse { revision }))
    }

    async fn decline(
        &self,
        request: Request<DeclineChangeRequest>,
    ) -> Answer<DeclineChangeResponse> {
        let ctx = self.pipeline.context(&request)?;
        let request = request.into_inner();
        let declined = Some(request.hash.into());
        let revision = self.add_remark(ctx.clone(), &request.id, declined, request.text).await?;
        let hints = self.hints_if_abandoned(&ctx, &parse_id(&request.id)?).await;
        Ok(Response::new(DeclineChangeResponse { revision, hints }))
    }

    async fn comment(
        &self,
        request: Request<CommentChangeRequest>,
    ) -> Answer<CommentChangeResponse> {
        let ctx = self.pipeline.context(&request)?;
        let request = request.into_inner();
        let revision = self.add_remark(ctx, &request.id, None, request.text).await?;
        Ok(Response::new(CommentChangeResponse { revision }))
    }

    async fn apply(&self, request: Request<ApplyChangeRequest>) -> Answer<ApplyChangeResponse> {
        let mut ctx = self.pipeline.context(&request)?;
        let change = parse_id(&request.into_inner().id)?;
        let tenant = self.pipeline.tenant(&ctx).await?;
        let waiting = read_waiting(&RowReader::of(&tenant.view()), &change);
        if let Ok(waiting) = &waiting {
            ctx = for_change(ctx, &waiting.set);
            if waiting.set.not_before_ms != 0 {
                // The clock of this member may be wrong. Too early is worse than too late.
                ctx = ctx.at(self.pipeline.replica.cluster_unix_ms().unwrap_or(0));
            }
        }
        let revision =
            self.write(ctx.clone(), ChangeOperation::Apply { change: change.clone() }).await?;

        // What a rollback leaves is as important now as it was in its plan.
        let edits = waiting.iter().flat_map(|waiting| &waiting.set.edits);
        let edits: Vec<_> = edits.filter(|edit| edit.goes_back()).cloned().collect();
        let written = Written::Applied(&change, &edits);
        let mut description = describe(&self.pipeline, &ctx, written).await;
        let aborts = Aborts::read(&self.pipeline, &ctx).await;
        if let Some(warning) = waiting.ok().and_then(|waiting| aborts.warning(&waiting)) {
            let hint = v1::EffectHint {
                text: format!("the change is applied although {warning}"),
                kind: "note".into(),
                command: format!("meridian change revert {change}"),
            };
            description.get_or_insert_default().hints.insert(0, hint);
        }
        Ok(Response::new(ApplyChangeResponse { revision, description }))
    }

    async fn withdraw(
        &self,
        request: Request<WithdrawChangeRequest>,
    ) -> Answer<WithdrawChangeResponse> {
        let ctx = self.pipeline.context(&request)?;
        let change = parse_id(&request.into_inner().id)?;
        let mut hints = self.hints_if_abandoned(&ctx, &change).await;
        hints.extend(self.hints_if_withdrawn(&ctx, &change).await);
        let revision = self.write(ctx, ChangeOperation::Withdraw { change }).await?;
        Ok(Response::new(WithdrawChangeResponse { revision, hints }))
    }

    async fn waiting(&self, request: Request<ListWaitingRequest>) -> Answer<ListWaitingResponse> {
        let ctx = self.pipeline.context(&request)?;
        let changes = self.waiting_changes(&ctx).await?;
        Ok(Response::new(ListWaitingResponse { changes }))
    }

    async fn waiting_plans(
        &self,
        request: Request<WaitingPlansRequest>,
    ) -> Answer<ListWaitingResponse> {
        let ctx = self.pipeline.context(&request)?;
        let mut changes = self.waiting_changes(&ctx).await?;
        let count = request.into_inner().plans as usize;
        let plans = query::WaitingPlans { count };
        for planned in self.read(&ctx, plans).await? {
            let plan = plan(&self.pipeline, &ctx, &planned)?;
            if let Some(change) = changes.iter_mut().find(|change| change.id == plan.id) {
                let plan = change.plan.insert(plan);
                swap_effect::add_to_plan(&self.pipeline, &ctx, &planned, plan).await?;
            }
        }
        Ok(Response::new(ListWaitingResponse { changes }))
    }

    async fn history(
        &self,
        request: Request<ChangeHistoryRequest>,
    ) -> Answer<ChangeHistoryResponse> {
        let ctx = self.pipeline.context(&request)?;
        let request = request.into_inner();
        if request.id.is_empty() {
            let page = SearchChangesRequest {
                application: request.application,
                document: request.document,
                limit: request.limit,
                ..SearchChangesRequest::default()
            };
            return self.past_changes(&ctx, page).await;
        }
        let change = parse_id(&request.id)?;
        let (found, described) =
            self.read(&ctx, query::DescribedChange(query::AppliedChange { change })).await?;
        let change = config_result(wire::write_done_change(&found, true))?;
        let changes =
            vec![v1::DoneChange { description: Some(description::write(described)), ..change }];
        Ok(Response::new(ChangeHistoryResponse { changes }))
    }

    async fn history_page(
        &self,
        request: Request<ChangeHistoryPageRequest>,
    ) -> Answer<ChangeHistoryResponse> {
        let ctx = self.pipeline.context(&request)?;
        let page = request.into_inner();
        let search = SearchChangesRequest {
            application: page.application,
            document: page.document,
            before_revision: page.before_revision,
            limit: page.limit,
            text: String::new(),
        };
        self.past_changes(&ctx, search).await
    }

    async fn search(
        &self,
        request: Request<SearchChangesRequest>,
    ) -> Answer<ChangeHistoryResponse> {
        let ctx = self.pipeline.context(&request)?;
        self.past_changes(&ctx, request.into_inner()).await
    }

    async fn timeline(
        &self,
        request: Request<v1::ChangeTimelineRequest>,
    ) -> Answer<v1::ChangeTimelineResponse> {
        let page =
            self.pipeline.read_for(&request, description::timeline(request.get_ref())?).await?;
        Ok(Response::new(description::write_timeline(page)?))
    }

    async fn exceptions(
        &self,
        request: Request<v1::ListExceptionsRequest>,
    ) -> Answer<v1::ListExceptionsResponse> {
        let all = self.pipeline.read_for(&request, query::OpenExceptions).await?;
        let unrecorded = self.pipeline.store.cluster().level() < level::GUARD_RECORDS;
        let page = effect::write_exceptions(&all, request.get_ref());
        Ok(Response::new(v1::ListExceptionsResponse { unrecorded, ..page }))
    }

    async fn list_applied_files(
        &self,
        request: Request<v1::ListAppliedFilesRequest>,
    ) -> Answer<v1::ListAppliedFilesResponse> {
        let query = AppliedFiles { owner: request.get_ref().owner.as_str().into() };
        let found = self.pipeline.read_for(&request, query).await?;
        let files = found.files.into_iter().map(|(AppliedFile { object, digest }, revision)| {
            v1::AppliedFile { object, digest, revision }
        });
        let supported = self.pipeline.store.cluster().level() >= level::APPLIED_FILES;
        let shared = found.shared.into_iter().map(|it| v1::SharedObject {
            object: it.object,
            directory: it.directory.into(),
            is_owner: it.is_owner,
        });
        Ok(Response::new(v1::ListAppliedFilesResponse {
            files: files.collect(),
            supported,
            shared: shared.collect(),
            waiting: found.waiting.iter().map(ToString::to_string).collect(),
        }))
    }

    async fn read_objects(
        &self,
        request: Request<v1::ReadObjectsRequest>,
    ) -> Answer<v1::ReadObjectsResponse> {
        let ctx = self.pipeline.context(&request)?;
        let objects = object_pages::read(&self.pipeline, &ctx, &request.get_ref().objects).await?;
        Ok(Response::new(v1::ReadObjectsResponse { objects }))
    }

    async fn review(
        &self,
        request: Request<v1::ReviewExceptionRequest>,
    ) -> Answer<v1::ReviewExceptionResponse> {
        let v1::ReviewExceptionRequest { id, text } = request.get_ref();
        let ctx = self.pipeline.context(&request)?.with_remark(text);
        let review = ReviewException { change: parse_id(id)?, text: text.as_str().into() };
        let revision = self.pipeline.write(&ctx, Intent::feature(review)).await?.revision;
        Ok(Response::new(v1::ReviewExceptionResponse { revision }))
    }
}

/// A proposal replaces the waiting change with its name. Its author may have meant to add to it.
fn replacement_warning(view: &dyn View, set: &ChangeSet, written: Revision) -> Option<String> {
    let earlier = read_waiting(&RowReader::at(view, written - 1), &set.id).ok()?;
    let dropped = set.dropped_edits(&earlier.set);
    (dropped > 0).then(|| {
        format!(
            "this proposal replaces the waiting change {}, and drops {dropped} of its edits; \
             to keep them, propose all edits together with `meridian change create`",
            set.id
        )
    })
}
