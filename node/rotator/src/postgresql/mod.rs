//! Passwords of PostgreSQL roles.
//!
//! ```text
//!   one role     its password is replaced: the old one ends at once
//!   two roles    the new credential is for the role that CURRENT does not use; the old one stays valid
//!   the owner    its password never changes; the first rotation replaces it in the value by a role
//! ```
//!
//! By default, the server gets only a verifier (SCRAM-SHA-256), which keeps the password out of its logs. The fence of a role
//! is the end of its comment: the highest number that was set. It changes in the same transaction as the password, so a
//! late call of a former leader cannot replace a newer password.

mod credential;
mod syntax;

mod error;
mod session;
mod tls;

mod access;
mod account;
mod roles;

use std::time::Duration;

use meridian_domain::rotation::Cause;
use meridian_notifier::secret_file;
use meridian_notifier::targets::{PostgreSql as Settings, SendPassword};
use postgres_protocol::escape::{escape_identifier, escape_literal};
use postgres_protocol::password::scram_sha_256;
use tokio_postgres::types::{ToSql, Type};
use zeroize::Zeroizing;

use self::credential::{Credential, first_value, names_target};
use self::session::{Login, Route, Session, login};
use crate::{Call, Failure, Prepared, random};

/// How often, and at which interval, a call looks for sessions that have not ended yet.
const END_ATTEMPTS_MAX: usize = 20;
const END_INTERVAL: Duration = Duration::from_millis(100);

/// The fence in the comment of a role.
const FENCE_START: &str = "[meridian rotation ";
const FENCE_END: char = ']';

pub struct PostgreSql {
    settings: Settings,
}

impl PostgreSql {
    pub fn new(settings: Settings) -> Self {
        Self { settings }
    }

    /// See [`crate::Rotator::check`].
    pub fn check(&self, value: &[u8]) -> Result<(), Failure> {
        self.credential(value)?.check()
    }

    pub fn has_two_roles(&self) -> bool {
        self.settings.roles.len() > 1
    }

    /// See [`crate::Rotator::role`].
    pub fn role<'a>(&'a self, value: &'a [u8]) -> Option<&'a str> {
        self.credential(value).ok().map(|credential| credential.role)
    }

    /// See [`crate::Rotator::is_same_login`].
    pub fn is_same_login(&self, one: &[u8], other: &[u8]) -> bool {
        let both = self.credential(one).ok().zip(self.credential(other).ok());
        both.is_some_and(|(one, other)| one.role == other.role && one.password == other.password)
    }

    /// See [`crate::Rotator::is_named_by`].
    pub fn is_named_by(&self, value: &[u8]) -> bool {
        names_target(value, &self.settings)
    }

    /// See [`crate::Rotator::prepare`].
    pub async fn prepare(&self, call: &Call, current: Option<&[u8]>) -> Result<Prepared, Failure> {
        let found = self.usable_roles().await?;
        let current = current.map(|value| self.credential(value)).transpose()?;
        let roles = &self.settings.roles;
        let used = current.as_ref().map(|current| current.role);
        let free = roles.iter().find(|role| Some(role.as_str()) != used);
        let role = free.or(roles.first()).map_or("", String::as_str);

        let password = self.new_password()?;
        let (value, is_current_valid) = match &current {
            Some(current) => (current.replaced(role, &password), self.accepts(current).await?),
            None => (first_value(&self.settings, role, &password), false),
        };
        if !call.takes_over {
            roles::check_unused(&found, used.filter(|_| is_current_valid))?;
        }
        Ok(Prepared { value, is_current_valid })
    }

    /// See [`crate::Rotator::test`].
    pub async fn test(&self, value: &[u8]) -> Result<bool, Failure> {
        self.accepts(&self.credential(value)?).await
    }

