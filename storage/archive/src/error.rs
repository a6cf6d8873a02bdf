//! Errors. Each names the object, what is wrong with it, and what the operator can do.

use meridian_core::revision::LogId;
use meridian_storage::fault::Fault;

use crate::encryption::{CryptoFailure, InvalidKey};
use crate::point::Point;

/// Why an operation on an archive failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ArchiveError {
    /// The location, its credentials or its certificates cannot be used. Trying again does not help.
    #[error("{0}")]
    Location(String),
    /// A key is invalid.
    #[error(transparent)]
    Key(#[from] InvalidKey),
    /// There is no public key, and backups are never written unencrypted.
    #[error(
        "no public key is configured: create a key pair with `meridian backup keygen FILE`, keep the file offline, and \
         configure the public key"
    )]
    NoRecipient,
    /// The storage failed. The operation can be repeated.
    #[error("cannot {operation} {object}: {}", cause(.source))]
    Storage { operation: &'static str, object: String, source: Box<object_store::Error> },
    /// The storage did not answer in time. The operation can be repeated.
    #[error("cannot {operation} {object}: the storage did not answer within {seconds} s")]
    Timeout { operation: &'static str, object: String, seconds: u64 },
    /// The credentials do not permit the operation.
    #[error(
        "the storage does not permit to {operation} {object}: {reason}. Check the credentials and their policy"
    )]
    Denied {
        operation: &'static str,
        object: String,
        /// The answer of the storage.
        reason: String,
    },
    /// The storage replaces existing objects although it was asked not to. Two members could then destroy each other's
    /// backups.
    #[error(
        "{object} cannot be created safely: this storage does not support conditional writes (`If-None-Match`), so members \
         could replace each other's backups. Use other storage"
    )]
    Unconditional { object: String },
    /// The file system of a folder was unmounted or mounted since the location was opened, or the bucket was emptied. Open
    /// the location again.
    #[error(
        "the storage of the backups is not the one that was opened: a file system was unmounted or mounted, or the bucket \
         was emptied"
    )]
    OtherStorage,
    /// There are more objects, or larger ones, than this version handles.
    #[error("{object}: {what}")]
    Limit {
        object: String,
        /// The exceeded limit.
        what: String,
    },
    /// An object does not have the content that was written.
    #[error("{object} is damaged: {what}")]
    Damaged {
        object: String,
        /// A description of the damage.
        what: String,
    },
    /// An object was written by a newer version of the program.
    #[error("{object} has format {found}; this version reads up to {known}. Use a newer version")]
    NewerFormat { object: String, found: u32, known: u32 },
    /// None of the private keys decrypts an object.
    #[error("{object} is encrypted for the keys {keys}: use the private key of one of them")]
    WrongKey {
        object: String,
        /// The ids of the public keys, separated by commas.
        keys: String,
    },
    /// An object has no signature of a trusted key.
    #[error(
        "{object} is not signed with a trusted key: it was not written by this cluster, or the list of trusted keys is \
         incomplete"
    )]
    Untrusted {
        object: String,
        /// Whether it has signatures of other keys.
        is_signed: bool,
    },
    /// Entries of the log are missing.
    #[error("{object} is missing: the log entries from {from} to {to} cannot be restored")]
    Missing {
        /// The object that should contain the first entry.
        object: String,
        from: u64,
        to: u64,
    },
    /// Entries of the log were never archived, because the storage was not available for too long.
    #[error(
        "the log entries from {from} to {to} were never archived: restore a point before them, or one after the next \
         full backup"
    )]
    Gap { from: u64, to: u64 },
    /// Another member was appointed to write the archive. This member must stop.
    #[error("member {member:x} writes this archive since appointment {appointment}")]
    Replaced { member: u64, appointment: u64 },
    /// The archive was ended by a recovery: another cluster continues from it.
    #[error("the archive ended at log position {last}: the cluster was recovered as {successor}")]
    Ended {
        last: LogId,
        /// The new cluster and its epoch.
        successor: String,
        /// The names of the trusted keys that signed this.
        signers: Vec<String>,
    },
    /// The log that was found does not continue the log of this member.
    #[error(
        "entries of the log were given from {given} on, but the archive continues with {expected}"
    )]
    Misplaced { given: u64, expected: u64 },
    /// A snapshot belongs to another cluster.
    #[error(
        "the snapshot belongs to cluster {found:x} and cannot be stored in the archive of cluster {expected:x}"
    )]
    WrongCluster { found: u64, expected: u64 },
    /// A full backup is newer than the archived log.
    #[error(
        "the log is archived up to {archived} only: a full backup at {applied} must wait for it"
    )]
    LogBehind { applied: u64, archived: u64 },
    /// An upload took so long that its first parts may have been deleted as abandoned.
    #[error("the full backup took longer than {hours} hours and was abandoned")]
    TooSlow { hours: u64 },
    /// The requested point cannot be restored.
    #[error("{wanted} cannot be restored: {reason}. {}", newest_text(.newest.as_ref()))]
    NotRestorable {
        /// The requested point, as text.
        wanted: String,
        reason: String,
        /// The newest point that can be restored.
        newest: Option<Point>,
    },
    /// Local storage failed.
    #[error(transparent)]
    Local(#[from] Fault),
    /// The cryptographic library failed.
    #[error(transparent)]
    Crypto(#[from] CryptoFailure),
    /// A task was cancelled because the process ends.
    #[error("the operation was interrupted")]
    Interrupted,
}

impl ArchiveError {
    /// Whether the same operation can succeed later without any change: the storage was not reachable.
    pub fn is_temporary(&self) -> bool {
        matches!(self, Self::Storage { .. } | Self::Timeout { .. } | Self::Interrupted)
    }

    /// Whether a request was not sent, because there were no credentials for it.
    pub fn lacks_credentials(&self) -> bool {
        let Self::Storage { source, .. } = self else {
            return false;
        };
        let cause = root(source);
        cause.is::<UnreadableCredentials>() || cause.is::<RoleError>()
    }
}

/// The file with the credentials cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("cannot read credentials from {}: {reason}", .path.display())]
pub(crate) struct UnreadableCredentials {
    pub path: std::path::PathBuf,
    pub reason: String,
}

/// No credentials were issued for a role. It has no source, so that [`cause`] shows the role.
#[derive(Debug, thiserror::Error)]
#[error("cannot assume the role {role} with the token in {token_file}: {reason}")]
pub(crate) struct RoleError {
    pub role: String,
    pub token_file: String,
    pub reason: String,
}

/// The cause of an error of the storage. The texts around the innermost one contain durations and numbers of attempts, so the
/// same problem would look like a new one after each attempt.
pub(crate) fn cause(error: &object_store::Error) -> String {
    let text = innermost(error);
    // Answers in XML also contain identifiers of the request.
    if let Some((code, message)) = element(&text, "Code").zip(element(&text, "Message")) {
        // Azure has them in further lines of the message.
        let message = message.lines().next().unwrap_or_default();
        return format!("{} ({code})", message.trim_end_matches('.'));
    }
    // So have the refusals of services for tokens.
    let answer = text
        .find('{')
        .and_then(|start| serde_json::from_str::<serde_json::Value>(text.get(start..)?).ok());
    if let Some(description) =
        answer.as_ref().and_then(|answer| answer.get("error_description")?.as_str())
    {
        return format!(
            "no token was issued: {}",
            description.split("Trace ID").next().unwrap_or_default().trim()
        );
    }
    let line = text.lines().next().unwrap_or_default();
    line.trim_end_matches([':', ' ']).to_owned()
}

/// Whether the storage rejected the credentials. `object_store` reports this as a general error for lists.
pub(crate) fn is_denial(error: &object_store::Error) -> bool {
    use object_store::Error::{PermissionDenied, Unauthenticated};
    const CODES: [&str; 6] = [
        "AuthenticationFailed",
        "AuthorizationFailure",
        "AuthorizationPermissionMismatch",
        "AccessDenied",
        "InvalidAccessKeyId",
        "SignatureDoesNotMatch",
    ];
    matches!(error, PermissionDenied { .. } | Unauthenticated { .. })
        || element(&innermost(error), "Code").is_some_and(|code| CODES.contains(&code))
}

/// Whether the storage does not know conditional writes. It answers with status 501, which looks like an error that passes.
pub(crate) fn is_unsupported(error: &object_store::Error) -> bool {
    let text = innermost(error);
    matches!(error, object_store::Error::NotImplemented { .. })
        || element(&text, "Code") == Some("NotImplemented")
        || text.contains("501 Not Implemented")
}

/// Whether the storage wants fewer requests.
pub(crate) fn is_throttled(error: &object_store::Error) -> bool {
    let text = innermost(error);
    element(&text, "Code") == Some("SlowDown") || text.contains("429 Too Many Requests")
}

fn innermost(error: &object_store::Error) -> String {
    root(error).to_string()
}

fn root(error: &object_store::Error) -> &(dyn std::error::Error + 'static) {
    let mut cause: &(dyn std::error::Error + 'static) = error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    cause
}

/// The text of the first XML element with this name.
fn element<'a>(xml: &'a str, name: &str) -> Option<&'a str> {
    let (_, content) = xml.split_once(&format!("<{name}>"))?;
    Some(content.split_once('<')?.0)
}

