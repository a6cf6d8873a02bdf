//! The one place that decides whether a rotation may end a login.
//!
//! ```text
//!   current values of all secrets --> those whose login the change would end --> those that work
//! ```
//!
//! Inherited values and values after a rollback are current values, too, so versions play no part.
//! A value that the target refuses protects nothing: otherwise everybody who may write any secret
//! could prevent a revocation.

use meridian_domain::name::TenantName;
use meridian_domain::rotation::Cause;
use meridian_domain::secret::SecretName;
use meridian_keyring::tenant::SecretBytes;
use meridian_member::pipeline::Pipeline;
use meridian_rotator::{Call, Change, Failure, OtherValue, Rotator, Value};

use super::current::{self, locked};

/// The maximum number of different values that are tried. A further one counts as working.
const ATTEMPTS_MAX: usize = 64;

/// The logins at the target of a secret.
pub(super) struct Logins<'a> {
    pub pipeline: &'a Pipeline,
    pub tenant: &'a TenantName,
    pub secret: &'a SecretName,
    pub rotator: &'a Rotator,
    pub call: &'a Call,
}

impl Logins<'_> {
    /// Fails if a change would end the login of a current value. `own` are values of the secret,
    /// by which its copies are recognised.
    pub async fn check(&self, change: Change<'_>, own: &[SecretBytes]) -> Result<(), Failure> {
        if !self.rotator.can_end_logins(change) {
            return Ok(());
        }

        let candidates = self.candidates(change, own).await?;
        for (number, (holder, login)) in candidates.iter().enumerate() {
            if number == ATTEMPTS_MAX || self.works(login).await? {
                return Err(self.in_use(holder, login));
            }
        }
        Ok(())
    }

    /// The different logins that the change would end, each with a secret that has it.
    async fn candidates(
        &self,
        change: Change<'_>,
        own: &[SecretBytes],
    ) -> Result<Vec<(SecretName, Value)>, Failure> {
        // Later runs replace the value of the secret itself, and a single role has no other way.
        let spares_own = !matches!(change, Change::Any) && self.rotator.keeps_previous();
        let own: Vec<&[u8]> = own.iter().map(SecretBytes::expose).collect();
        let general = self.secret.at(None);

        let mut found: Vec<(SecretName, Value)> = vec![];
        let visited = current::visit_all(self.pipeline, self.tenant, None, |name, value| {
            let other = OtherValue { value, has_same_name: name.at(None) == general };
            if (spares_own || name != self.secret)
                && found.len() <= ATTEMPTS_MAX
                && let Some(login) = self.rotator.ended_login(change, &own, other)
                && found.iter().all(|(_, known)| *known != login)
            {
                found.push((name.clone(), login));
            }
        });
        visited.await.map_err(|error| locked(&error))?;
        Ok(found)
    }

    async fn works(&self, login: &[u8]) -> Result<bool, Failure> {
        match self.rotator.test(self.call, login).await {
            // For example, only the hosts of programs may use the database of that value.
            Err(failure) if matches!(failure.cause, Cause::NotPermitted | Cause::Refused) => {
                Ok(true)
            }
            tested => tested,
        }
    }

    fn in_use(&self, holder: &SecretName, login: &[u8]) -> Failure {
        let secret = self.secret;
        if holder == secret {
            let reason = "the secret was edited during the rotation, and now has the role that was \
                          free; the leader starts again from the edited value";
            return Failure::explained(Cause::Refused, reason);
        }
        let role = self.rotator.role(login);
        let what = role.map_or("the previous credential".into(), |role| format!("the role {role}"));
        let reason = format!(
            "the current value of {holder} logs in with {what}, and would stop working. Give it \
             another login, or rotate that secret instead, or let its readers use {secret} and \
             delete it"
        );
        Failure::explained(Cause::InUse, reason)
    }
}