    /// See [`crate::Rotator::set`].
    pub async fn set(&self, call: &Call, value: &[u8]) -> Result<(), Failure> {
        let credential = self.credential(value)?;
        if credential.is_of_owner() {
            // A first run that is given up returns to this value, which it has left alone.
            return Ok(());
        }
        let Credential { role, password, .. } = credential;
        let replaced = self.replace(call, role, &self.password_literal(&password)).await;
        // A server that refuses a plain password may quote it.
        replaced.map_err(|failure| Failure {
            detail: failure.detail.replace(password.as_str(), "***"),
            ..failure
        })
    }

    /// See [`crate::Rotator::retire`].
    pub async fn retire(&self, call: &Call, own: &[&[u8]], current: &[u8]) -> Result<(), Failure> {
        let current = self.credential(current)?.role;
        if !self.has_two_roles() {
            return Ok(());
        }

        let own: Vec<_> = own.iter().filter_map(|value| self.credential(value).ok()).collect();
        let roles = self.roles().await?;
        for role in roles.iter().filter(|role| role.name != current) {
            // A run of an earlier version has not checked whether the role is in use elsewhere.
            let is_handed_over = call.takes_over
                || call.ends_connections
                || own.iter().any(|credential| credential.role == role.name);
            if role.was_set || role.can_log_in && is_handed_over {
                self.remove_password(call, &role.name).await?;
            }
        }

        let leaked = own.iter().find(|credential| credential.is_of_owner());
        if let Some(owner) = leaked.filter(|_| call.ends_connections)
            && self.accepts(owner).await?
        {
            let reason = format!(
                "the earlier value logs in as the owner, whose password Meridian never changes; \
                 run ALTER ROLE {} NOLOGIN PASSWORD NULL, and end its connections",
                owner.role
            );
            return Err(Failure::explained(Cause::NotPermitted, reason));
        }
        Ok(())
    }

    async fn remove_password(&self, call: &Call, role: &str) -> Result<(), Failure> {
        let unusable = match self.settings.send_password {
            SendPassword::Verifier => Zeroizing::new("NULL".into()),
            // A service that inspects passwords may require one.
            SendPassword::Plain => self.password_literal(&self.new_password()?),
        };
        let replaced = self.replace(call, role, &unusable).await;
        if replaced.is_err() && call.ends_connections {
            // A leaked password must end even if its sessions cannot be ended.
            self.replace(&Call { ends_connections: false, ..call.clone() }, role, &unusable)
                .await?;
        }
        replaced
    }

    fn credential<'a>(&'a self, value: &'a [u8]) -> Result<Credential<'a>, Failure> {
        Credential::read(value, &self.settings)
    }

    fn new_password(&self) -> Result<Zeroizing<String>, Failure> {
        // A server that sees the password may demand every class of characters.
        let classes = if self.settings.send_password == SendPassword::Plain { "-Aa1" } else { "" };
        Ok(Zeroizing::new([&String::from_utf8_lossy(&random::password()?), classes].concat()))
    }

    fn password_literal(&self, password: &str) -> Zeroizing<String> {
        Zeroizing::new(match self.settings.send_password {
            SendPassword::Verifier => escape_literal(&scram_sha_256(password.as_bytes())),
            SendPassword::Plain => escape_literal(password),
        })
    }

    /// Logs in with the database and options of the value.
    async fn accepts(&self, credential: &Credential<'_>) -> Result<bool, Failure> {
        let Some(route) = credential.routes().into_iter().next() else {
            return Ok(false);
        };
        match login(&self.settings, &route, credential.password.as_bytes()).await? {
            Login::Accepted(session) => {
                session.close().await;
                Ok(true)
            }
            Login::WrongPassword => Ok(false),
        }
    }

    /// A session of the user who changes the roles.
    async fn session(&self) -> Result<Session, Failure> {
        let Settings { address, user, database, .. } = &self.settings;
        let route =
            Route { address, user: user.clone(), database, options: None, search_path: None };
        let password = secret_file::read(&self.settings.password_file)?;
        match login(&self.settings, &route, &password).await? {
            Login::Accepted(session) => Ok(session),
            Login::WrongPassword => {
                let what = format!("the server refuses the password of {user}");
                let reason = "the server refuses the password of the target's `user`; an operator must correct its `password-file`";
                Err(Failure::new(Cause::NotPermitted, what).because(reason))
            }
        }
    }

