//! The clients that follow effective documents through this member (observers).
//!
//! ```text
//!   tenant -> application/document -> target -> Observed -> observers
//!                                                  ^
//!                                                  '-- ObserverRegistration: one for each open watch
//! ```
//!
//! All observers use the same call: live values of programs, `meridian config watch`, server-sent events and agents. A
//! watch registers its observer at the start, and removes it when it is dropped. Both are a look-up that does not delay
//! others. The number of observers is limited by the number of open calls.
//!
//! An effective document is computed once for all its observers ([`outcome`]). Each watch checks the permission of its
//! observer and sends changes (`service::audience::observation`).
//! `service::audience::ask` collects the observers of all members. This state is neither
//! replicated nor stored.

pub mod candidate;
pub mod difference;
pub mod followed;
pub mod outcome;
pub mod starts;
pub mod wakeup;

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use meridian_domain::config::layer::Target;
use meridian_domain::config::name::{Application, Document};
use meridian_domain::name::TenantId;
use parking_lot::Mutex;

use self::candidate::CachedRollout;
use self::difference::Bases;
use self::followed::FollowedDocuments;
use self::outcome::CachedOutcome;
use self::starts::Starts;
use self::wakeup::Wakeups;

/// A document of an application.
type DocumentId = (Application, Document);
type Targets = HashMap<Target, Arc<Observed>>;

/// All observers of documents on this member.
#[derive(Default)]
pub struct Audience {
    tenants: Mutex<HashMap<TenantId, HashMap<DocumentId, Targets>>>,
    /// The number of the next observer.
    next: AtomicU64,
    /// Limits the documents of each tenant.
    pub followed: FollowedDocuments,
    /// Instances that started with values that are not committed.
    pub starts: Starts,
    /// Wakes the streams that a write concerns.
    pub wakeups: Wakeups,
}

/// A document with its target.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Topic {
    pub tenant: TenantId,
    pub application: Application,
    pub document: Document,
    /// The target for which the document is resolved.
    pub target: Target,
}

/// A document and target with at least one observer.
pub struct Observed {
    /// The document and target.
    pub topic: Topic,
    /// The last effective document.
    pub latest: CachedOutcome,
    /// The rollout that has new values for it.
    pub rollout: CachedRollout,
    /// The texts that observers have who get differences.
    pub bases: Bases,
    observers: Mutex<HashMap<u64, Observer>>,
}

/// A client that follows a document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Observer {
    /// The authenticated name.
    pub requester: Box<str>,
    /// The address of the client, if known.
    pub address: Option<IpAddr>,
    /// The start of the watch, in milliseconds since 1970-01-01T00:00:00Z.
    pub since_ms: u64,
    /// Whether it reports what it uses: see [`crate::instances`].
    pub is_reporting: bool,
}

/// The registration of an observer, which is removed on drop.
pub struct ObserverRegistration {
    audience: Arc<Audience>,
    observed: Arc<Observed>,
    number: u64,
}

impl Audience {
    /// Registers an observer.
    pub fn join(self: &Arc<Self>, topic: Topic, observer: Observer) -> ObserverRegistration {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let mut tenants = self.tenants.lock();
        let document_id = (topic.application.clone(), topic.document.clone());
        let documents = tenants.entry(topic.tenant).or_default();
        let targets = documents.entry(document_id).or_default();
        let observed = targets.entry(topic.target.clone()).or_insert_with(|| {
            Arc::new(Observed {
                topic,
                latest: CachedOutcome::default(),
                rollout: CachedRollout::default(),
                bases: Bases::default(),
                observers: Mutex::default(),
            })
        });
        // Inserted while `tenants` is locked, because `forget` relies on it to detect new observers.
        observed.observers.lock().insert(number, observer);
        ObserverRegistration { audience: Arc::clone(self), observed: Arc::clone(observed), number }
    }

    /// The observed targets of some or all documents of a tenant, up to `limit`. The flag says whether there are more.
    pub fn observed(
        &self,
        tenant: TenantId,
        documents: Option<&[DocumentId]>,
        limit: usize,
    ) -> (Vec<Arc<Observed>>, bool) {
        let tenants = self.tenants.lock();
        let Some(all) = tenants.get(&tenant) else {
            return (vec![], false);
        };
        let take = |targets: &mut dyn Iterator<Item = &Targets>| {
            let each = targets.flat_map(HashMap::values);
            each.take(limit + 1).cloned().collect::<Vec<_>>()
        };
        let mut found = match documents {
            None => take(&mut all.values()),
            Some(documents) => {
                take(&mut documents.iter().filter_map(|document_id| all.get(document_id)))
            }
        };
        let more = found.len() > limit;
        found.truncate(limit);
        (found, more)
    }

