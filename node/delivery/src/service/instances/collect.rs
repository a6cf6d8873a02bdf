//! Collects the reports of instances from all members, page by page.
//!
//! ```text
//!   member a   shop/web-1 #7               shop/web-3 #2   and more
//!   member b   shop/web-1 #9  shop/web-2 #4                           shop/web-5 #1
//!   page       shop/web-1 #9  shop/web-2 #4  shop/web-3 #2            the next page begins after web-3
//! ```
//!
//! An instance that changed the member is known to both; the report with the higher number counts. An instance with several
//! processes has the reports of all that have a stream at some member. Its newest report always counts, so that it does not disappear
//! when it crashes. A process that has lost its stream says so in frequent reports, which count while they are recent: it still serves
//! its old values.
//!
//! A process whose token was replaced has reports under two identities. Only the later one counts.
//!
//! Servers replace their workers from time to time. A worker that says so with a last report, while others go on, is no restart.
//! Neither is a job that has ended with the exit code 0.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bytes::Bytes;
use meridian_data_plane::members::ask_members;
use meridian_domain::drift::InstanceReport;
use meridian_domain::drift::instances::KnownReport;
use meridian_domain::drift::state::SILENT_AFTER_MS;
use meridian_domain::name::TenantId;
use meridian_member::pipeline::Pipeline;
use meridian_proto::api::instance as wire;
use meridian_proto::api::v1::ReportInstanceRequest;
use meridian_proto::peer;
use meridian_raft::Unavailable;
use prost::Message;

use crate::instances::{ProcessKey, Registry};

/// The peer method that returns the instances of a member: [`peer::InstanceQuestion`] to [`peer::InstanceAnswer`].
pub const ASK_INSTANCES: u16 = 22;

/// Timeout for the answers of the members.
pub const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum number of instances in a response.
pub const PAGE_MAX: u32 = 5_000;
/// The size of a response after which it ends, in bytes: half of what members accept from each other.
const RESPONSE_BYTES: usize = 8 * 1024 * 1024;

/// Before the key of an instance: its last report, which is kept for rotations. They must tell an
/// instance that has ended from one whose report is lost. No application begins like this.
pub(super) const FAREWELL: &str = "~";

/// The `place` of an applied document that the process cannot follow.
const STALE_PLACE: &str = "stream";
/// How long such a report shows that its process runs, in milliseconds: three of the longest intervals.
const STALE_REPORT_MS: u64 = 30_000;
/// A process that ends waits only a second for the answer to its last report.
const LAST_REPORT_TIMEOUT: Duration = Duration::from_millis(400);

/// Instances from all members.
#[derive(Debug, Default)]
pub struct Page {
    /// Sorted by key.
    pub instances: Vec<Instance>,
    /// The last key of the page; none on the last page.
    pub next: Option<String>,
    /// The members that did not answer.
    pub unheard: Vec<String>,
    /// The number of processes that have not crashed: those with a stream, and workers that have ended recently with a last report.
    pub sound: usize,
    /// The keys of instances whose processes have all ended as planned.
    pub ended: Vec<String>,
    /// The keys of instances of which a process has sent a last report, each with the age of that
    /// in milliseconds. Only for a question without a prefix, in a tenant with rotations.
    pub farewells: Vec<(String, u64)>,
}

/// An instance with the newest reports of its processes.
#[derive(Debug)]
pub struct Instance {
    pub key: String,
    pub known: KnownReport,
    pub address: String,
    pub age_ms: u64,
    /// When the report was sent, by the clock of the instance, in milliseconds since 1970-01-01T00:00:00Z. Clients number their
    /// reports with the time in microseconds; the number of another program may be smaller than every time. Zero if the instance has
    /// several processes and none has crashed, so that their starts mean nothing.
    pub sent_ms: u64,
    /// Whether one of its processes has a stream. Only those that take part in rollouts show one.
    pub is_connected: bool,
}

impl Instance {
    /// The authenticated name that reported it.
    pub fn who(&self) -> &str {
        self.key.splitn(3, '/').nth(2).unwrap_or_default()
    }
}