fn newest_text(newest: Option<&Point>) -> String {
    match newest {
        Some(point) => format!("The newest point that can be restored is {point}"),
        None => "There is no complete full backup".into(),
    }
}

#[cfg(test)]
mod tests {
    use object_store::Error;

    use super::*;

    #[derive(Debug, thiserror::Error)]
    #[error("Error performing GET in 1.2 s, after 5 retries - {0}")]
    struct Attempts(#[source] std::io::Error);

    fn generic(text: &str) -> Error {
        Error::Generic {
            store: "S3",
            source: Box::new(Attempts(std::io::Error::other(text.to_owned()))),
        }
    }

    #[test]
    fn only_the_cause_of_an_error_of_the_storage_is_shown() {
        let answer = "Server returned non-2xx status code: 404 Not Found: <?xml version=\"1.0\"?>\n<Error><Code>NoSuchBucket</Code>\
                      <Message>The specified bucket does not exist.</Message><RequestId>7f3a</RequestId></Error>";
        for (text, shown) in [
            ("Connection refused", "Connection refused"),
            ("502 Bad Gateway: <html>\n<body>", "502 Bad Gateway: <html>"),
            ("503 Service Unavailable: ", "503 Service Unavailable"),
            (answer, "The specified bucket does not exist (NoSuchBucket)"),
            (
                "<Code>Gone</Code><Message>It is gone.\nRequestId:7f3a</Message>",
                "It is gone (Gone)",
            ),
            (
                r#"401: {"error_description":"Expired. Trace ID: 7f3a"}"#,
                "no token was issued: Expired.",
            ),
        ] {
            assert_eq!(cause(&generic(text)), shown);
            assert!(!is_denial(&generic(text)), "{text}");
        }
        let denied = answer.replace("NoSuchBucket", "AccessDenied");
        assert!(is_denial(&generic(&denied)));
    }

    #[test]
    fn storage_without_conditional_writes_is_recognised() {
        // The answer of S3's protocol to a header that the storage does not know.
        let answer = "Server returned error response: 501 Not Implemented: <?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<Error>\
                      <Code>NotImplemented</Code><Message>A header you provided implies functionality that is not \
                      implemented</Message></Error>";
        assert!(is_unsupported(&generic(answer)));
        assert!(is_unsupported(&generic("501 Not Implemented: ")));
        for text in ["Connection refused", "503 Service Unavailable: <Code>SlowDown</Code>"] {
            assert!(!is_unsupported(&generic(text)), "{text}");
        }
    }
}