    /// The number of observers of a document and target.
    pub fn count(&self, topic: &Topic) -> usize {
        let tenants = self.tenants.lock();
        let document_id = (topic.application.clone(), topic.document.clone());
        let documents = tenants.get(&topic.tenant);
        let targets = documents.and_then(|documents| documents.get(&document_id));
        let observed = targets.and_then(|targets| targets.get(&topic.target));
        observed.map_or(0, |observed| observed.count())
    }

    /// Removes a document and target without observers.
    fn forget(&self, observed: &Arc<Observed>) {
        let topic = &observed.topic;
        let mut tenants = self.tenants.lock();
        if !observed.observers.lock().is_empty() {
            return;
        }
        let Some(documents) = tenants.get_mut(&topic.tenant) else {
            return;
        };
        let document_id = (topic.application.clone(), topic.document.clone());
        if let Some(targets) = documents.get_mut(&document_id) {
            // Meanwhile the entry may have been removed and created again by other observers.
            let held = targets.get(&topic.target);
            if held.is_some_and(|held| Arc::ptr_eq(held, observed)) {
                targets.remove(&topic.target);
            }
            if targets.is_empty() {
                documents.remove(&document_id);
            }
        }
        if documents.is_empty() {
            tenants.remove(&topic.tenant);
        }
    }
}

impl Observed {
    /// The number of observers.
    pub fn count(&self) -> usize {
        self.observers.lock().len()
    }

    /// The number of observers that report what they use.
    pub fn reporting_count(&self) -> usize {
        let observers = self.observers.lock();
        let reporting = observers.values().filter(|observer| observer.is_reporting);
        reporting.count()
    }

    /// Up to `limit` observers.
    pub fn observers(&self, limit: usize) -> Vec<Observer> {
        self.observers.lock().values().take(limit).cloned().collect()
    }
}

impl ObserverRegistration {
    /// The observed document.
    pub fn observed(&self) -> &Observed {
        &self.observed
    }
}

impl Drop for ObserverRegistration {
    fn drop(&mut self) {
        let is_empty = {
            let mut observers = self.observed.observers.lock();
            observers.remove(&self.number);
            observers.is_empty()
        };
        if is_empty {
            self.audience.forget(&self.observed);
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use super::*;

    fn topic(tenant: u32, document: &str, labels: &str) -> Topic {
        Topic {
            tenant: TenantId(tenant),
            application: Application::new("shop").unwrap(),
            document: Document::new(document).unwrap(),
            target: Target {
                labels: meridian_domain::config::layer::Labels::parse(labels).unwrap(),
                ..Target::default()
            },
        }
    }

    fn observer(requester: &str) -> Observer {
        Observer { requester: requester.into(), address: None, since_ms: 1, is_reporting: false }
    }

    #[test]
    fn dropped_observers_are_removed_with_their_empty_entries() {
        let audience = Arc::<Audience>::default();
        let join = |tenant, document, labels, requester| {
            audience.join(topic(tenant, document, labels), observer(requester))
        };
        let (ann, bob) = (join(1, "limits", "", "ann"), join(1, "limits", "", "bob"));
        let counts = ["", "a=1"].map(|labels| audience.count(&topic(1, "limits", labels)));
        assert_eq!(counts, [2, 0]);
        let (eve, far) = (join(1, "page", "a=1", "eve"), join(2, "limits", "", "far"));
        let seen = |tenant, documents: Option<&[DocumentId]>| {
            let (found, more) = audience.observed(TenantId(tenant), documents, 10);
            assert!(!more);
            let all = found.iter().flat_map(|observed| observed.observers(10));
            let mut all: Vec<String> = all.map(|observer| observer.requester.into()).collect();
            all.sort();
            all
        };
        assert_eq!(seen(1, None), ["ann", "bob", "eve"]);
        assert_eq!(seen(2, None), ["far"]);
        let page = topic(1, "page", "");
        let page = [(page.application, page.document)];
        assert_eq!(seen(1, Some(&page)), ["eve"]);
        assert_eq!(seen(2, Some(&page)), Vec::<String>::new());
        drop(ann);
        assert_eq!(seen(1, None), ["bob", "eve"]);
        drop((bob, eve, far));
        assert!(audience.tenants.lock().is_empty());
    }

    #[test]
    fn observed_targets_are_limited_and_further_ones_reported() {
        let audience = Arc::<Audience>::default();
        let registrations: Vec<ObserverRegistration> = (0..5)
            .map(|n| audience.join(topic(1, "limits", &format!("n={n}")), observer("ann")))
            .collect();
        for (limit, found, more) in [(4, 4, true), (5, 5, false)] {
            let (all, cut) = audience.observed(TenantId(1), None, limit);
            assert_eq!((all.len(), cut), (found, more));
        }
        assert_eq!(registrations.len(), 5);
    }
}