/// Answers the question of another member.
pub fn answer(registry: &Registry, question: Bytes) -> Result<Bytes, Unavailable> {
    let question = peer::InstanceQuestion::decode(question).map_err(|_| Unavailable::NotCapable)?;
    let peer::InstanceQuestion { tenant, prefix, after, limit } = question;
    let now = Instant::now();
    let limit = limit.min(PAGE_MAX) as usize;
    let (found, more) = registry.page(TenantId(tenant), &prefix, &after, limit, now);
    let (connected, more_connected) =
        registry.connections.page(TenantId(tenant), &prefix, &after, limit);
    // Beyond the end of one list, the other one would be incomplete.
    let ends = [
        found.last().map(|(place, _)| place).filter(|_| more),
        connected.last().filter(|_| more_connected),
    ];
    let end = ends.into_iter().flatten().map(|(key, _)| key.clone()).min();
    let mut all: BTreeMap<ProcessKey, peer::InstanceEntry> = BTreeMap::new();
    for (place, entry) in found {
        let age = now.saturating_duration_since(entry.received);
        let address = entry.address.map(|address| address.to_string());
        let written = peer::InstanceEntry {
            number: entry.number,
            age_ms: age.as_millis() as u64,
            address: address.unwrap_or_default(),
            report: entry.report,
            ..peer::InstanceEntry::default()
        };
        all.insert(place, written);
    }
    for place in connected {
        all.entry(place).or_default().is_connected = true;
    }
    let mut answer = peer::InstanceAnswer { instances: vec![], more: end.is_some() };
    let mut bytes = 0;
    for ((key, process), entry) in all {
        let is_next = answer.instances.last().is_none_or(|last| *last.key != *key);
        if is_next && (bytes > RESPONSE_BYTES || end.as_ref().is_some_and(|end| key > *end)) {
            answer.more = true;
            break;
        }
        bytes += entry.report.len();
        answer.instances.push(peer::InstanceEntry { key: key.into(), process, ..entry });
    }
    Ok(answer.encode_to_vec().into())
}

/// Asks all members for the next instances.
pub async fn page(pipeline: &Pipeline, question: &peer::InstanceQuestion) -> Page {
    let deadline = tokio::time::Instant::now() + ANSWER_TIMEOUT;
    merge(ask_members(pipeline, ASK_INSTANCES, question, deadline).await)
}

/// Whether another process of an instance has a stream at some member.
pub async fn has_other_process(
    pipeline: &Pipeline,
    tenant: TenantId,
    key: &str,
    process: u64,
) -> bool {
    let question = peer::InstanceQuestion {
        tenant: tenant.0,
        prefix: key.into(),
        after: String::new(),
        limit: 1,
    };
    let deadline = tokio::time::Instant::now() + LAST_REPORT_TIMEOUT;
    let answers: Vec<(String, Option<peer::InstanceAnswer>)> =
        ask_members(pipeline, ASK_INSTANCES, &question, deadline).await;

    let answers = answers.into_iter().filter_map(|(_, answer)| answer);
    let mut entries = answers.flat_map(|answer| answer.instances);
    entries.any(|entry| entry.key == key && entry.process != process && entry.is_connected)
}

/// Whether a process cannot follow one of its documents.
pub fn is_stale(report: &InstanceReport) -> bool {
    report.documents.iter().any(|reported| &*reported.place == STALE_PLACE)
}

/// The processes of instances, by the key of the instance and the number of the process.
type Processes = BTreeMap<String, BTreeMap<u64, peer::InstanceEntry>>;

