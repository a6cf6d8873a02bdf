//! The documents and secrets that the agent follows.
//!
//! ```text
//!   common feeds        one for each target, one for all secrets        committed values; the cache on disk
//!   feeds of processes  one for each program that takes part in rollouts, with the common feed as its fallback
//!   feeds of programs   documents together with secrets, at one revision
//! ```
//!
//! Feeds do not belong to requests. A common feed follows a document until [`KEPT_UNUSED`] after its last reader, or until another
//! document needs the room; those of `prefetch` always. The feed of a process ends right after its last stream, because members take
//! an open stream as the sign that the process lives.

use std::collections::{BTreeSet, HashMap};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::StatusCode;
use meridian_client::Client;
use meridian_client::config::group::{
    DocumentGroup, DocumentSource, GroupOptions, GroupState, GroupTarget, GroupedDocument,
};
use meridian_client::config::live::FEEDS_MAX;
use meridian_document_http::sdk::{MANIFESTS, SECRETS};

use crate::answer::{Problem, is_unreachable};

/// How long a common feed follows a document without readers.
const KEPT_UNUSED: Duration = Duration::from_mins(10);
/// How often its unused documents are looked for.
const SWEEP_INTERVAL: Duration = Duration::from_mins(1);
/// Both times for the feed of a process. A program that adds a document needs a moment for its new stream.
const KEPT_FOR_PROCESS: Duration = Duration::from_millis(500);
/// Maximum number of documents in the feeds of all processes. Each has its own copy.
const PROCESS_DOCUMENTS_MAX: usize = 16_384;
/// How long the agent counts as full after it had no room for a document. Programs try again within this time.
const FULL_FOR: Duration = Duration::from_secs(10);
/// How often the connection to the members is checked for the log.
const OUTAGE_INTERVAL: Duration = Duration::from_secs(1);
/// How long a request waits for a document that the agent does not have. After it, the cache was read as well.
pub const PATIENCE: Duration = Duration::from_millis(2_000);
/// The instance of common feeds. Members list a stream without one as a program that does not report.
const OWN_INSTANCE: &str = "meridian-agent";

/// All feeds of the agent.
pub struct Feeds {
    client: Client,
    cache: Option<PathBuf>,
    common: Table,
    of_processes: Table,
    /// The documents that are always followed, for the agent's own target.
    prefetched: (Subject, BTreeSet<Arc<str>>),
    /// When and why there was no room for a document last.
    full: Mutex<Option<(Instant, String)>>,
}

/// What a feed follows.
#[derive(Clone, PartialEq, Eq, Hash)]
enum Subject {
    Documents(GroupTarget),
    /// Apart from documents, because older members reject a whole stream with a secret.
    Secrets,
    /// Apart for the same reason.
    Manifests(GroupTarget),
    /// Several of these kinds. Only while no member answers, they come from their common feeds.
    Program(GroupTarget),
}

/// The feeds of one kind.
struct Table {
    feeds: Mutex<HashMap<Subject, Arc<Feed>>>,
    documents_max: usize,
}

/// The documents of one subject.
pub struct Feed {
    pub group: DocumentGroup,
    uses: Mutex<HashMap<Arc<str>, Use>>,
    /// Keeps the fallbacks of a process in their table.
    _common: Vec<Arc<Feed>>,
}

struct Use {
    readers: usize,
    last: Instant,
}

/// Documents that a stream reads. They are followed until it is dropped.
pub struct Reading {
    pub feed: Arc<Feed>,
    pub names: Vec<Arc<str>>,
    /// The same documents in the common feeds, where the next process finds them during an outage.
    _common: Vec<Reading>,
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Whether the name of a document is that of a secret.
fn is_secret(name: &str) -> bool {
    name.split_once('/').is_some_and(|(application, _)| application == SECRETS)
}

impl Subject {
    /// The subject of the common feed of a target.
    fn common(target: &GroupTarget) -> Self {
        Self::Documents(GroupTarget { instance: OWN_INSTANCE.into(), process: 0, ..target.clone() })
    }

