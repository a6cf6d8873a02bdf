//! Changes of configuration: the calls that commit, plan, propose, review and list them.

use meridian_api::v1::change_methods;

use super::api;
use crate::connect::{Call, Client, calls};
use crate::error::Result;

calls! {
    /// Commits a change immediately.
    change_commit(CommitChangeRequest) -> CommitChangeResponse = change_methods::COMMIT planned_write "change commit";
    /// Returns the effects of a change without committing it.
    change_plan(PlanChangeRequest) -> PlanChangeResponse = change_methods::PLAN planned_read "change plan";
    /// Creates a waiting change for approval.
    change_propose(ProposeChangeRequest) -> ProposeChangeResponse = change_methods::PROPOSE planned_write "change create";
    /// Commits a waiting change, and returns what it has changed.
    change_apply_described(ApplyChangeRequest) -> DescribedApplyResponse = change_methods::APPLY planned_write "change apply";
    /// Lists all waiting changes, the newest ones with their plans.
    change_waiting_plans(WaitingPlansRequest) -> ListWaitingResponse = change_methods::WAITING_PLANS planned_read "change list";
    /// Lists all waiting changes.
    change_waiting(ListWaitingRequest) -> ListWaitingResponse = change_methods::WAITING planned_read "change list";
    /// Declines a waiting change, with a reason.
    change_decline(DeclineChangeRequest) -> DeclineChangeResponse = change_methods::DECLINE write "change decline";
    /// Comments on a waiting change.
    change_comment(CommentChangeRequest) -> CommentChangeResponse = change_methods::COMMENT write "change comment";
    /// Returns what a directory of files has applied last.
    change_applied_files(ListAppliedFilesRequest) -> ListAppliedFilesResponse = change_methods::LIST_APPLIED_FILES read "apply";
    /// Reads the first of some layers, schemas or lists of layers.
    change_read_objects(ReadObjectsRequest) -> ReadObjectsResponse = change_methods::READ_OBJECTS planned_read "read configuration";
    /// Returns a page of the uses of exceptions that nobody has reviewed.
    change_exceptions(ListExceptionsRequest) -> ListExceptionsResponse = change_methods::EXCEPTIONS read "change exceptions";
    /// Marks the exception that a change has used as reviewed.
    change_review(ReviewExceptionRequest) -> ReviewExceptionResponse = change_methods::REVIEW write "change review";
    /// Finds applied changes by words, without values.
    change_search(SearchChangesRequest) -> ChangeHistoryResponse = change_methods::SEARCH read "change history";
    /// Returns everything that has reached environments, with descriptions, one page at a time.
    change_timeline(ChangeTimelineRequest) -> ChangeTimelineResponse = change_methods::TIMELINE planned_read "change history";
    /// Returns a page of the history of changes, without values.
    change_history_page(ChangeHistoryPageRequest) -> ChangeHistoryResponse = change_methods::HISTORY_PAGE read "change history";
    /// Returns the history of changes.
    change_history(ChangeHistoryRequest) -> ChangeHistoryResponse = change_methods::HISTORY planned_read "change history";
}

/// The responses of these methods have only the fields of the first release. [`Client::last_revision`] returns the revision.
impl Client {
    /// Commits a waiting change.
    pub async fn change_apply(
        &self,
        request: api::ApplyChangeRequest,
    ) -> Result<api::ApplyChangeResponse> {
        Ok(api::ApplyChangeResponse {
            revision: self.change_apply_described(request).await?.revision,
        })
    }

    /// Proposes a waiting change again, based on the current configuration. It needs new approvals.
    pub async fn change_rebase(
        &self,
        request: api::RebaseChangeRequest,
    ) -> Result<api::RebaseChangeResponse> {
        let call = Call::planned_write("change rebase");
        self.change(call, request, change_methods::REBASE).await?;
        Ok(api::RebaseChangeResponse {})
    }

    /// Approves a waiting change.
    pub async fn change_approve(
        &self,
        request: api::ApproveChangeRequest,
    ) -> Result<api::ApproveChangeResponse> {
        let call = Call::planned_write("change approve");
        self.change(call, request, change_methods::APPROVE).await?;
        Ok(api::ApproveChangeResponse {})
    }

    /// Withdraws a waiting change.
    pub async fn change_withdraw(
        &self,
        request: api::WithdrawChangeRequest,
    ) -> Result<api::WithdrawChangeResponse> {
        self.change_withdraw_with_hints(request).await?;
        Ok(api::WithdrawChangeResponse {})
    }

    /// The same, and returns what the author of the change has to do now.
    pub async fn change_withdraw_with_hints(
        &self,
        request: api::WithdrawChangeRequest,
    ) -> Result<Vec<api::EffectHint>> {
        let call = Call::write("change withdraw");
        Ok(self.change(call, request, change_methods::WITHDRAW).await?.hints)
    }
}
