//! Why documents cannot be followed, for the log of a long-running command.
//!
//! ```text
//!   the caller may not read it any more     printed immediately, once for all documents with the same reason
//!   no member is reachable                  printed after some seconds: members are restarted and replaced
//!   all documents are followed again        printed if a reason was printed before
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use meridian_client::{Error, Kind};
use meridian_runtime::task;

/// How long members may be unreachable without a message.
const PATIENCE: Duration = Duration::from_secs(5);

/// The reasons that apply now, with the documents that they concern.
#[derive(Debug, Default)]
pub(crate) struct Problems(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    documents: BTreeMap<Reason, BTreeSet<String>>,
    /// Those that were printed.
    printed: BTreeSet<Reason>,
    /// How many outages have ended. The timer of one must not report a later one.
    outages: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Reason {
    /// No member answers. The errors differ by member, so they are one reason.
    Unreachable,
    /// The message of an error that lasts until somebody changes something.
    Lasting(String),
}

impl State {
    /// Returns the message if the reason is new.
    fn add(&mut self, document: &str, reason: &Reason) -> Option<String> {
        for documents in self.documents.values_mut() {
            documents.remove(document);
        }
        self.documents.entry(reason.clone()).or_default().insert(document.to_owned());
        match reason {
            Reason::Lasting(message) if self.printed.insert(reason.clone()) => {
                Some(format!("{document}: {message}; the last values stay in use"))
            }
            _ => None,
        }
    }

    /// Returns the message if members have been unreachable ever since `outage` began.
    fn check_unreachable(&mut self, outage: u64, message: &str) -> Option<String> {
        let documents =
            self.documents.get(&Reason::Unreachable).filter(|_| self.outages == outage)?;
        let is_new = !documents.is_empty() && self.printed.insert(Reason::Unreachable);
        is_new.then(|| format!("no member answers: {message}; the last values stay in use"))
    }

    /// Returns the message if all documents are followed again.
    fn remove(&mut self, document: &str) -> Option<String> {
        for documents in self.documents.values_mut() {
            documents.remove(document);
        }
        self.documents.retain(|_, documents| !documents.is_empty());
        self.outages += u64::from(!self.documents.contains_key(&Reason::Unreachable));

        let is_over = self.documents.is_empty() && !self.printed.is_empty();
        is_over.then(|| {
            self.printed.clear();
            "all documents are up to date again".into()
        })
    }
}

impl Problems {
    /// Records that a document cannot be followed. Must be called within a tokio runtime.
    pub(super) fn add(self: &Arc<Self>, document: &str, error: &Error) {
        let is_unreachable = error.is_retryable() || *error.kind() == Kind::Lost;
        let message = plain(error.message());
        let reason = match error.hint() {
            _ if is_unreachable => Reason::Unreachable,
            Some(hint) => Reason::Lasting(format!("{message}: {hint}")),
            None => Reason::Lasting(message.to_owned()),
        };
        print(self.edit(|state| state.add(document, &reason)));
        if is_unreachable {
            let (problems, message) = (Arc::clone(self), message.to_owned());
            let outage = self.edit(|state| state.outages);
            task::spawn(async move {
                tokio::time::sleep(PATIENCE).await;
                print(problems.edit(|state| state.check_unreachable(outage, &message)));
            });
        }
    }

    /// Records that a document is followed again.
    pub(super) fn remove(&self, document: &str) {
        print(self.edit(|state| state.remove(document)));
    }

    fn edit<R>(&self, edit: impl FnOnce(&mut State) -> R) -> R {
        edit(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// The message of a server without its name.
pub(super) fn plain(message: &str) -> &str {
    let own = message.strip_prefix("meridian: ");
    own.or_else(|| message.strip_prefix("etcdserver: ")).unwrap_or(message)
}

fn print(message: Option<String>) {
    if let Some(message) = message {
        eprintln!("meridian: {message}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_reason_is_printed_once_and_its_end_too() {
        let mut state = State::default();
        let denied = Reason::Lasting("permission denied".into());
        let first = state.add("shop/a", &denied);
        assert_eq!(
            first.as_deref(),
            Some("shop/a: permission denied; the last values stay in use")
        );
        assert_eq!(state.add("shop/b", &denied), None);
        assert_eq!(state.add("shop/a", &denied), None);
        assert!(state.add("shop/a", &Reason::Lasting("invalid token".into())).is_some());
        assert_eq!(state.remove("shop/a"), None, "shop/b is still denied");
        assert!(state.remove("shop/b").is_some());
        assert_eq!(state.remove("shop/b"), None);
        assert!(state.add("shop/a", &denied).is_some(), "it is new again");
    }

    #[test]
    fn members_that_return_soon_are_not_mentioned() {
        let mut state = State::default();
        assert_eq!(state.add("shop/a", &Reason::Unreachable), None);
        assert_eq!(state.remove("shop/a"), None);
        assert_eq!(state.check_unreachable(0, "moved"), None);
        assert_eq!(state.add("shop/a", &Reason::Unreachable), None);
        assert_eq!(state.check_unreachable(0, "moved"), None, "that stream was opened again");
        assert!(state.check_unreachable(1, "refused").is_some());
        assert_eq!(state.check_unreachable(1, "refused"), None);
        assert!(state.remove("shop/a").is_some());
    }
}