    /// Replaces the password of a role, and ends its sessions if the call asks for that. `password` is a literal.
    async fn replace(&self, call: &Call, role: &str, password: &str) -> Result<(), Failure> {
        let mut session = self.session().await?;
        if !call.ends_connections {
            Self::change(&mut session, call.fence, role, Some(password)).await?;
            session.close().await;
            return Ok(());
        }

        // A former leader must not end the sessions of a newer credential.
        Self::change(&mut session, call.fence, role, None).await?;

        // A session can lock its own role, or give it another password. So a change counts only if there was no session before and after it.
        for _ in 0..END_ATTEMPTS_MAX {
            let had_sessions = session.end_sessions_of(role).await?;
            Self::change(&mut session, call.fence, role, Some(password)).await?;
            if !had_sessions && !session.end_sessions_of(role).await? {
                session.close().await;
                return Ok(());
            }
            tokio::time::sleep(END_INTERVAL).await;
        }
        let reason = format!(
            "the role {role} still has connections; check whether pg_hba.conf admits it without a password"
        );
        Err(Failure::explained(Cause::NotPermitted, reason))
    }

    /// Fails if a newer value was set. Otherwise sets the password, if there is one.
    async fn change(
        session: &mut Session,
        fence: u64,
        role: &str,
        password: Option<&str>,
    ) -> Result<(), Failure> {
        let transaction = session.begin().await?;
        // Two leaders must not read the same fence. The lock ends with the transaction.
        let lock = "SELECT pg_advisory_xact_lock(hashtext('meridian rotation ' || $1::text))";
        let name = [(&role as &(dyn ToSql + Sync), Type::TEXT)];
        transaction.query_typed(lock, &name).await?;
        let comment =
            "SELECT shobj_description(oid, 'pg_authid') FROM pg_roles WHERE rolname::text = $1";
        let comment = transaction.query_typed_opt(comment, &name).await;
        let comment = comment?.ok_or_else(|| {
            Failure::new(Cause::NotPermitted, format!("the role {role} does not exist"))
        })?;
        let comment: Option<String> = comment.try_get(0)?;
        let (text, seen) = split_comment(comment.as_deref().unwrap_or_default());
        if seen > fence {
            let what = format!("the role {role} has a newer password than this call would set");
            return Err(Failure::explained(Cause::Refused, what));
        }
        let Some(password) = password else {
            return Ok(transaction.commit().await?);
        };

        let quoted = escape_identifier(role);
        let comment = escape_literal(&format!("{text}{FENCE_START}{fence}{FENCE_END}"));
        let login = if seen == 0 { "LOGIN " } else { "" };
        let change = format!(
            "ALTER ROLE {quoted} {login}PASSWORD {password}; COMMENT ON ROLE {quoted} IS {comment}"
        );
        transaction.batch_execute(&Zeroizing::new(change)).await?;
        Ok(transaction.commit().await?)
    }
}

/// The text of a comment before the fence, and the fence; zero if there is none.
fn split_comment(comment: &str) -> (String, u64) {
    let Some((text, rest)) = comment.rsplit_once(FENCE_START) else {
        let space = if comment.is_empty() { "" } else { " " };
        return (format!("{comment}{space}"), 0);
    };
    let number = rest.trim_end_matches(FENCE_END).parse();
    (text.to_owned(), number.unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fence_follows_the_comment_of_the_role() {
        assert_eq!(split_comment(""), (String::new(), 0));
        assert_eq!(split_comment("for orders"), ("for orders ".into(), 0));
        let written = "for orders [meridian rotation 17]";
        assert_eq!(split_comment(written), ("for orders ".into(), 17));
        assert_eq!(split_comment("[meridian rotation x]"), (String::new(), 0));
    }
}