fn merge(answers: Vec<(String, Option<peer::InstanceAnswer>)>) -> Page {
    let mut instances = Processes::new();
    let mut page = Page::default();
    for (member, answer) in answers {
        let Some(answer) = answer else {
            page.unheard.push(member);
            continue;
        };
        // A member with more instances may have some between its last one and the last one of another member.
        if answer.more
            && let Some(last) = answer.instances.last()
            && page.next.as_ref().is_none_or(|next| last.key < *next)
        {
            page.next = Some(last.key.clone());
        }
        for entry in answer.instances {
            let processes = instances.entry(entry.key.clone()).or_default();
            let known = processes.entry(entry.process).or_default();
            let is_connected = known.is_connected || entry.is_connected;
            if known.number < entry.number {
                *known = entry;
            }
            known.is_connected = is_connected;
        }
    }
    follow_identities(&mut instances);
    for (key, processes) in instances {
        if page.next.as_ref().is_some_and(|next| key > *next) {
            break;
        }
        if let Some(key) = key.strip_prefix(FAREWELL) {
            page.farewells.extend(processes.values().map(|entry| (key.to_owned(), entry.age_ms)));
            continue;
        }
        page.sound += processes.values().filter(|entry| is_sound(entry)).count();
        if !processes.is_empty() && processes.values().all(|it| is_sound(it) && !it.is_connected) {
            page.ended.push(key.clone());
        }
        page.instances.extend(combine(key, processes.into_values().collect()));
    }
    page
}

/// Keeps each process only under the identity of its latest report.
///
/// The number of a process is random, and no API shows it, so a caller cannot hide the report of another one. That is not so for small
/// numbers, which a program may have chosen itself.
fn follow_identities(instances: &mut Processes) {
    let mut identities: BTreeMap<(&str, u64), Vec<(&String, &peer::InstanceEntry)>> =
        BTreeMap::new();
    for (key, processes) in &*instances {
        let instance = key.match_indices('/').nth(1).and_then(|(at, _)| key.get(..at));
        for (process, entry) in processes.range(u64::from(u32::MAX)..) {
            identities.entry((instance.unwrap_or(key), *process)).or_default().push((key, entry));
        }
    }
    let mut moves = vec![];
    for ((_, process), all) in identities.into_iter().filter(|(_, all)| all.len() > 1) {
        let reported = all.iter().filter(|(_, entry)| !entry.report.is_empty());
        if let Some((latest, _)) = reported.min_by_key(|(_, entry)| entry.age_ms) {
            let others = all.iter().filter(|(key, _)| key != latest);
            moves.extend(others.map(|(key, _)| (process, (*key).clone(), (*latest).clone())));
        }
    }
    for (process, from, to) in moves {
        let earlier = instances.get_mut(&from).and_then(|processes| processes.remove(&process));
        let latest = instances.get_mut(&to).and_then(|processes| processes.get_mut(&process));
        if let Some((earlier, latest)) = earlier.zip(latest) {
            // A stream keeps the token with which it was opened.
            latest.is_connected |= earlier.is_connected;
        }
    }
}

/// The instance of some processes. `None` if all have ended, or none has reported.
///
/// A `meridian run` that has only secrets shows no stream, and its command may report under the
/// same name. Neither must hide the other.
fn combine(key: String, processes: Vec<peer::InstanceEntry>) -> Option<Instance> {
    if processes.len() == 1 {
        return combine_running(key, processes);
    }
    let (parents, others): (Vec<_>, Vec<_>) = processes.into_iter().partition(|entry| {
        let report = read(entry.report.clone());
        report.is_some_and(|it| it.documents.iter().all(|it| it.secrets_revision().is_some()))
    });

    let parent = combine_running(key.clone(), parents);
    let Some(mut instance) = combine_running(key, others) else { return parent };
    if let Some(parent) = parent.filter(|it| instance.known.is_silent || !it.known.is_silent) {
        instance.known.report.add_process(parent.known.report);
    }
    Some(instance)
}

fn combine_running(key: String, mut processes: Vec<peer::InstanceEntry>) -> Option<Instance> {
    processes.sort_by_key(|entry| std::cmp::Reverse(entry.number));
    let is_unbroken = processes.len() > 1 && processes.iter().all(is_sound);
    let is_connected = processes.iter().any(|entry| entry.is_connected);
    let each = processes.into_iter().enumerate();
    let running = each.filter(|(at, entry)| *at == 0 || is_running(entry));
    let mut reports = running.filter_map(|(_, entry)| Some((read(entry.report.clone())?, entry)));
    let (mut report, newest) = reports.next()?;
    for (other, _) in reports {
        report.add_process(other);
    }
    Some(Instance {
        key,
        known: KnownReport { report, is_silent: newest.age_ms > SILENT_AFTER_MS },
        address: newest.address,
        age_ms: newest.age_ms,
        sent_ms: if is_unbroken { 0 } else { (newest.number / 1_000).max(1) },
        is_connected,
    })
}