    /// The subject of the common feed that has a document, secret or manifest.
    fn of(target: &GroupTarget, name: &str) -> Self {
        if is_secret(name) {
            Self::Secrets
        } else if name.starts_with(MANIFESTS) {
            Self::Manifests(GroupTarget { instance: String::new(), process: 0, ..target.clone() })
        } else {
            Self::common(target)
        }
    }

    /// The subject for a stream with several kinds. Programs outside rollouts share it.
    fn program(target: &GroupTarget) -> Self {
        let mut target = target.clone();
        if target.process == 0 {
            target.instance = OWN_INSTANCE.into();
        }
        Self::Program(target)
    }
}

impl Table {
    fn new(documents_max: usize) -> Self {
        Self { feeds: Mutex::default(), documents_max }
    }

    fn has_room(&self, feed: &Feed, added: usize) -> bool {
        let followed: usize = locked(&self.feeds).values().map(|feed| feed.group.len()).sum();
        followed + added <= self.documents_max && feed.group.len() + added <= FEEDS_MAX
    }
}

impl Feeds {
    pub fn new(
        client: Client,
        cache: Option<PathBuf>,
        own: &GroupTarget,
        prefetch: Vec<Arc<str>>,
    ) -> Arc<Self> {
        let names: BTreeSet<Arc<str>> = prefetch.into_iter().collect();
        let feeds = Arc::new(Self {
            client,
            cache,
            common: Table::new(FEEDS_MAX + names.len()),
            of_processes: Table::new(PROCESS_DOCUMENTS_MAX),
            prefetched: (Subject::common(own), names.clone()),
            full: Mutex::default(),
        });
        if !names.is_empty() {
            // The settings limit their number.
            let _ = feeds.of(Subject::common(own), vec![]).group.add(names);
        }
        feeds
    }

    /// The feed of a process if its `common` one is given; otherwise a common feed.
    fn of(&self, subject: Subject, common: Vec<Arc<Feed>>) -> Arc<Feed> {
        let table = if common.is_empty() { &self.common } else { &self.of_processes };
        let mut feeds = locked(&table.feeds);
        let feed = feeds.entry(subject).or_insert_with_key(|subject| {
            let cache = self.cache.clone().filter(|_| common.is_empty());
            let options = (common.iter())
                .fold(GroupOptions::default().cache(cache), |all, it| all.fallback(&it.group));
            let (target, options) = match subject {
                Subject::Documents(target) | Subject::Program(target) => {
                    (target.clone(), options.withholding_flags())
                }
                Subject::Secrets => (GroupTarget::default(), options),
                Subject::Manifests(target) => (target.clone(), options),
            };
            let group = self.client.config_group_with(target, options);
            Arc::new(Feed { group, uses: Mutex::default(), _common: common })
        });
        Arc::clone(feed)
    }

    /// The states of the common feeds. They have all documents that are followed.
    pub fn states(&self) -> Vec<Arc<GroupState>> {
        locked(&self.common.feeds).values().map(|feed| feed.group.state()).collect()
    }

    /// Whether a feed has found that no member answers.
    pub fn are_members_away(&self) -> bool {
        self.states().iter().any(|state| state.trouble.as_ref().is_some_and(is_unreachable))
    }

    /// The state of the agent's own target, and the documents that it must have.
    pub fn prefetched(&self) -> (Arc<GroupState>, &BTreeSet<Arc<str>>) {
        let (subject, names) = &self.prefetched;
        (self.of(subject.clone(), vec![]).group.state(), names)
    }

    /// What a member has last sent for a secret that is followed. Empty if that was no value.
    pub fn secret(&self, name: &str) -> Option<Bytes> {
        let state = locked(&self.common.feeds).get(&Subject::Secrets)?.group.state();
        let found = state.documents.get(format!("{SECRETS}/{name}").as_str())?;
        let body = found.event.state.as_ref().and_then(|state| state.body.clone());
        (found.source == DocumentSource::Member).then(|| body.unwrap_or_default())
    }

