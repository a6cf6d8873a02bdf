//! The requests about issuers of JWTs, which need the member's settings and its cache of keys.

use meridian_member::authn::jwt::Jwt;
use meridian_member::status::RequestError;
use meridian_store::access::change::AccessChange;
use meridian_store::access::rejection::AccessRejection;
use meridian_store::access::trust::TrustedIssuer;
use meridian_store::access::{Action, document, plan_change, query};
use meridian_store::intent::Intent;
use meridian_store::level;
use meridian_store::rejection::Rejection;
use meridian_store::revision::Revision;
use meridian_store::view::ClusterView as _;
use meridian_store_proto::api::{access as wire, v1};
use tonic::Request;

use super::Access;

impl Access {
    pub(super) async fn trust<T>(
        &self,
        request: &Request<T>,
    ) -> Result<v1::GetTrustResponse, RequestError> {
        let (trust, rules) = self.pipeline.read_for(request, query::TrustWithRules).await?;
        Ok(v1::GetTrustResponse {
            trust: Some(wire::trust_with_rules(&trust, &rules)),
            supports_rules: self.pipeline.store.cluster().level() >= level::ISSUER_RULES,
        })
    }

    pub(super) async fn replace_trust(
        &self,
        request: &Request<v1::SetTrustRequest>,
    ) -> Result<Revision, RequestError> {
        let (trust, given) = wire::trust_with_rules_of(request.get_ref().trust.clone())?;
        let mut ctx = self.pipeline.context(request)?;
        let tenant = self.pipeline.tenant(&ctx).await?;
        let change = AccessChange::TrustWithRulesSet(trust.clone(), given.clone());
        // Others must not make the member send requests, or learn which issuers are stored.
        let intent = Intent::Access(change.clone());
        self.pipeline.permit(&ctx, &tenant, Action::Write(&intent)).await?;
        let stored = document::trusted_issuers(&tenant.view())?;
        let rules = document::issuer_rules(&tenant.view())?.updated(&trust, &given);
        let new: Vec<TrustedIssuer> =
            trust.issuers.into_iter().map(|issuer| rules.attach(issuer)).collect();
        let issuers = &self.pipeline.authn.issuers;
        issuers.client().check_new_issuers(&stored, &new)?;
        if request.get_ref().check_keys {
            // Invalid settings have more exact errors than a failed fetch.
            plan_change(&tenant.view(), None, &change)?;
            for issuer in &new {
                let tried = issuers.try_new(tenant.id(), issuer, &stored).await;
                let issuer = issuer.name.to_string();
                tried
                    .map_err(|why| Rejection::from(AccessRejection::IssuerKeys { issuer, why }))?;
                ctx.check_callers_deadline()?;
            }
            ctx.restart(self.pipeline.settings.request_timeout());
        }
        self.change_as(&ctx, change).await
    }

    pub(super) async fn explain_jwt(
        &self,
        request: &Request<v1::ExplainTokenRequest>,
    ) -> Result<v1::ExplainTokenResponse, RequestError> {
        // The answer contains parts of the trust and of the bindings.
        self.pipeline.read_for(request, query::Trust).await?;
        self.pipeline.read_for(request, query::Policy).await?;
        let tenant = self.pipeline.known_tenant(&self.pipeline.context(request)?)?;
        let (authn, text) = (&self.pipeline.authn, request.get_ref().token.trim().as_bytes());
        if let Some(jwt) = Jwt::read(text) {
            let issuers = document::trusted_issuers(&tenant.view())?;
            for issuer in issuers.iter().filter(|one| jwt.issuer() == Some(&*one.issuer)) {
                authn.issuers.fetch_if_needed(tenant.id(), issuer, &jwt).await;
            }
        }
        let view = tenant.view();
        let (identity, until_ms) = match authn.explain_jwt(&view, text)? {
            Ok(accepted) => accepted,
            Err(why) => return Ok(v1::ExplainTokenResponse { why, ..Default::default() }),
        };
        let mut roles = vec![];
        for subject in identity.subjects() {
            roles.extend(document::assignments(&view, &subject)?.iter().map(|held| v1::HeldRole {
                subject: Some(wire::subject(&subject)),
                assignment: Some(wire::assignment(held)),
            }));
        }
        Ok(v1::ExplainTokenResponse {
            accepted: true,
            why: String::new(),
            actor: identity.actor(),
            display_name: identity.display_name.to_string(),
            groups: identity.known_groups().map(Into::into).collect(),
            groups_omitted: identity.issuer_with_omitted_groups().is_some(),
            roles,
            until_unix_ms: until_ms,
        })
    }
}