fn is_running(entry: &peer::InstanceEntry) -> bool {
    if entry.is_connected {
        return entry.age_ms <= SILENT_AFTER_MS;
    }
    entry.age_ms <= STALE_REPORT_MS && read(entry.report.clone()).as_ref().is_some_and(is_stale)
}

/// Whether a process runs, or has ended with a last report.
fn is_sound(entry: &peer::InstanceEntry) -> bool {
    entry.is_connected || read(entry.report.clone()).is_none()
}

/// Decodes a report. `None` if it has no documents, or if another version wrote it in a way that this one does not understand.
fn read(report: Bytes) -> Option<InstanceReport> {
    let report = wire::report(&ReportInstanceRequest::decode(report).ok()?).ok()?;
    (!report.documents.is_empty()).then_some(report)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use meridian_proto::api::v1::ReportedDocument;

    use super::*;
    use crate::instances::Entry;

    /// The report of a process that uses this revision; without one, its last report.
    fn entry(name: &str, number: u64, revision: Option<i64>) -> peer::InstanceEntry {
        let used = revision.map(|revision| ReportedDocument {
            document: "limits".into(),
            revision,
            ..ReportedDocument::default()
        });
        let report = ReportInstanceRequest {
            application: "shop".into(),
            instance: name.into(),
            documents: used.into_iter().collect(),
            ..ReportInstanceRequest::default()
        };
        peer::InstanceEntry {
            key: format!("shop/{name}/jwt:https://issuer|x"),
            number,
            report: report.encode_to_vec().into(),
            ..peer::InstanceEntry::default()
        }
    }

    fn member(instances: &[(&str, u64, u64)], more: bool) -> Option<peer::InstanceAnswer> {
        let instances = instances.iter().map(|(name, number, age_ms)| peer::InstanceEntry {
            age_ms: *age_ms,
            ..entry(name, *number, Some(1))
        });
        Some(peer::InstanceAnswer { instances: instances.collect(), more })
    }

    #[test]
    fn a_process_counts_while_any_member_has_its_stream_or_its_report_is_the_newest() {
        let revision = |reports: &[(u64, Option<i64>)], connected: &[u64]| {
            let has_ended = reports.iter().any(|(_, revision)| revision.is_none());
            let reports = reports.iter().zip(1..).map(|((process, revision), number)| {
                peer::InstanceEntry { process: *process, ..entry("web", number, *revision) }
            });
            let streams = connected.iter().map(|process| peer::InstanceEntry {
                process: *process,
                is_connected: true,
                report: Bytes::new(),
                ..entry("web", 0, None)
            });
            let answer = |instances| Some(peer::InstanceAnswer { instances, more: false });
            let (reports, streams) = (answer(reports.collect()), answer(streams.collect()));
            let page = merge(vec![("a".into(), reports), ("b".into(), streams)]);
            let ended = usize::from(has_ended);
            assert_eq!(page.sound, connected.len() + ended);
            let is_unbroken = page.instances.first().is_some_and(|one| one.sent_ms == 0);
            assert_eq!(is_unbroken, page.sound == 2);
            page.instances.first().map(|one| one.known.report.documents[0].revision)
        };
        let (old, new) = (Some(7), Some(9));
        assert_eq!(revision(&[(1, old), (2, new)], &[1, 2]), old);
        // The first one was killed, or both.
        assert_eq!(revision(&[(1, old), (2, new)], &[2]), new);
        assert_eq!(revision(&[(1, old), (2, new)], &[]), new);
        // The second one has ended.
        assert_eq!(revision(&[(1, old), (2, new), (2, None)], &[1]), old);
        assert_eq!(revision(&[(1, old), (2, new), (2, None)], &[]), None);
        assert_eq!(revision(&[], &[1]), None);
    }

    #[test]
    fn the_secrets_of_run_and_the_documents_of_its_command_do_not_hide_each_other() {
        let secrets = ReportedDocument {
            document: meridian_domain::drift::report::SECRETS_DOCUMENT.into(),
            prepared_revision: 7,
            ..ReportedDocument::default()
        };
        for number in [1, 3] {
            let mut parent = peer::InstanceEntry { process: 1, ..entry("web", number, None) };
            let mut report = ReportInstanceRequest::decode(parent.report).unwrap();
            report.documents.push(secrets.clone());
            parent.report = report.encode_to_vec().into();

            let instance = combine(String::new(), vec![parent, entry("web", 2, Some(9))]).unwrap();
            let found =
                instance.known.report.documents.iter().map(|it| it.secrets_revision() == Some(7));
            assert_eq!(found.collect::<Vec<_>>(), [false, true]);
        }
    }

    #[test]
    fn a_process_with_a_replaced_token_is_listed_once_and_hides_no_other() {
        let listed = |processes: [u64; 2]| {
            let reports = [("old", 9_000, true), ("new", 5, false)].into_iter().zip(processes);
            let instances = reports.map(|((who, age_ms, is_connected), process)| {
                let key = format!("shop/web/token:{who}");
                let report = entry("web", 1, Some(1));
                peer::InstanceEntry { key, process, age_ms, is_connected, ..report }
            });
            let answer = peer::InstanceAnswer { instances: instances.collect(), more: false };
            let page = merge(vec![("a".into(), Some(answer))]);
            assert_eq!(page.sound, 1);
            page.instances.iter().map(Instance::who).collect::<Vec<_>>().join(" ")
        };
        let random = 0x5eed_1234_5678_9abc;
        assert_eq!(listed([random, random]), "token:new");
        assert_eq!(listed([random, random + 1]), "token:new token:old");
        assert_eq!(listed([1, 1]), "token:new token:old");
    }

    #[test]
    fn the_newest_report_counts_and_a_page_has_no_gaps() {
        let answers = vec![
            ("a".into(), member(&[("web-1", 7, 200_000), ("web-3", 2, 0)], true)),
            ("b".into(), member(&[("web-1", 9, 5), ("web-2", 4, 0), ("web-5", 1, 0)], false)),
            ("c".into(), None),
        ];
        let page = merge(answers);
        let found = page.instances.iter().map(|instance| {
            let name = instance.known.report.instance.as_str();
            (name, instance.known.is_silent)
        });
        let found: Vec<_> = found.collect();
        assert_eq!(found, [("web-1", false), ("web-2", false), ("web-3", false)]);
        assert_eq!(page.instances[0].who(), "jwt:https://issuer|x");
        assert_eq!(page.next.as_deref(), Some("shop/web-3/jwt:https://issuer|x"));
        assert_eq!(page.unheard, ["c"]);
    }

    #[test]
    fn a_member_answers_with_what_was_reported_to_it() {
        let registry = Registry::default();
        let report = Bytes::from(vec![0; RESPONSE_BYTES + 1]);
        for key in ["a", "b"] {
            let entry = Entry {
                process: 0,
                is_last: false,
                number: 1,
                received: Instant::now(),
                address: Some([10, 0, 0, 1].into()),
                report: report.clone(),
            };
            registry.store(TenantId(1), key, entry).unwrap();
        }
        let _stream = registry.connections.add(TenantId(1), ("a".into(), 0));
        let question =
            peer::InstanceQuestion { tenant: 1, limit: 9, ..peer::InstanceQuestion::default() };
        let found = answer(&registry, question.encode_to_vec().into()).unwrap();
        let found = peer::InstanceAnswer::decode(found).unwrap();
        assert_eq!((found.instances.len(), found.more), (1, true));
        assert_eq!(found.instances[0].address, "10.0.0.1");
        assert!(found.instances[0].is_connected);
        assert!(answer(&registry, Bytes::from_static(b"\xff")).is_err());
    }
}
