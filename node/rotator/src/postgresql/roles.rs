//! The roles of a target: their state at the server, and the logins that a change of them ends.
//!
//! ```text
//!   fence in its comment   LOGIN
//!   yes                    yes      Meridian's
//!   yes                    no       locked by somebody: no rotation begins
//!   no                     no       unused: it gets LOGIN with its first password
//!   no                     yes      may be in use: needs its password, or a confirmation
//! ```

use meridian_domain::rotation::Cause;
use tokio_postgres::types::{ToSql, Type};

use super::credential::Credential;
use super::{PostgreSql, split_comment};
use crate::{Change, Failure, OtherValue};

const ROLES: &str = "\
    SELECT role.rolname::text, role.rolcanlogin, \
      me.rolsuper OR (me.rolcreaterole AND NOT role.rolsuper AND ( \
        current_setting('server_version_num')::int < 160000 \
        OR pg_has_role(role.oid, 'MEMBER WITH ADMIN OPTION'))), \
      coalesce(role.rolvaliduntil <= now(), false), \
      coalesce(shobj_description(role.oid, 'pg_authid'), '') \
    FROM pg_roles role, pg_roles me \
    WHERE me.rolname = current_user AND role.rolname::text = ANY($1) \
    ORDER BY 1";

/// A role, as the server has it.
pub(super) struct Role {
    pub name: String,
    pub can_log_in: bool,
    /// Whether Meridian has ever changed its password.
    pub was_set: bool,
    can_be_changed: bool,
    has_expired: bool,
}

impl Role {
    /// Why no rotation can use it.
    fn problem(&self) -> Option<&'static str> {
        if self.was_set && !self.can_log_in {
            Some("has no right to log in")
        } else if !self.can_be_changed {
            Some(
                "cannot be changed by the user: it needs CREATEROLE, and since PostgreSQL 16 the admin option on the role",
            )
        } else if self.has_expired {
            // A new password does not change the end, and every login would fail like one with a
            // wrong password.
            Some("has expired (VALID UNTIL): extend it with ALTER ROLE .. VALID UNTIL 'infinity'")
        } else {
            None
        }
    }
}

impl PostgreSql {
    /// Those of the `roles` that exist.
    pub(super) async fn roles(&self) -> Result<Vec<Role>, Failure> {
        let mut session = self.session().await?;
        let transaction = session.begin().await?;
        let names = [(&self.settings.roles as &(dyn ToSql + Sync), Type::TEXT_ARRAY)];
        let rows = transaction.query_typed(ROLES, &names).await?;
        transaction.commit().await?;
        session.close().await;

        let mut roles = vec![];
        for row in &rows {
            roles.push(Role {
                name: row.try_get(0)?,
                can_log_in: row.try_get(1)?,
                can_be_changed: row.try_get(2)?,
                has_expired: row.try_get(3)?,
                was_set: split_comment(row.try_get(4)?).1 > 0,
            });
        }
        Ok(roles)
    }

    /// Checks that all roles can be changed, so that a run does not fail halfway.
    pub(super) async fn usable_roles(&self) -> Result<Vec<Role>, Failure> {
        let roles = self.roles().await?;
        for name in &self.settings.roles {
            let role = roles.iter().find(|role| role.name == *name);
            if let Some(problem) = role.map_or(Some("does not exist"), Role::problem) {
                let what = format!("the role {name} {problem}");
                return Err(Failure::explained(Cause::NotPermitted, what));
            }
        }
        Ok(roles)
    }

    /// See [`crate::Rotator::ended_login`].
    pub fn ended_login<'a>(
        &self,
        change: Change<'_>,
        own: &[&'a [u8]],
        other: OtherValue<'a>,
    ) -> Option<&'a [u8]> {
        let found = self.credential(other.value).ok();
        if let Some(found) = &found
            && !found.names_other_server()
            // Any text can be read as the password of a single role.
            && (found.has_user() || other.has_same_name)
        {
            return self.ends(change, found).then_some(other.value);
        }

        // Other servers can have roles with the same names, and must not have their passwords tried
        // here. But a copy of our own password counts, under any host name and in any form.
        let is_copy = |own: &Credential<'_>| match &found {
            Some(found) if found.role == own.role && found.password == own.password => true,
            _ => own.is_copied_in(other.value),
        };
        own.iter().copied().find(|own| {
            self.credential(own).is_ok_and(|own| is_copy(&own) && self.ends(change, &own))
        })
    }

    /// Whether a change replaces or removes the password of a credential.
    fn ends(&self, change: Change<'_>, login: &Credential<'_>) -> bool {
        let is_ended = match change {
            Change::Any => true,
            Change::Set(new) => self
                .credential(new)
                .is_ok_and(|new| new.role == login.role && new.password != login.password),
            Change::Retire { current } => self.role(current) != Some(login.role),
        };
        is_ended && !login.is_of_owner()
    }
}

/// Fails if a role may be in use outside Meridian. The secret has the password of `stored`.
pub(super) fn check_unused(roles: &[Role], stored: Option<&str>) -> Result<(), Failure> {
    let is_unknown = |role: &&Role| !role.was_set && stored != Some(role.name.as_str());
    let Some(Role { name, .. }) = roles.iter().filter(is_unknown).find(|it| it.can_log_in) else {
        return Ok(());
    };
    let reason = format!(
        "the role {name} can log in, and Meridian has never set its password, so programs may \
         depend on it. If they do, store their login in this secret first. Otherwise add \
         --take-over to `meridian rotation set`, or run ALTER ROLE {name} NOLOGIN"
    );
    Err(Failure::explained(Cause::Unconfirmed, reason))
}
