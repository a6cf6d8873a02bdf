//! Compares the access of two roles before programs switch from one to the other.
//!
//! Both log in as programs do, because the options of the value and the settings of a role decide
//! whose privileges apply, and in which schemas. `access.sql` then compares the catalogue.

use meridian_domain::rotation::Cause;
use tokio_postgres::Transaction;
use tokio_postgres::types::{ToSql, Type};

use super::PostgreSql;
use super::credential::Credential;
use super::session::{Login, Route, login};
use crate::Failure;

/// The role whose privileges a session has, and the schemas in which it finds tables.
struct Identity {
    role: String,
    schemas: String,
}

impl PostgreSql {
    /// See [`crate::Rotator::compare`].
    pub async fn compare(&self, current: &[u8], new: &[u8]) -> Result<(), Failure> {
        // The old password of a single role has ended, so any delay would lock programs out.
        if self.settings.roles.len() == 1 {
            return Ok(());
        }
        let (old, next) = (self.credential(current)?, self.credential(new)?);
        if *old.replaced(next.role, &next.password) != new {
            let reason = "the secret was edited during the rotation; the leader starts again from the edited value";
            return Err(Failure::explained(Cause::Refused, reason));
        }
        if old.role == next.role {
            return Ok(());
        }

        for (old_route, route) in old.routes().iter().zip(&next.routes()) {
            let before = self.identity_of(&old, old_route).await?;
            let losses = self.losses(old.role, before, &next, route).await?;
            if !losses.is_empty() {
                let (old, new, losses) = (old.role, next.role, losses.join(", "));
                let reason = format!(
                    "programs keep the role {old}, because {new} lacks {losses}. Give both the same rights and settings, \
                     and a common owner for their objects (ALTER ROLE .. SET role, REASSIGN OWNED). \
                     `meridian rotation resolve SECRET use-new` switches anyway"
                );
                let detail = format!("compared with {old}, the role {new} lacks {losses}");
                return Err(Failure::new(Cause::LessAccess, detail).because(reason));
            }
        }
        Ok(())
    }

    /// `None` if the password is not valid.
    async fn identity_of(
        &self,
        credential: &Credential<'_>,
        route: &Route<'_>,
    ) -> Result<Option<Identity>, Failure> {
        let found = login(&self.settings, route, credential.password.as_bytes()).await?;
        let Login::Accepted(mut session) = found else {
            return Ok(None);
        };
        let transaction = session.begin().await?;
        let identity = identity(&transaction, route).await?;
        transaction.rollback().await?;
        session.close().await;
        Ok(Some(identity))
    }

    /// The first few things that `old_role` has, and `new` has not.
    async fn losses(
        &self,
        old_role: &str,
        before: Option<Identity>,
        new: &Credential<'_>,
        route: &Route<'_>,
    ) -> Result<Vec<String>, Failure> {
        let found = login(&self.settings, route, new.password.as_bytes()).await?;
        let Login::Accepted(mut session) = found else {
            let reason = "a pooler or standby that the value names does not accept the new password yet; PgBouncer needs an `auth_query`";
            let detail = format!("{} refuses the new password", route.address);
            return Err(Failure::new(Cause::LessAccess, detail).because(reason));
        };
        let transaction = session.begin().await?;
        let after = identity(&transaction, route).await?;

        let old_effective = match &before {
            Some(before) => &before.role,
            None if after.role == new.role => old_role,
            None => &after.role,
        };
        let roles = [old_role, new.role, old_effective, &after.role];
        let roles = roles.each_ref().map(|role| (role as &(dyn ToSql + Sync), Type::NAME));
        // The application's schemas must not shadow the catalogue. Compiling the query would take longer than running it.
        transaction
            .batch_execute("SET LOCAL search_path = pg_catalog; SET LOCAL jit = off")
            .await?;
        let rows = transaction.query_typed(include_str!("access.sql"), &roles).await?;
        transaction.rollback().await?;
        session.close().await;

        let mut losses: Vec<String> =
            rows.iter().map(|row| row.try_get(0)).collect::<Result<_, _>>()?;
        if before.is_some_and(|before| before.schemas != after.schemas) {
            losses.push("the same schemas in its search_path".into());
        }
        Ok(losses)
    }
}

async fn identity(transaction: &Transaction<'_>, route: &Route<'_>) -> Result<Identity, Failure> {
    if let Some(path) = &route.search_path {
        let set = "SELECT pg_catalog.set_config('search_path', $1, true)";
        transaction.query_typed(set, &[(path, Type::TEXT)]).await?;
    }
    let query = "SELECT current_user, pg_catalog.current_schemas(false)::pg_catalog.text";
    let row = transaction.query_typed_one(query, &[]).await?;
    Ok(Identity { role: row.try_get(0)?, schemas: row.try_get(1)? })
}
