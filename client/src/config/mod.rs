//! Configuration: effective documents of applications, live values, and changes. Meridian only.
//!
//! ```text
//! client.config("checkout").environment("prod").document("limits")     selects a document and an instance
//!     .get()    reads the effective document once
//!     .live()   returns a value that follows the document
//! client.config_watch(..), client.change_commit(..), ..                 direct calls of the API
//! ```
//!
//! The direct calls use the messages of the protobuf package `meridian.v1`, available in [`api`].

mod change;
pub(crate) mod compiled_flags;
mod difference;
mod document;
mod first_streams;
pub mod group;
pub mod live;
mod masks;
mod secret;
mod segments;
mod single;
mod watch;

pub use document::{Configuration, Document};
pub use live::{Live, LiveGuard, LiveSet};
pub use watch::ConfigWatch;

use std::time::Duration;

use meridian_api::v1::{config_methods, drift_methods, instance_methods, schema_methods};

use crate::connect::{Call, Client, calls};
use crate::error::Result;

/// Why a watch has no document, for people. `problem` is the code of the response.
pub fn missing_document(problem: &str) -> String {
    match problem {
        "" => "the document has no content".into(),
        "CONFIG_NOT_FOUND" => {
            "the document, its application or the environment does not exist".into()
        }
        "SECRET_NOT_FOUND" => "the secret does not exist".into(),
        "SECRET_UNREADABLE" => {
            "a secret cannot be decrypted (SECRET_UNREADABLE): `meridian secret get` shows why"
                .into()
        }
        code => format!("there is no document: {code}"),
    }
}

/// Whether this code of a response says that the document or secret does not exist. It then leaves
/// the cache, or a start during an outage would bring it back.
fn is_deleted(problem: &str) -> bool {
    matches!(problem, "CONFIG_NOT_FOUND" | "SECRET_NOT_FOUND")
}

/// The former name of [`LiveGuard`].
#[deprecated(note = "renamed to `LiveGuard`")]
pub type Seen<T> = LiveGuard<T>;

/// Request and response messages of the configuration API.
pub mod api {
    pub use meridian_api::v1::check_schema_request::By;
    pub use meridian_api::v1::config_edit::Edit;
    pub use meridian_api::v1::config_when::When;
    pub use meridian_api::v1::flag_edits_request::Operation as FlagOperation;
    pub use meridian_api::v1::listed_binding::Bound;
    pub use meridian_api::v1::object_name::Name as NamedObject;
    pub use meridian_api::v1::plan_change_request::Change as Planned;
    pub use meridian_api::v1::{
        ApplicationState, AppliedFile, AppliedSecretVersion, ApplyChangeRequest,
        ApplyChangeResponse as DescribedApplyResponse, ApproveChangeRequest, BindKeys, BindSchema,
        CatalogueSchema, ChangeApproval, ChangeDifference, ChangeEffect, ChangeHistoryPageRequest,
        ChangeHistoryRequest, ChangeHistoryResponse, ChangeInstance, ChangeItem, ChangeRemark,
        ChangeSet, ChangeViolation, CheckSchemaRequest, CheckSchemaResponse, CommentChangeRequest,
        CommentChangeResponse, CommitChangeRequest, CommitChangeResponse, CompareEditsRequest,
        CompareEditsResponse, CompareEnvironmentsRequest, CompareEnvironmentsResponse,
        ConfigDifference, ConfigEdit, ConfigLayer, ConfigLeaf, ConfigPiece, ConfigRollout,
        ConfigSaid, ConfigStamp, ConfigTarget, ConfigWhen, CopyItem, DeclineChangeRequest,
        DeclineChangeResponse, DifferenceLine, DocumentInstances, DoneChange, DriftLayer,
        DriftReport, DriftSetting, EnvironmentState, ExceptionReview, ExplainConfigRequest,
        ExplainConfigResponse, ExternalReview, FindDocumentsRequest, FindDocumentsResponse,
        FlagStop, FollowedDocument, FreezeState, GetConfigRequest, GetConfigResponse,
        GetContentRequest, GetContentResponse, GetSchemaRequest, GetSchemaResponse,
        InstanceDocument, KeepHistory, ListApplicationsRequest, ListApplicationsResponse,
        ListAppliedFilesRequest, ListAppliedFilesResponse, ListBoundRequest, ListBoundResponse,
        ListDocumentsRequest, ListDocumentsResponse, ListEnvironmentsRequest,
        ListEnvironmentsResponse, ListExceptionsRequest, ListExceptionsResponse,
        ListFreezesRequest, ListFreezesResponse, ListInstancesRequest, ListInstancesResponse,
        ListLabelsRequest, ListLabelsResponse, ListSchemasRequest, ListSchemasResponse,
        ListWaitingRequest, ListWaitingResponse, ListedApplication, ListedBinding, ListedDocument,
        ListedEnvironment, ListedInstance, ListedSchema, ObjectContent, ObjectName, OnCallChange,
        OpenException, PendingWork, PermittedActions, PlanChangeRequest, PlanChangeResponse,
        PromoteChange, ProposeChangeRequest, ProposeChangeResponse, PutSchema, RawKeys,
        ReachedEnvironment, ReadObjectsRequest, ReadObjectsResponse, ReassignedFlag,
        RebaseChangeRequest, RefuseExceptions, RemoveContent, ReplacedKeys, ReportInstanceRequest,
        ReportInstanceResponse, ReportedDocument, Restore, RestorePart, ReviewExceptionRequest,
        ReviewExceptionResponse, SchemaCompatibility, SearchChangesRequest, SearchConfigRequest,
        SearchConfigResponse, SecretEffect, SetApplication, SetContent, SetEnvironment, SetFreeze,
        SetLabel, SetPath, SetSecret, SharedObject, UnreachedValue, UnsetPath, WaitingChange,
        WaitingPlansRequest, WatchConfigRequest, WatchConfigResponse, WatchDocumentsRequest,
        WatchDocumentsResponse, WithdrawChangeRequest, WrittenLayer,
    };
    pub use meridian_api::v1::{
        ChangeConditions, ChangeTimelineRequest, ChangeTimelineResponse, EffectDescription,
        EffectHint, EffectStatement, NeededApprovals, OpenFreeze,
    };
    pub use meridian_api::v1::{
        FlagChange, FlagEditsRequest, FlagEditsResponse, FlagFields, FlagHistoryRequest,
        FlagHistoryResponse, FlagLaunch, FlagRemoval, FlagRollout, FlagRuleChange, FlagState,
        FlagStatesRequest, FlagStatesResponse, FlagSwitch,
    };

