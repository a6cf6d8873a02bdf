//! Short-lived accounts: roles that are members of the `account-role`.

use std::time::SystemTime;

use meridian_domain::rotation::Cause;
use postgres_protocol::escape::{escape_identifier, escape_literal};
use tokio_postgres::types::Type;

use super::PostgreSql;
use super::credential::first_value;
use crate::{Failure, Value};

impl PostgreSql {
    /// See [`crate::Accounts::create`].
    pub async fn create_account(&self, name: &str, until: SystemTime) -> Result<Value, Failure> {
        let password = self.new_password()?;
        let mut session = self.session().await?;
        let transaction = session.begin().await?;
        let role = &self.settings.account_role;
        // Without the membership, the account could not be removed.
        let member = "SELECT pg_has_role(oid, 'MEMBER') FROM pg_roles WHERE rolname::text = $1";
        let member = transaction.query_typed_opt(member, &[(role, Type::TEXT)]).await?;
        if !member.is_some_and(|row| matches!(row.try_get(0), Ok(true))) {
            let what = format!("the user is not a member of the role {role}");
            return Err(Failure::new(Cause::NotPermitted, what));
        }

        // With `SET role`, the application can use the tables that the account creates.
        let (account, role) = (escape_identifier(name), escape_identifier(role));
        let create = format!(
            "CREATE ROLE {account} LOGIN PASSWORD {} VALID UNTIL {} IN ROLE {role}; \
             ALTER ROLE {account} SET role = {role}",
            *self.password_literal(&password),
            escape_literal(&humantime::format_rfc3339_seconds(until).to_string()),
        );
        transaction.batch_execute(&create).await?;
        transaction.commit().await?;
        session.close().await;
        Ok(first_value(&self.settings, name, &password))
    }

    /// See [`crate::Accounts::remove`]. What the account has created belongs to the `account-role` from then on.
    pub async fn remove_account(&self, name: &str) -> Result<(), Failure> {
        let mut session = self.session().await?;
        let transaction = session.begin().await?;
        let exists = "SELECT 1 FROM pg_roles WHERE rolname::text = $1";
        let exists = transaction.query_typed_opt(exists, &[(&name, Type::TEXT)]).await;
        if exists?.is_none() {
            drop(transaction);
            session.close().await;
            return Ok(());
        }
        let quoted = escape_identifier(name);
        // Committed first, so that a session that is ended cannot be opened again.
        transaction
            .batch_execute(&format!("ALTER ROLE {quoted} NOLOGIN; GRANT {quoted} TO CURRENT_USER"))
            .await?;
        transaction.commit().await?;
        let heir = escape_identifier(&self.settings.account_role);
        session.end_sessions_of(name).await?;
        let transaction = session.begin().await?;
        transaction
            .batch_execute(&format!(
                "REASSIGN OWNED BY {quoted} TO {heir}; DROP OWNED BY {quoted}; DROP ROLE {quoted}"
            ))
            .await?;
        transaction.commit().await?;
        session.close().await;
        Ok(())
    }
}
