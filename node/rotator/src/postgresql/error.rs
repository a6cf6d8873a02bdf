//! The causes behind the errors of servers and poolers.

use std::error::Error as _;

use meridian_domain::rotation::Cause;
use tokio_postgres::Error;
use tokio_postgres::error::SqlState;

use crate::Failure;

/// Whether a login failed because of the password. PgBouncer says so only in its text.
pub fn is_wrong_password(code: &SqlState, message: &str) -> bool {
    const TEXTS: [&str; 3] =
        ["SASL authentication failed", "password authentication failed", "no such user"];
    *code == SqlState::INVALID_PASSWORD
        || *code == SqlState::PROTOCOL_VIOLATION && TEXTS.iter().any(|text| message.contains(text))
}

/// Whether a pooler may accept the same request later. Its other errors are mistakes in its settings or ours.
fn is_busy(message: &str) -> bool {
    const TEXTS: [&str; 9] = [
        "timeout",
        "no more connections",
        "too many",
        "cannot connect",
        "login has been failing",
        "starting up",
        "shutting down",
        "closed",
        "crashed",
    ];
    TEXTS.iter().any(|text| message.contains(text))
}

/// The text of the server is only for the log of the member, because it can contain addresses.
impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        if let Some(database) = error.as_db_error() {
            let (code, message) = (database.code(), database.message());
            let reason = format!(
                "PostgreSQL answers with error {}: {}",
                code.code(),
                meaning(code, message)
            );
            return Self::new(cause(code, message), format!("{}: {message}", code.code()))
                .because(reason);
        }
        let detail =
            error.source().map_or_else(|| error.to_string(), |it| format!("{error}: {it}"));
        Self::of_connection(detail)
    }
}

/// Neon, and extensions that check the strength of passwords, refuse verifiers.
fn needs_plain_password(message: &str) -> bool {
    message.contains("password")
        && ["plaintext", "plain text"].iter().any(|it| message.contains(it))
}

fn meaning(code: &SqlState, message: &str) -> &'static str {
    match code.code() {
        _ if needs_plain_password(message) => {
            "it refuses SCRAM verifiers; an operator must set `send-password = \"plain\"` for the target"
        }
        "28000" if message.contains("certificate") => {
            "it requires a client certificate; see `cert-file` and `key-file` of the target"
        }
        "28000" => {
            "the role may not log in from the leader; check pg_hba.conf and the role's LOGIN"
        }
        "3D000" => "the database of the value or of the target does not exist",
        "42501" if message.contains("terminate") => {
            "the target's `user` may not end connections; grant it pg_signal_backend"
        }
        "42501" if message.contains("for database") => "a role lacks CONNECT on the database",
        "42501" => "a privilege is missing; the log of the leader names it",
        "25006" => "the server is read-only; the target's `address` must be that of the primary",
        "53300" => "the server or the role has too many connections",
        "55P03" | "57014" => {
            "a statement took too long; look for a transaction that locks the role"
        }
        "57P03" => "the server is starting or stopping",
        "22023" | "42601" | "42704" => {
            "it rejects an option of the value, or the new password; the log of the leader says which"
        }
        _ => "the log of the leader has its message",
    }
}

fn cause(code: &SqlState, message: &str) -> Cause {
    if needs_plain_password(message) {
        // Another password would not help.
        return Cause::NotPermitted;
    }
    match code.code().get(..2).unwrap_or_default() {
        // Not permitted to log in, no entry in pg_hba.conf, unknown database.
        "28" | "3D" => Cause::NotPermitted,
        "42" if *code == SqlState::INSUFFICIENT_PRIVILEGE => Cause::NotPermitted,
        "08" if *code == SqlState::PROTOCOL_VIOLATION && !is_busy(message) => Cause::NotPermitted,
        // Lost connections, conflicts, too many connections, timeouts, restarts, standbys.
        "08" | "25" | "40" | "53" | "55" | "57" | "58" | "XX" => Cause::Unreachable,
        _ => Cause::Refused,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The texts are those of PgBouncer 1.18 and of PostgreSQL.
    #[test]
    fn errors_of_servers_and_poolers_are_classified() {
        let protocol = SqlState::PROTOCOL_VIOLATION;
        for (code, message) in [
            (&SqlState::INVALID_PASSWORD, "password authentication failed for user \"a\""),
            (&protocol, "SASL authentication failed"),
            (&protocol, "password authentication failed"),
            (&protocol, "no such user"),
        ] {
            assert!(is_wrong_password(code, message), "{message}");
        }
        for (code, message, expected) in [
            (&protocol, "unsupported startup parameter: options", Cause::NotPermitted),
            (&protocol, "bouncer config error", Cause::NotPermitted),
            (&protocol, "database \"orders\" does not exist", Cause::NotPermitted),
            (&protocol, "SSL required", Cause::NotPermitted),
            (&protocol, "query_wait_timeout", Cause::Unreachable),
            (&protocol, "no more connections allowed (max_client_conn)", Cause::Unreachable),
            (&protocol, "server login has been failing, try again later", Cause::Unreachable),
            (&protocol, "the database system is starting up", Cause::Unreachable),
            (&SqlState::CONNECTION_FAILURE, "lost", Cause::Unreachable),
            (&SqlState::TOO_MANY_CONNECTIONS, "sorry, too many clients", Cause::Unreachable),
            (&SqlState::INVALID_CATALOG_NAME, "no database", Cause::NotPermitted),
            (&SqlState::INSUFFICIENT_PRIVILEGE, "must be owner", Cause::NotPermitted),
            (
                &SqlState::INTERNAL_ERROR,
                "Neon only supports being given plaintext passwords",
                Cause::NotPermitted,
            ),
            (&SqlState::INVALID_PARAMETER_VALUE, "too short", Cause::Refused),
        ] {
            assert!(!is_wrong_password(code, message), "{message}");
            assert_eq!(cause(code, message), expected, "{message}");
        }
    }
}
