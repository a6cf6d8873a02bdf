//! The access service: roles, users, bindings, tokens, policy and trust.
//!
//! Changes are intents and reads are queries, which the pipeline checks, plans and logs like all others. Secrets must
//! not be logged, so they are handled here, after a check of the caller's permission: passwords are hashed, and tokens
//! are generated and returned once. etcd's service Auth ([`meridian_data_plane::service::etcd::auth`]) changes the same rules.

mod changes;
mod credentials;
mod issuers;
mod people;
mod requests;

use std::sync::Arc;

use meridian_data_plane::service::Answer;
use meridian_member::logins::Logins;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_store::access::change::AccessChange;
use meridian_store::access::query::{self, PageStart};
use meridian_store::details::Details;
use meridian_store_proto::api::access as wire;
use meridian_store_proto::api::v1::access_service_server::AccessService;
use meridian_store_proto::api::v1::{
    self, AddGrantRequest, AddGrantResponse, BindRequest, BindResponse, Binding, CanManyRequest,
    CanManyResponse, CanRequest, CanResponse, ChangePasswordRequest, ChangePasswordResponse,
    ConfirmTokenRequest, ConfirmTokenResponse, CreateUserRequest, CreateUserResponse,
    DeleteRoleRequest, DeleteRoleResponse, DeleteUserRequest, DeleteUserResponse,
    DisableUserRequest, DisableUserResponse, ExplainTokenRequest, ExplainTokenResponse,
    GetPolicyRequest, GetPolicyResponse, GetRoleRequest, GetRoleResponse, GetTrustRequest,
    GetTrustResponse, HeldRole, IssueTokenRequest, IssueTokenResponse, ListBindingsRequest,
    ListBindingsResponse, ListHoldersRequest, ListHoldersResponse, ListRolesRequest,
    ListRolesResponse, ListTokensRequest, ListTokensResponse, ListUsersRequest, ListUsersResponse,
    PreviewChangeRequest, PreviewChangeResponse, PutRoleRequest, PutRoleResponse,
    RemoveGrantRequest, RemoveGrantResponse, RevokeTokenRequest, RevokeTokenResponse,
    SetPasswordRequest, SetPasswordResponse, SetPolicyRequest, SetPolicyResponse,
    SetSecondPersonRequest, SetSecondPersonResponse, SetTrustRequest, SetTrustResponse,
    UnbindRequest, UnbindResponse, WhoAmIRequest, WhoAmIResponse,
};
use tonic::{Request, Response};

pub struct Access {
    pipeline: Arc<Pipeline>,
    details: Details,
}

impl Access {
    pub fn new(pipeline: Arc<Pipeline>, details: Details) -> Self {
        Self { pipeline, details }
    }
}

fn page_start(page: Option<v1::PageRequest>) -> PageStart {
    let page = page.unwrap_or_default();
    PageStart { after: page.after, limit: page.limit as usize, text: page.text.trim().into() }
}

/// Makes a change and responds with its revision.
macro_rules! changed {
    ($self:ident, $request:ident, $change:expr, $response:ident) => {{
        let revision = $self.change(&$request, $change).await?;
        Ok(Response::new($response { revision }))
    }};
}

/// Responds with a page of a list.
macro_rules! listed {
    ($self:ident, $request:ident, $read:path, $response:ident { $field:ident }, $show:expr) => {{
        let start = page_start($request.get_ref().page.clone());
        let page = $self.pipeline.read_for(&$request, $read(start)).await?;
        Ok(Response::new($response {
            $field: page.rows.into_iter().map($show).collect(),
            next: page.next,
        }))
    }};
}

#[meridian_macros::async_service]
impl AccessService for Access {
    async fn list_roles(&self, request: Request<ListRolesRequest>) -> Answer<ListRolesResponse> {
        listed!(self, request, query::RolePage, ListRolesResponse { roles }, |role| wire::role(
            &role
        ))
    }

    async fn get_role(&self, request: Request<GetRoleRequest>) -> Answer<GetRoleResponse> {
        let name = request.get_ref().name.as_str().into();
        let role = self.pipeline.read_for(&request, query::Role(name)).await?;
        Ok(Response::new(GetRoleResponse { role: Some(wire::role(&role)) }))
    }

    async fn put_role(&self, request: Request<PutRoleRequest>) -> Answer<PutRoleResponse> {
        self.put_role_whole(request).await
    }

    async fn delete_role(&self, request: Request<DeleteRoleRequest>) -> Answer<DeleteRoleResponse> {
        let change = changes::delete_role(request.get_ref().clone());
        changed!(self, request, change, DeleteRoleResponse)
    }

    async fn add_grant(&self, request: Request<AddGrantRequest>) -> Answer<AddGrantResponse> {
        let change = changes::add_grant(request.get_ref().clone())?;
        let (revision, hints) = self.change_with_hints(&request, change).await?;
        Ok(Response::new(AddGrantResponse { revision, hints }))
    }