    /// The response of [`Client::change_apply`](crate::Client::change_apply).
    #[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
    pub struct ApplyChangeResponse {
        /// The revision of the tenant after the change.
        #[prost(int64, tag = "1")]
        pub revision: i64,
    }

    /// The response of [`Client::change_rebase`](crate::Client::change_rebase).
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
    pub struct RebaseChangeResponse {}

    /// The response of [`Client::change_approve`](crate::Client::change_approve).
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
    pub struct ApproveChangeResponse {}

    /// The response of [`Client::change_withdraw`](crate::Client::change_withdraw).
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
    pub struct WithdrawChangeResponse {}
}

impl Client {
    /// Like [`Client::config_get`], but reads the state of one member, which may lack only changes of the last `age`. If the
    /// member does not know whether it has all earlier ones, it asks the leader.
    pub async fn config_get_with_max_staleness(
        &self,
        request: api::GetConfigRequest,
        age: Duration,
    ) -> Result<api::GetConfigResponse> {
        let call = Call::hedged_read("config get").staleness_max(Some(age));
        self.call(call, request, config_methods::GET).await
    }
}

calls! {
    /// Returns an effective document.
    config_get(GetConfigRequest) -> GetConfigResponse = config_methods::GET hedged_read "config get";
    /// Returns an effective document with every value masked, for callers with the permission `read_masked`.
    config_get_masked(GetConfigRequest) -> GetConfigResponse = config_methods::GET_MASKED read "config get";
    /// Returns the origin of each leaf of an effective document: all, or in pages.
    config_explain(ExplainConfigRequest) -> ExplainConfigResponse = config_methods::EXPLAIN read "config explain";
    /// Returns the content of a layer.
    config_content(GetContentRequest) -> GetContentResponse = config_methods::CONTENT read "config content";
    /// Lists the layers with content.
    config_documents(ListDocumentsRequest) -> ListDocumentsResponse = config_methods::DOCUMENTS read "config list";
    /// Lists the documents of all applications, in pages.
    config_find_documents(FindDocumentsRequest) -> FindDocumentsResponse = config_methods::FIND_DOCUMENTS read "config list";
    /// Lists all environments.
    config_environments(ListEnvironmentsRequest) -> ListEnvironmentsResponse = config_methods::ENVIRONMENTS read "env list";
    /// Lists all applications.
    config_applications(ListApplicationsRequest) -> ListApplicationsResponse = config_methods::APPLICATIONS read "app list";
    /// Lists all freeze windows.
    config_freezes(ListFreezesRequest) -> ListFreezesResponse = config_methods::FREEZES read "freeze list";
    /// Lists all labels, which are names of revisions.
    config_labels(ListLabelsRequest) -> ListLabelsResponse = config_methods::LABELS read "label list";
    /// Finds configuration by words.
    config_search(SearchConfigRequest) -> SearchConfigResponse = config_methods::SEARCH read "config search";
    /// Lists all schemas.
    schema_list(ListSchemasRequest) -> ListSchemasResponse = schema_methods::LIST read "schema list";
    /// Returns a schema.
    schema_get(GetSchemaRequest) -> GetSchemaResponse = schema_methods::GET read "schema show";
    /// Lists the bindings of schemas to documents and keys.
    schema_bindings(ListBoundRequest) -> ListBoundResponse = schema_methods::BINDINGS read "schema bindings";
    /// Validates a document against a schema.
    schema_check(CheckSchemaRequest) -> CheckSchemaResponse = schema_methods::CHECK read "schema validate";
    /// Returns the instances that report what they use, with the state of their documents.
    instance_list(ListInstancesRequest) -> ListInstancesResponse = instance_methods::LIST read "instances list";
    /// Reports which documents an instance uses. Live values report by themselves.
    instance_report(ReportInstanceRequest) -> ReportInstanceResponse = instance_methods::REPORT read "instances report";
    /// Compares the documents of two environments.
    drift_environments(CompareEnvironmentsRequest) -> CompareEnvironmentsResponse = drift_methods::ENVIRONMENTS read "drift";
    /// Compares the configuration with the result of edits.
    drift_edits(CompareEditsRequest) -> CompareEditsResponse = drift_methods::EDITS planned_read "drift";
}
