//! The service Auth: etcd's management of users, roles and permissions.
//!
//! Changes are intents and reads are queries, which the pipeline checks, plans and logs like all others. Passwords are
//! hashed here, and only if the caller has the permission for the change.

use std::sync::Arc;

use meridian_member::authn::credentials::{TOKEN_KEY, source};
use meridian_member::authn::{Requester, token};
use meridian_member::context::TENANT_KEY;
use meridian_member::logins::{LoggedIn, Logins};
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_store::access::change::AccessChange;
use meridian_store::access::grant::{Permission, PermissionKind};
use meridian_store::access::principal::Subject;
use meridian_store::access::query;
use meridian_store::access::role::{Assignment, Role};
use meridian_store::intent::Intent;
use meridian_store::key::{KeyRange, RangeEnd};
use meridian_store::query::Read;
use meridian_store::rejection::Rejection;
use meridian_store::revision::Revision;
use meridian_store_proto::authpb::permission::Type;
use meridian_store_proto::etcdserverpb::auth_server;
use meridian_store_proto::{authpb, etcdserverpb as pb};
use tonic::{Request, Response};

use crate::service::Answer;

/// The initial auth revision of etcd.
const GENESIS: u64 = 1;

pub struct Auth {
    pipeline: Arc<Pipeline>,
}

impl Auth {
    pub fn new(pipeline: Arc<Pipeline>) -> Self {
        Self { pipeline }
    }

    /// Changes the access rules. Returns the header of the response.
    async fn change<T>(
        &self,
        request: &Request<T>,
        change: AccessChange,
    ) -> Result<Option<pb::ResponseHeader>, RequestError> {
        let ctx = self.pipeline.context(request)?;
        self.change_as(&ctx, change).await
    }

    async fn change_as(
        &self,
        ctx: &RequestContext,
        change: AccessChange,
    ) -> Result<Option<pb::ResponseHeader>, RequestError> {
        let receipt = self.pipeline.write(ctx, Intent::Access(change)).await?;
        Ok(Some(self.pipeline.header(receipt.revision)))
    }

    /// Logs in with the password of a user, or with the token of a program and any name.
    async fn log_in(
        &self,
        mut request: Request<pb::AuthenticateRequest>,
    ) -> Result<LoggedIn, RequestError> {
        let (logins, from) = (Logins::new(&self.pipeline), source(request.extensions()));
        let pb::AuthenticateRequest { name, password } = std::mem::take(request.get_mut());

        // A token from a file often ends with a line break.
        let text = password.trim_ascii();
        if token::read(text.as_bytes()).is_some()
            && let Ok(header) = text.parse()
        {
            // As the credential of this request, the token also names the tenant.
            request.metadata_mut().insert(TOKEN_KEY, header);
            let ctx = self.pipeline.context(&request)?;
            return logins.log_in_program(&ctx, text.to_owned(), from).await;
        }

        let mut ctx = self.pipeline.context(&request)?;
        // Ignored, because clients also send their expired token when they log in again.
        ctx.requester = Requester::Anonymous;
        let is_tenant_fixed = request.metadata().contains_key(TENANT_KEY);
        logins.log_in_qualified(&ctx, is_tenant_fixed, name, password, from).await
    }

    /// Reads the current access rules. Also returns the header of the response.
    async fn read<T, R: Read>(
        &self,
        request: &Request<T>,
        read: R,
    ) -> Result<(R::Answer, Option<pb::ResponseHeader>), RequestError> {
        let ctx = self.pipeline.context(request)?;
        let answer = self.pipeline.read(&ctx, &read, Consistency::Linearizable).await?;
        let header = self.pipeline.header(answer.revision);
        Ok((answer.content, Some(header)))
    }
}

/// Converts a permission; `None` if it is missing or invalid.
fn permission(wire: Option<authpb::Permission>) -> Option<Permission> {
    let wire = wire?;
    let kind = match Type::try_from(wire.perm_type).ok()? {
        Type::Read => PermissionKind::Read,
        Type::Write => PermissionKind::Write,
        Type::Readwrite => PermissionKind::ReadWrite,
    };
    let range = KeyRange::from_wire(wire.key, wire.range_end);
    Some(Permission { kind, range })
}

