//! Why a tenant rejects a JWT, for its administrators. It runs the verification of requests, and puts its result into words.

use std::sync::Arc;

use meridian_store::access::grant::{AccessContext, AuthMethod};
use meridian_store::access::policy::Policy;
use meridian_store::access::trust::TrustedIssuer;
use meridian_store::access::{Identity, document};
use meridian_store::rejection::Rejection;
use meridian_store::view::View;

use super::jwt::{BYTES_MAX, GROUPS_MAX, Jwt, JwtError, NAME_BYTES_MAX};
use super::verify::caller_of_jwt;
use super::{Authn, unix_ms};

/// The identity of a JWT with the end of its validity in milliseconds since the Unix epoch, or why it is rejected.
pub type Verdict = Result<(Arc<Identity>, u64), String>;

impl Authn {
    /// Verifies a JWT with the cached keys, and explains a rejection.
    pub fn explain_jwt(&self, view: &dyn View, text: &[u8]) -> Result<Verdict, Rejection> {
        let Some(jwt) = Jwt::read(text) else {
            return Ok(Err(format!(
                "this is no JWT of at most {BYTES_MAX} bytes with the algorithm RS256, ES256 or EdDSA, or its header contains keys"
            )));
        };
        let policy = document::policy(view)?;
        if !policy.proofs.accepts(AuthMethod::Jwt) {
            return Ok(Err("the policy of the tenant does not accept JWTs".into()));
        }
        let issuers = document::trusted_issuers(view)?;
        let mut reasons = vec![];
        for issuer in issuers.iter().filter(|one| jwt.issuer() == Some(&*one.issuer)) {
            match self.verify_with(view, &jwt, issuer, &policy, unix_ms()) {
                Ok((claims, until_ms)) => {
                    let from = AccessContext::default();
                    let caller = caller_of_jwt(view, issuer, &claims, until_ms, from);
                    return Ok(Ok((caller.identity, until_ms)));
                }
                Err(error) => {
                    let reason = self.reason(error, &jwt, issuer, &policy);
                    reasons.push(format!("issuer {}: {reason}", issuer.name));
                }
            }
        }
        if reasons.is_empty() {
            let trusted: Vec<&str> = issuers.iter().map(|one| &*one.issuer).collect();
            reasons.push(format!("{}, and the tenant trusts {trusted:?}", claimed(&jwt, "iss")));
        }
        Ok(Err(reasons.join("; ")))
    }

    fn reason(
        &self,
        error: JwtError,
        jwt: &Jwt<'_>,
        issuer: &TrustedIssuer,
        policy: &Policy,
    ) -> String {
        let now_s = unix_ms() / 1000;
        match error {
            JwtError::Form | JwtError::Issuer => "the JWT is not of this issuer".into(),
            // Without an accepted algorithm, no keys are fetched.
            JwtError::Algorithm | JwtError::Signature
                if !issuer.algorithms.contains(&jwt.algorithm) =>
            {
                format!("the algorithm {} is not among its `algorithms`", jwt.algorithm.name())
            }
            JwtError::Algorithm | JwtError::Signature | JwtError::Audience
                if !jwt.is_for(&issuer.audiences) =>
            {
                format!("{}, and its `audiences` are {:?}", claimed(jwt, "aud"), issuer.audiences)
            }
            JwtError::Algorithm | JwtError::Signature | JwtError::Audience => {
                let problem = self.issuers.problem(issuer, jwt);
                problem.unwrap_or_else(|| "the signature is wrong".into())
            }
            JwtError::Times => {
                "the JWT needs `exp`, and an earlier `nbf` or `iat`, as numbers".into()
            }
            JwtError::Expired => {
                format!("the JWT has expired: {}, and the time is {now_s}", claimed(jwt, "exp"))
            }
            JwtError::Early => {
                format!("the JWT is not valid yet: the time of the member is {now_s}")
            }
            JwtError::Name => {
                let name = if issuer.name_claim.is_empty() { "sub" } else { &issuer.name_claim };
                format!("the claim {name} must be a text of 1 to {NAME_BYTES_MAX} bytes")
            }
            JwtError::UnverifiedEmail => {
                "the name is an e-mail address that is not verified".into()
            }
            JwtError::Groups => {
                let name = &issuer.groups_claim;
                format!("the claim {name} must be a list of at most {GROUPS_MAX} names")
            }
            JwtError::Lifetime => format!(
                "the JWT is valid for longer than the {} seconds that the policy allows",
                policy.token_ttl_seconds_max
            ),
            JwtError::Required => {
                let name = jwt.unmet_claim(&issuer.rules).unwrap_or_default();
                let wanted = issuer.rules.require.get(name).map(Vec::as_slice).unwrap_or_default();
                format!("{}, and `require` asks for {wanted:?}", claimed(jwt, name))
            }
        }
    }
}

/// What a JWT says in a claim.
fn claimed(jwt: &Jwt<'_>, name: &str) -> String {
    match jwt.values(name).as_slice() {
        [] => format!("the claim {name} is missing"),
        [one] => format!("the claim {name} is {one:?}"),
        all => format!("the claim {name} is {all:?}"),
    }
}
