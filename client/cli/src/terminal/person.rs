//! The names of authors and approvers.

/// The name for people to read. Members of earlier versions send only the credential.
pub(crate) fn shown(name: &str, credential: &str) -> String {
    if name.is_empty() { credential } else { name }.to_owned()
}