    /// Follows documents, secrets and manifests.
    pub fn follow(&self, target: &GroupTarget, names: Vec<Arc<str>>) -> Result<Reading, Problem> {
        let mut kinds: HashMap<Subject, Vec<Arc<str>>> = HashMap::new();
        for name in &names {
            kinds.entry(Subject::of(target, name)).or_default().push(Arc::clone(name));
        }
        let has_documents = kinds.contains_key(&Subject::common(target));
        let common = kinds.into_iter().map(|(subject, names)| self.read(subject, names, vec![]));
        let common: Vec<Reading> = common.collect::<Result<_, _>>()?;

        match <[Reading; 1]>::try_from(common) {
            Ok([common]) if has_documents && target.process != 0 => {
                self.read(Subject::Documents(target.clone()), names, vec![common])
            }
            Ok([common]) => Ok(common),
            Err(several) => self.read(Subject::program(target), names, several),
        }
    }

    fn read(
        &self,
        subject: Subject,
        names: Vec<Arc<str>>,
        common: Vec<Reading>,
    ) -> Result<Reading, Problem> {
        let table = if common.is_empty() { &self.common } else { &self.of_processes };
        let fallbacks = match &subject {
            // Later readers of the same feed can need other kinds.
            Subject::Program(target) => {
                [Subject::common(target), Subject::Secrets, Subject::of(target, MANIFESTS)]
                    .map(|kind| self.of(kind, vec![]))
                    .into()
            }
            _ => common.iter().map(|reading| Arc::clone(&reading.feed)).collect(),
        };
        let feed = self.of(subject, fallbacks);
        {
            let mut uses = locked(&feed.uses);
            for name in &names {
                let last = Instant::now();
                let used = uses.entry(Arc::clone(name)).or_insert(Use { readers: 0, last });
                used.readers += 1;
                used.last = last;
            }
        }
        let reading = Reading { feed, names, _common: common };
        let Reading { feed, names, .. } = &reading;
        // An earlier request may have used the name, and found no room for the document.
        let added = names.iter().filter(|name| !feed.group.follows(name)).count();
        if added > 0 {
            let has_room = self.make_room(table, feed, added);
            if !has_room || feed.group.add(names.iter().cloned()).is_err() {
                return Err(self.note_full(table));
            }
        }
        Ok(reading)
    }

    /// Gives up documents without readers if that is necessary, the older ones first. Returns whether there is room.
    fn make_room(&self, table: &Table, feed: &Feed, added: usize) -> bool {
        for kept in [SWEEP_INTERVAL, Duration::ZERO] {
            if table.has_room(feed, added) {
                return true;
            }
            self.forget_unused(table, kept);
        }
        table.has_room(feed, added)
    }

    fn note_full(&self, table: &Table) -> Problem {
        let max = table.documents_max;
        let text =
            format!("the agent is full: it follows up to {max} documents, and all are in use");
        if self.why_full().is_none() {
            tracing::warn!("{text}; programs get no further ones");
        }
        *locked(&self.full) = Some((Instant::now(), text.clone()));
        let problem = Problem::new(StatusCode::TOO_MANY_REQUESTS, "TOO_MANY_DOCUMENTS", text);
        problem.hint("run several agents, or let some programs use the members")
    }

    /// Why a program has just been refused a document. `None` if none was.
    pub fn why_full(&self) -> Option<String> {
        let full = locked(&self.full).clone();
        full.filter(|(since, _)| since.elapsed() < FULL_FOR).map(|(_, reason)| reason)
    }

    /// Ends feeds that nobody reads. Runs until the agent ends.
    pub async fn sweep(&self) {
        let mut swept = Instant::now();
        loop {
            tokio::time::sleep(KEPT_FOR_PROCESS).await;
            self.forget_unused(&self.of_processes, KEPT_FOR_PROCESS);
            if swept.elapsed() >= SWEEP_INTERVAL {
                swept = Instant::now();
                self.forget_unused(&self.common, KEPT_UNUSED);
            }
        }
    }

