//! Passwords and tokens. They must not be logged, so they are hashed, compared and generated here.

use meridian_member::authn::credentials::source;
use meridian_member::authn::{Requester, jwt, token};
use meridian_member::logins::Logins;
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_store::access::change::AccessChange;
use meridian_store::access::{Action, document, key};
use meridian_store::intent::Intent;
use meridian_store::rejection::Rejection;
use meridian_store::revision::Revision;
use meridian_store_proto::api::{access as wire, v1};
use tonic::Request;

use super::{Access, changes};

impl Access {
    pub(super) async fn make_user(
        &self,
        request: Request<v1::CreateUserRequest>,
    ) -> Result<Revision, RequestError> {
        let ctx = self.pipeline.context(&request)?;
        let v1::CreateUserRequest { name, password } = request.into_inner();
        let name: Box<str> = name.into();
        let add = |password| AccessChange::UserAdd { name: name.clone(), password };
        self.change_password(&ctx, password, add).await
    }

    pub(super) async fn set_password_of(
        &self,
        request: Request<v1::SetPasswordRequest>,
    ) -> Result<Revision, RequestError> {
        let ctx = self.pipeline.context(&request)?;
        let v1::SetPasswordRequest { name, password } = request.into_inner();
        let name: Box<str> = name.into();
        let set = |password| AccessChange::UserPassword { name: name.clone(), password };
        self.change_password(&ctx, password, set).await
    }

    /// Applies a change with the hash of a new password. An empty password disables password login.
    async fn change_password(
        &self,
        ctx: &RequestContext,
        password: String,
        change: impl Fn(Option<Box<str>>) -> AccessChange,
    ) -> Result<Revision, RequestError> {
        if password.is_empty() {
            return self.change_as(ctx, change(None)).await;
        }
        let checked = change(None);
        let hash = Logins::new(&self.pipeline).hash_password_for(ctx, checked, password);
        let hash = hash.await?;
        self.change_as(ctx, change(Some(hash))).await
    }

    /// Changes the caller's own password. The old one is verified like a login, with the same protection against
    /// guessing.
    pub(super) async fn set_own_password(
        &self,
        request: Request<v1::ChangePasswordRequest>,
    ) -> Result<Revision, RequestError> {
        let ctx = self.pipeline.context(&request)?;
        let from = source(request.extensions());
        let v1::ChangePasswordRequest { old_password, new_password } = request.into_inner();
        self.pipeline.barrier(&ctx).await?;
        let tenant = self.pipeline.known_tenant(&ctx)?;
        let (name, generation) = {
            let view = tenant.view();
            let principal = self.pipeline.authn.principal(&view, &ctx.requester)?;
            let own = AccessChange::OwnPassword { password: "".into(), generation: 0 };
            let intent = Intent::Access(own);
            meridian_store::access::authorize(&view, &principal, Action::Write(&intent))?;
            let Some(identity) = principal.identity() else {
                return Err(Rejection::AuthNotEnabled.into());
            };
            let user = document::user(&view, &identity.name)?;
            let user = user.ok_or(Rejection::UserNotFound)?;
            (identity.name.clone(), user.generation)
        };
        // A JWT would also be accepted as login, but here only the password proves that the caller is this user.
        if jwt::looks_like_jwt(old_password.as_bytes()) {
            return Err(Rejection::AuthFailed.into());
        }
        let anonymous = RequestContext { requester: Requester::Anonymous, ..ctx.clone() };
        Logins::new(&self.pipeline).log_in(&anonymous, name.into(), old_password, from).await?;
        let password = Logins::new(&self.pipeline).hash_new_password(&tenant, new_password).await?;
        let change = AccessChange::OwnPassword { password, generation };
        self.change_as(&ctx, change).await
    }

    /// Generates a token. Its text is only in the response and is not stored.
    pub(super) async fn make_token(
        &self,
        request: Request<v1::IssueTokenRequest>,
    ) -> Result<v1::IssueTokenResponse, RequestError> {
        let ctx = self.pipeline.context(&request)?;
        let mut token_record = changes::new_token(request.get_ref().clone())?;
        let tenant = self.pipeline.tenant(&ctx).await?;
        // Checked first, because the first token also creates the key that verifies tokens.
        let intent = Intent::Access(AccessChange::TokenIssue(token_record.clone()));
        let action = Action::Write(&intent);
        self.pipeline.permit(&ctx, &tenant, action).await?;
        let hints = self.hints(&request, AccessChange::TokenIssue(token_record.clone())).await;
        let key = self.pipeline.cluster_key(key::TOKEN).await?;
        let make = if token_record.public.is_some() { token::make_public } else { token::make };
        let generated = make(&key, tenant.id());
        token_record.id = generated.id.clone();
        token_record.digest = generated.digest;
        let change = AccessChange::TokenIssue(token_record);
        let revision = self.change_as(&ctx, change).await?;
        // If the request was repeated with the same request id, the token of the first request is stored.
        let token_record = document::token(&tenant.view(), &generated.id)?;
        let Some(token_record) =
            token_record.filter(|token_record| token_record.digest == generated.digest)
        else {
            return Err(Rejection::AlreadyApplied { revision }.into());
        };
        Ok(v1::IssueTokenResponse {
            secret: generated.text,
            token: Some(wire::token(token_record.into())),
            revision,
            hints,
        })
    }
}