fn shown(permission: Permission) -> authpb::Permission {
    let Permission { kind, range } = permission;
    let perm_type = match kind {
        PermissionKind::Read => Type::Read,
        PermissionKind::Write => Type::Write,
        PermissionKind::ReadWrite => Type::Readwrite,
    };
    authpb::Permission {
        perm_type: perm_type.into(),
        key: range.start,
        range_end: match range.end {
            RangeEnd::Single => bytes::Bytes::new(),
            RangeEnd::Before(end) => end,
            RangeEnd::Open => bytes::Bytes::from_static(&[0]),
        },
    }
}

fn permissions(role: &Role) -> Vec<authpb::Permission> {
    role.permissions().into_iter().map(shown).collect()
}

fn user(name: String) -> Subject {
    Subject::User(name.into())
}

#[meridian_macros::async_service]
impl auth_server::Auth for Auth {
    async fn auth_enable(
        &self,
        request: Request<pb::AuthEnableRequest>,
    ) -> Answer<pb::AuthEnableResponse> {
        let header = self.change(&request, AccessChange::Enable).await?;
        Ok(Response::new(pb::AuthEnableResponse { header }))
    }

    async fn auth_disable(
        &self,
        request: Request<pb::AuthDisableRequest>,
    ) -> Answer<pb::AuthDisableResponse> {
        let header = self.change(&request, AccessChange::Disable).await?;
        Ok(Response::new(pb::AuthDisableResponse { header }))
    }

    async fn auth_status(
        &self,
        request: Request<pb::AuthStatusRequest>,
    ) -> Answer<pb::AuthStatusResponse> {
        let (status, header) = self.read(&request, query::Status).await?;
        Ok(Response::new(pb::AuthStatusResponse {
            header,
            enabled: status.state.enabled,
            auth_revision: GENESIS + status.rules_revision,
        }))
    }

    async fn authenticate(
        &self,
        request: Request<pb::AuthenticateRequest>,
    ) -> Answer<pb::AuthenticateResponse> {
        let logged_in = self.log_in(request).await?;
        let revision: Revision = logged_in.tenant.root().revision();
        Ok(Response::new(pb::AuthenticateResponse {
            header: Some(self.pipeline.header(revision)),
            token: logged_in.session,
        }))
    }

    async fn user_add(
        &self,
        request: Request<pb::AuthUserAddRequest>,
    ) -> Answer<pb::AuthUserAddResponse> {
        let ctx = self.pipeline.context(&request)?;
        let request = request.into_inner();
        if request.name.is_empty() {
            return Err(Rejection::UserNameEmpty.into());
        }
        let name: Box<str> = request.name.into();
        let add = |password| AccessChange::UserAdd { name: name.clone(), password };
        let without = request.options.is_some_and(|options| options.no_password);
        let password = if without {
            None
        } else {
            Some(
                Logins::new(&self.pipeline)
                    .hash_password_for(&ctx, add(None), request.password)
                    .await?,
            )
        };
        let header = self.change_as(&ctx, add(password)).await?;
        Ok(Response::new(pb::AuthUserAddResponse { header }))
    }

    async fn user_get(
        &self,
        request: Request<pb::AuthUserGetRequest>,
    ) -> Answer<pb::AuthUserGetResponse> {
        let name = request.get_ref().name.as_str().into();
        let (held, header) = self.read(&request, query::User(name)).await?;
        let mut roles: Vec<String> = held.into_iter().map(|held| held.role.into()).collect();
        roles.sort();
        roles.dedup();
        Ok(Response::new(pb::AuthUserGetResponse { header, roles }))
    }

    async fn user_list(
        &self,
        request: Request<pb::AuthUserListRequest>,
    ) -> Answer<pb::AuthUserListResponse> {
        let (users, header) = self.read(&request, query::Users).await?;
        let users = users.into_iter().map(String::from).collect();
        Ok(Response::new(pb::AuthUserListResponse { header, users }))
    }

    async fn user_delete(
        &self,
        request: Request<pb::AuthUserDeleteRequest>,
    ) -> Answer<pb::AuthUserDeleteResponse> {
        let name = request.get_ref().name.as_str().into();
        let header = self.change(&request, AccessChange::UserDelete { name }).await?;
        Ok(Response::new(pb::AuthUserDeleteResponse { header }))
    }