    /// Logs when documents cannot be followed, and when they can again. Runs until the agent ends.
    pub async fn log_outages(&self) {
        let mut was_troubled = false;
        loop {
            tokio::time::sleep(OUTAGE_INTERVAL).await;
            let trouble = self.states().iter().find_map(|state| state.trouble.clone());
            match &trouble {
                Some(error) if !was_troubled => {
                    tracing::warn!("programs get the last known documents: {error}");
                }
                None if was_troubled => tracing::info!("documents are current again"),
                _ => {}
            }
            was_troubled = trouble.is_some();
        }
    }

    fn forget_unused(&self, table: &Table, kept: Duration) {
        let (own, prefetched) = &self.prefetched;
        locked(&table.feeds).retain(|subject, feed| {
            let mut uses = locked(&feed.uses);
            uses.retain(|_, used| used.readers > 0 || used.last.elapsed() < kept);
            let is_needed =
                |name: &str| uses.contains_key(name) || subject == own && prefetched.contains(name);
            feed.group.retain(is_needed);
            // A request may have taken the feed, and adds its documents now.
            !feed.group.is_empty() || Arc::strong_count(feed) > 1
        });
    }
}

impl Reading {
    /// The document, if there is one in memory. Waits for it for [`PATIENCE`].
    pub async fn document(&self, name: &str) -> (Arc<GroupState>, Option<GroupedDocument>) {
        let state = self.feed.group.state();
        if let Some(found) = state.documents.get(name).cloned() {
            return (state, Some(found));
        }
        let mut states = self.feed.group.subscribe();
        let found = states.wait_for(|state| state.documents.contains_key(name));
        // Without a document, the state has the reason.
        let _ = tokio::time::timeout(PATIENCE, found).await;
        let state = self.feed.group.state();
        let found = state.documents.get(name).cloned();
        (state, found)
    }
}

impl Drop for Reading {
    fn drop(&mut self) {
        let mut uses = locked(&self.feed.uses);
        for name in &self.names {
            if let Some(used) = uses.get_mut(name) {
                used.readers = used.readers.saturating_sub(1);
                used.last = Instant::now();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use std::net::TcpListener;

    use meridian_client::Options;

    use super::*;

    /// Feeds whose member never answers.
    fn feeds() -> (Arc<Feeds>, TcpListener) {
        let member = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = member.local_addr().unwrap().to_string();
        let client = Client::lazy([address], Options::default()).unwrap();
        (Feeds::new(client, None, &GroupTarget::default(), vec![]), member)
    }

    #[tokio::test]
    async fn documents_without_readers_make_room_for_others() {
        let (feeds, _member) = feeds();
        let target = GroupTarget::default();
        let all = (0..FEEDS_MAX).map(|number| format!("shop/{number}").into());
        let others = feeds.follow(&target, all.collect()).unwrap();
        assert_eq!(feeds.why_full(), None);
        let follow = || feeds.follow(&target, vec!["shop/limits".into()]);
        assert!(follow().is_err() && follow().is_err());
        assert!(feeds.why_full().is_some());
        drop(others);
        assert!(follow().unwrap().feed.group.follows("shop/limits"));
    }

    #[tokio::test]
    async fn the_documents_of_an_ended_process_stay_in_the_common_feed() {
        let (feeds, _member) = feeds();
        let target = GroupTarget { instance: "web".into(), process: 7, ..GroupTarget::default() };
        let reading = feeds.follow(&target, vec!["shop/limits".into()]).unwrap();
        let processes = || {
            feeds.forget_unused(&feeds.of_processes, Duration::ZERO);
            locked(&feeds.of_processes.feeds).len()
        };
        assert_eq!(processes(), 1);
        drop(reading);
        assert_eq!(processes(), 0);
        assert!(feeds.of(Subject::common(&target), vec![]).group.follows("shop/limits"));
    }
}