    async fn remove_grant(
        &self,
        request: Request<RemoveGrantRequest>,
    ) -> Answer<RemoveGrantResponse> {
        let change = changes::remove_grant(request.get_ref().clone());
        changed!(self, request, change, RemoveGrantResponse)
    }

    async fn list_bindings(
        &self,
        request: Request<ListBindingsRequest>,
    ) -> Answer<ListBindingsResponse> {
        listed!(self, request, query::BindingPage, ListBindingsResponse { bindings }, |(
            requester,
            roles,
        )| {
            Binding { subject: Some(wire::subject(&requester)), roles: wire::assignments(&roles) }
        })
    }

    async fn bind(&self, request: Request<BindRequest>) -> Answer<BindResponse> {
        let change = changes::bind(request.get_ref().clone())?;
        let (revision, hints) = self.change_with_hints(&request, change).await?;
        Ok(Response::new(BindResponse { revision, hints }))
    }

    async fn unbind(&self, request: Request<UnbindRequest>) -> Answer<UnbindResponse> {
        let change = changes::unbind(request.get_ref().clone())?;
        changed!(self, request, change, UnbindResponse)
    }

    async fn list_users(&self, request: Request<ListUsersRequest>) -> Answer<ListUsersResponse> {
        listed!(self, request, query::UserPage, ListUsersResponse { users }, wire::user)
    }

    async fn create_user(&self, request: Request<CreateUserRequest>) -> Answer<CreateUserResponse> {
        let revision = self.make_user(request).await?;
        Ok(Response::new(CreateUserResponse { revision }))
    }

    async fn delete_user(&self, request: Request<DeleteUserRequest>) -> Answer<DeleteUserResponse> {
        let change = changes::delete_user(request.get_ref().clone());
        let (revision, departure) = self.change_person(&request, change).await?;
        Ok(Response::new(DeleteUserResponse { revision, departure }))
    }

    async fn disable_user(
        &self,
        request: Request<DisableUserRequest>,
    ) -> Answer<DisableUserResponse> {
        let change = changes::disable_user(request.get_ref().clone());
        let (revision, departure) = self.change_person(&request, change).await?;
        Ok(Response::new(DisableUserResponse { revision, departure }))
    }

    async fn list_people(
        &self,
        request: Request<v1::ListPeopleRequest>,
    ) -> Answer<v1::ListPeopleResponse> {
        self.people(request).await
    }

    async fn link_identity(
        &self,
        request: Request<v1::LinkIdentityRequest>,
    ) -> Answer<v1::LinkIdentityResponse> {
        self.add_newcomers(&request).await?;
        let v1::LinkIdentityRequest { person, identity } = request.get_ref().clone();
        let change =
            AccessChange::IdentityLink { person: person.into(), identity: identity.into() };
        let revision = self.change(&request, change).await?;
        Ok(Response::new(v1::LinkIdentityResponse { revision }))
    }

    async fn unlink_identity(
        &self,
        request: Request<v1::UnlinkIdentityRequest>,
    ) -> Answer<v1::UnlinkIdentityResponse> {
        self.unlink(request).await
    }

    async fn set_password(
        &self,
        request: Request<SetPasswordRequest>,
    ) -> Answer<SetPasswordResponse> {
        let revision = self.set_password_of(request).await?;
        Ok(Response::new(SetPasswordResponse { revision }))
    }

    async fn change_password(
        &self,
        request: Request<ChangePasswordRequest>,
    ) -> Answer<ChangePasswordResponse> {
        let revision = self.set_own_password(request).await?;
        Ok(Response::new(ChangePasswordResponse { revision }))
    }

    async fn issue_token(&self, request: Request<IssueTokenRequest>) -> Answer<IssueTokenResponse> {
        Ok(Response::new(self.make_token(request).await?))
    }

    async fn confirm_token(
        &self,
        request: Request<ConfirmTokenRequest>,
    ) -> Answer<ConfirmTokenResponse> {
        let change = AccessChange::TokenConfirm { id: request.get_ref().id.as_str().into() };
        changed!(self, request, change, ConfirmTokenResponse)
    }

    async fn list_tokens(&self, request: Request<ListTokensRequest>) -> Answer<ListTokensResponse> {
        listed!(self, request, query::TokenPage, ListTokensResponse { tokens }, wire::token)
    }

    async fn revoke_token(
        &self,
        request: Request<RevokeTokenRequest>,
    ) -> Answer<RevokeTokenResponse> {
        let change = changes::revoke_token(request.get_ref().clone());
        changed!(self, request, change, RevokeTokenResponse)
    }