    async fn user_change_password(
        &self,
        request: Request<pb::AuthUserChangePasswordRequest>,
    ) -> Answer<pb::AuthUserChangePasswordResponse> {
        let ctx = self.pipeline.context(&request)?;
        let request = request.into_inner();
        let name: Box<str> = request.name.into();
        let set = |password| AccessChange::UserPassword { name: name.clone(), password };
        let password = Logins::new(&self.pipeline)
            .hash_password_for(&ctx, set(None), request.password)
            .await?;
        let header = self.change_as(&ctx, set(Some(password))).await?;
        Ok(Response::new(pb::AuthUserChangePasswordResponse { header }))
    }

    async fn user_grant_role(
        &self,
        request: Request<pb::AuthUserGrantRoleRequest>,
    ) -> Answer<pb::AuthUserGrantRoleResponse> {
        let pb::AuthUserGrantRoleRequest { user: name, role } = request.get_ref().clone();
        let change =
            AccessChange::Assign { subject: user(name), assignment: Assignment::of(&role) };
        let header = self.change(&request, change).await?;
        Ok(Response::new(pb::AuthUserGrantRoleResponse { header }))
    }

    async fn user_revoke_role(
        &self,
        request: Request<pb::AuthUserRevokeRoleRequest>,
    ) -> Answer<pb::AuthUserRevokeRoleResponse> {
        let pb::AuthUserRevokeRoleRequest { name, role } = request.get_ref().clone();
        let change = AccessChange::Unassign { subject: user(name), role: role.into(), scope: None };
        let header = self.change(&request, change).await?;
        Ok(Response::new(pb::AuthUserRevokeRoleResponse { header }))
    }

    async fn role_add(
        &self,
        request: Request<pb::AuthRoleAddRequest>,
    ) -> Answer<pb::AuthRoleAddResponse> {
        let name = request.get_ref().name.as_str().into();
        let header = self.change(&request, AccessChange::RoleAdd { name }).await?;
        Ok(Response::new(pb::AuthRoleAddResponse { header }))
    }

    async fn role_get(
        &self,
        request: Request<pb::AuthRoleGetRequest>,
    ) -> Answer<pb::AuthRoleGetResponse> {
        let name = request.get_ref().role.as_str().into();
        let (role, header) = self.read(&request, query::Role(name)).await?;
        let perm = permissions(&role);
        Ok(Response::new(pb::AuthRoleGetResponse { header, perm }))
    }

    async fn role_list(
        &self,
        request: Request<pb::AuthRoleListRequest>,
    ) -> Answer<pb::AuthRoleListResponse> {
        let (roles, header) = self.read(&request, query::Roles).await?;
        let roles = roles.into_iter().map(String::from).collect();
        Ok(Response::new(pb::AuthRoleListResponse { header, roles }))
    }

    async fn role_delete(
        &self,
        request: Request<pb::AuthRoleDeleteRequest>,
    ) -> Answer<pb::AuthRoleDeleteResponse> {
        let name = request.get_ref().role.as_str().into();
        let header = self.change(&request, AccessChange::RoleDelete { name }).await?;
        Ok(Response::new(pb::AuthRoleDeleteResponse { header }))
    }

    async fn role_grant_permission(
        &self,
        request: Request<pb::AuthRoleGrantPermissionRequest>,
    ) -> Answer<pb::AuthRoleGrantPermissionResponse> {
        let pb::AuthRoleGrantPermissionRequest { name, perm } = request.get_ref().clone();
        let change =
            AccessChange::PermissionGrant { role: name.into(), permission: permission(perm) };
        let header = self.change(&request, change).await?;
        Ok(Response::new(pb::AuthRoleGrantPermissionResponse { header }))
    }

    async fn role_revoke_permission(
        &self,
        request: Request<pb::AuthRoleRevokePermissionRequest>,
    ) -> Answer<pb::AuthRoleRevokePermissionResponse> {
        let pb::AuthRoleRevokePermissionRequest { role, key, range_end } =
            request.get_ref().clone();
        let change = AccessChange::PermissionRevoke {
            role: role.into(),
            range: KeyRange::from_wire(key, range_end),
        };
        let header = self.change(&request, change).await?;
        Ok(Response::new(pb::AuthRoleRevokePermissionResponse { header }))
    }
}