    async fn get_policy(&self, request: Request<GetPolicyRequest>) -> Answer<GetPolicyResponse> {
        let policy = self.pipeline.read_for(&request, query::Policy).await?;
        let tenant = self.pipeline.known_tenant(&self.pipeline.context(&request)?)?;
        let chars_min = Logins::new(&self.pipeline).password_chars_min(&tenant)?;
        Ok(Response::new(GetPolicyResponse {
            policy: Some(wire::policy(&policy)),
            enforced_password_chars_min: chars_min,
            second_person: self.pipeline.read_for(&request, query::SecondPerson).await?,
            child_environments: self.pipeline.read_for(&request, query::ChildEnvironments).await?,
        }))
    }

    async fn set_policy(&self, request: Request<SetPolicyRequest>) -> Answer<SetPolicyResponse> {
        let policy = request.get_ref().policy.clone();
        let policy = wire::policy_of(policy)?;
        let change = AccessChange::PolicySet(policy);
        changed!(self, request, change, SetPolicyResponse)
    }

    async fn set_second_person(
        &self,
        request: Request<SetSecondPersonRequest>,
    ) -> Answer<SetSecondPersonResponse> {
        let change = AccessChange::SecondPersonSet { is_required: request.get_ref().required };
        changed!(self, request, change, SetSecondPersonResponse)
    }

    async fn set_child_environments(
        &self,
        request: Request<v1::SetChildEnvironmentsRequest>,
    ) -> Answer<v1::SetChildEnvironmentsResponse> {
        let change =
            AccessChange::ChildEnvironmentsSet { are_included: request.get_ref().included };
        let revision = self.change(&request, change).await?;
        Ok(Response::new(v1::SetChildEnvironmentsResponse { revision }))
    }

    async fn get_trust(&self, request: Request<GetTrustRequest>) -> Answer<GetTrustResponse> {
        Ok(Response::new(self.trust(&request).await?))
    }

    async fn set_trust(&self, request: Request<SetTrustRequest>) -> Answer<SetTrustResponse> {
        let revision = self.replace_trust(&request).await?;
        Ok(Response::new(SetTrustResponse { revision }))
    }

    async fn explain_token(
        &self,
        request: Request<ExplainTokenRequest>,
    ) -> Answer<ExplainTokenResponse> {
        Ok(Response::new(self.explain_jwt(&request).await?))
    }

    async fn preview_change(
        &self,
        request: Request<PreviewChangeRequest>,
    ) -> Answer<PreviewChangeResponse> {
        self.add_newcomers(&request).await?;
        let change = changes::previewed(request.get_ref().change.clone())?;
        let preview = self.pipeline.read_for(&request, self.details.preview_of(change)).await?;
        Ok(Response::new(wire::preview(&preview)))
    }

    async fn can(&self, request: Request<CanRequest>) -> Answer<CanResponse> {
        let question = request.get_ref().clone();
        let query = self.can_queries(&request, vec![question]).await?;
        let explained = self.pipeline.read_for(&request, query::ExplainAll(query)).await?;
        let answer = explained.first().map(wire::explained);
        Ok(Response::new(answer.unwrap_or_default()))
    }

    async fn can_many(&self, request: Request<CanManyRequest>) -> Answer<CanManyResponse> {
        let questions = request.get_ref().questions.clone();
        let queries = self.can_queries(&request, questions).await?;
        let explained = self.pipeline.read_for(&request, query::ExplainAll(queries)).await?;
        let answers = explained.iter().map(wire::explained).collect();
        Ok(Response::new(CanManyResponse { answers }))
    }

    async fn list_holders(
        &self,
        request: Request<ListHoldersRequest>,
    ) -> Answer<ListHoldersResponse> {
        let query = self.details.holders_of(requests::holders_query(&request)?);
        let list = self.pipeline.read_for(&request, query).await?;
        Ok(Response::new(wire::holder_list(list)))
    }

    async fn who_am_i(&self, request: Request<WhoAmIRequest>) -> Answer<WhoAmIResponse> {
        let ctx = self.pipeline.context(&request)?;
        let tenant = ctx.tenant.to_string();
        let me = self.pipeline.read(&ctx, &query::WhoAmI, Consistency::Available).await?.content;
        let Some(identity) = me.identity else {
            let anonymous =
                WhoAmIResponse { tenant, actor: "anonymous".into(), ..WhoAmIResponse::default() };
            return Ok(Response::new(anonymous));
        };
        let role = |(requester, held)| HeldRole {
            subject: Some(wire::subject(&requester)),
            assignment: Some(wire::assignment(&held)),
        };
        Ok(Response::new(WhoAmIResponse {
            tenant,
            authenticated: true,
            actor: identity.actor(),
            display_name: identity.display_name.to_string(),
            proof: identity.auth_method.name().into(),
            groups: identity.known_groups().map(Into::into).collect(),
            groups_omitted: identity.issuer_with_omitted_groups().is_some(),
            roles: me.roles.into_iter().map(role).collect(),
            until_unix_ms: me.until_ms.unwrap_or(0),
        }))
    }
}
