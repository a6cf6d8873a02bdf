//! Preference for near members: own zone, own region, then the region with the lowest latency.
//!
//! ```text
//!   probes, or the member list -> region and zone of each member
//!                                        |
//!   request -> open members -> not in a failed region -> nearest group -> the less loaded of two
//! ```
//!
//! A region has failed when all its members at the client's endpoints have. It is avoided for about [`AVOID`], at random, so
//! that the clients do not return together. Afterwards it gets a share of the requests that grows during [`RETURN`].
//!
//! Members of different regions have applied different revisions. A client that moves between them never reads an older
//! revision than before: see [`Near::is_older`].

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use arc_swap::ArcSwapOption;
use meridian_api::etcdserverpb::{MemberListRequest, ResponseHeader, cluster_methods};
use meridian_runtime::task;

use super::hedge::Hedges;
use super::pool::less_loaded;
use super::{Call, Client, Destination, Member, WeakClient};
use crate::error::Result;
use crate::locality::Locality;

/// How long a failed region is avoided: between three quarters and five quarters of this.
const AVOID: Duration = Duration::from_secs(5);
/// The time until a region that returns gets its full share of requests again.
const RETURN: Duration = Duration::from_secs(5);
/// Interval at which the regions of the members are read.
const REFRESH: Duration = Duration::from_mins(1);
/// The same after a failure.
const REFRESH_AGAIN: Duration = Duration::from_secs(2);

/// The state of a client that prefers near members.
#[derive(Debug)]
pub(crate) struct Near {
    /// The location of this program.
    own_locality: ArcSwapOption<Locality>,
    /// When the avoidance of each failed region ends. At most one entry per region of the endpoints.
    failed: Mutex<HashMap<String, Instant>>,
    /// The highest revision that a member has reported, and the generation of its cluster.
    seen: Mutex<(u64, i64)>,
    pub(super) hedges: Hedges,
}

impl Near {
    pub(super) fn new() -> Self {
        Self {
            own_locality: ArcSwapOption::empty(),
            failed: Mutex::default(),
            seen: Mutex::default(),
            hedges: Hedges::new(),
        }
    }

    /// The location of this program; `None` if the client has no preference.
    pub(crate) fn locality(&self) -> Option<Arc<Locality>> {
        self.own_locality.load_full()
    }

    /// Removes the members of failed regions, if others remain.
    pub(super) fn leave_failed_regions(&self, open: &mut Vec<&Arc<Member>>) {
        let now = Instant::now();
        let mut failed = self.failed.lock().unwrap_or_else(PoisonError::into_inner);
        if failed.is_empty() {
            return;
        }
        failed.retain(|_, until| share(*until, now) < 1.0);
        let avoided: Vec<&String> = failed
            .iter()
            .filter(|(_, until)| rand::random::<f64>() >= share(**until, now))
            .map(|(region, _)| region)
            .collect();
        let is_open = |member: &&Arc<Member>| {
            let location = member.location();
            !location.is_some_and(|location| avoided.contains(&&location.region))
        };
        if open.iter().any(is_open) {
            open.retain(is_open);
        }
    }

    /// Whether the region of a member does not get its full share of requests yet.
    pub(super) fn avoids_region_of(&self, member: &Member) -> bool {
        let failed = self.failed.lock().unwrap_or_else(PoisonError::into_inner);
        let until = member.location().and_then(|location| failed.get(&location.region).copied());
        until.is_some_and(|until| share(until, Instant::now()) < 1.0)
    }

    /// Avoids the region of a failed member if none of its members is healthy.
    pub(super) fn note_failure(&self, failed: &Member, members: &[Arc<Member>]) {
        let Some(location) = failed.location() else {
            return;
        };
        let is_beside = |member: &&Arc<Member>| {
            let other = member.location();
            other.is_some_and(|other| other.region == location.region)
        };
        if members.iter().filter(is_beside).any(|member| member.avoided_for().is_zero()) {
            return;
        }
        let until = Instant::now() + AVOID.mul_f64(rand::random_range(0.75..1.25));
        let mut failed = self.failed.lock().unwrap_or_else(PoisonError::into_inner);
        tracing::debug!(region = location.region, "avoiding a region without healthy members");
        failed.insert(location.region.clone(), until);
    }

    /// Whether a response is older than one that the client has seen from the same cluster. Otherwise remembers its
    /// revision.
    fn is_older(&self, generation: u64, revision: i64) -> bool {
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        if generation < seen.0 || (generation, revision) >= *seen {
            *seen = (*seen).max((generation, revision));
            return false;
        }
        true
    }
}

/// The share of the requests that a region gets whose avoidance ends at `until`.
fn share(until: Instant, now: Instant) -> f64 {
    now.saturating_duration_since(until).div_duration_f64(RETURN).min(1.0)
}

/// The nearest of the open members. Among equally near ones, the less loaded of two.
pub(super) fn nearest<'a>(
    open: &[&'a Arc<Member>],
    own_locality: &Locality,
) -> Option<&'a Arc<Member>> {
    let distance = |member: &Member| match member.location() {
        Some(location) if location.region != own_locality.region => 2,
        Some(location) if location.zone == own_locality.zone => 0,
        Some(_) => 1,
        None => 2,
    };
    let least = open.iter().map(|member| distance(member)).min()?;
    let mut group: Vec<_> =
        open.iter().filter(|member| distance(member) == least).copied().collect();
    if least == 2 {
        let first = *group.iter().min_by_key(|member| member.latency())?;
        let Some(location) = first.location() else {
            return Some(first);
        };
        group.retain(|member| {
            let other = member.location();
            other.is_some_and(|other| other.region == location.region)
        });
    }
    less_loaded(&group)
}

impl Client {
    /// Prefers members near this program, for this client and all its clones:
    ///
    /// - Requests go to the own zone, then to the own region, then to the region with the lowest latency.
    /// - A region whose members have all failed is avoided for 5 to 10 seconds. Then requests
    ///   and streams return to it.
    /// - If a read of keys or of a document takes longer than 95 % of the others, a second member is asked, too. This causes
    ///   at most 2 % additional reads.
    /// - [`Client::get`] and [`Client::range`] never return an older revision than this client has seen. If a member is
    ///   behind, a serializable read becomes linearizable.
    ///
    /// Takes precedence over [`Options::prefer`](crate::Options::prefer). With etcd,
    /// only the latency counts. Must be called within a tokio runtime.
    ///
    /// ```no_run
    /// # async fn example() -> meridian_client::Result<()> {
    /// use meridian_client::{Client, Locality, Options};
    /// let endpoints = ["http://eu-1:2379", "http://eu-2:2379", "http://us-1:2379"];
    /// let client = Client::connect(endpoints, Options::default()).await?;
    /// let client = client.near(Locality::region("eu-west").zone("a"));
    /// # Ok(()) }
    /// ```
    #[must_use]
    pub fn near(self, locality: Locality) -> Self {
        let before = self.pool().near.own_locality.swap(Some(Arc::new(locality)));
        if before.is_none() {
            task::spawn(refresh_locations(self.downgrade()));
        }
        self
    }

    /// Prefers the region for which the program reads its configuration, unless it has named one.
    pub(crate) fn default_to_region(&self, region: &str) {
        if !region.is_empty() && self.pool().near.locality().is_none() {
            drop(self.clone().near(Locality::region(region)));
        }
    }

    /// Prefers members near the same place as another client, if that one does.
    pub(super) fn near_as(self, other: &Self) -> Self {
        match other.pool().near.locality() {
            Some(locality) => self.near(Locality::clone(&locality)),
            None => self,
        }
    }

    /// Records the revision of a response. Returns whether this client has already seen a newer state. Does nothing without
    /// a preference for near members.
    pub(crate) fn note_revision(&self, header: Option<&ResponseHeader>) -> bool {
        let near = &self.pool().near;
        match header {
            Some(header) if near.own_locality.load().is_some() => {
                near.is_older(self.pool().epoch.generation(), header.revision)
            }
            _ => false,
        }
    }

    /// Reads the regions and zones of the members, unless they tell them to probes.
    async fn load_locations(&self) -> Result<()> {
        self.pool().settle(Duration::MAX).await;
        let members = self.pool().members();
        let reachable: Vec<_> = members.iter().filter(|member| member.is_reachable()).collect();
        if members.len() < 2
            || !reachable.is_empty() && reachable.iter().all(|it| it.is_described())
        {
            return Ok(());
        }

        // Learners of earlier releases reject this request.
        let call = Call::read("member list").to(Destination::Voter);
        let request = MemberListRequest { linearizable: false };
        let answer = self.call(call, request, cluster_methods::MEMBER_LIST).await?;
        for member in self.pool().members() {
            let url = &**member.url();
            let listed = answer.members.iter().find(|listed| {
                let is_same_url = |known: &String| known.trim_end_matches('/') == url;
                listed.id == member.id() || listed.client_ur_ls.iter().any(is_same_url)
            });
            if let Some(listed) = listed {
                member.set_location(&listed.region, &listed.zone);
                member.set_learner(listed.is_learner);
            }
        }
        Ok(())
    }
}

/// Keeps the regions of the members up to date until the client is dropped.
async fn refresh_locations(client: WeakClient) {
    loop {
        let pause = match client.upgrade() {
            None => return,
            Some(client) => match client.load_locations().await {
                Ok(()) => REFRESH,
                Err(error) => {
                    tracing::debug!(%error, "could not read the regions of the members");
                    if error.is_permanent() { REFRESH } else { REFRESH_AGAIN }
                }
            },
        };
        tokio::time::sleep(pause).await;
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]
    use std::collections::BTreeSet;

    use super::*;
    use crate::connect::Pool;
    use crate::options::Options;

    /// Two members in the own zone, one in another zone of the region, and two in each of two other regions.
    fn pool() -> Pool {
        let urls = ["a1:1", "a2:1", "b:1", "us1:1", "us2:1", "ap1:1", "ap2:1"];
        let pool = Pool::new(urls, &Options::default()).unwrap();
        let locations = [
            ("eu", "a", 1),
            ("eu", "a", 1),
            ("eu", "b", 2),
            ("us", "a", 80),
            ("us", "b", 80),
            ("ap", "a", 190),
            ("ap", "a", 190),
        ];
        for (member, (region, zone, ms)) in pool.members().iter().zip(locations) {
            member.set_location(region, zone);
            member.record_answer(Duration::from_millis(ms));
        }
        let own_locality = Locality::region("eu").zone("a");
        pool.near.own_locality.store(Some(Arc::new(own_locality)));
        pool
    }

    fn chosen_urls(pool: &Pool) -> BTreeSet<String> {
        let pick = |_| pool.pick(None, false, &[]).url().replace("http://", "");
        (0..200).map(pick).collect()
    }

    fn fail(pool: &Pool, numbers: std::ops::Range<usize>) {
        for member in &pool.members()[numbers] {
            // Several failures, so that the member itself is avoided for longer than this test takes.
            (0..8).for_each(|_| pool.mark_failed(member));
        }
    }

    #[tokio::test]
    async fn requests_go_to_the_nearest_group_that_is_healthy() {
        let pool = pool();
        let set = |names: &[&str]| names.iter().map(|name| format!("{name}:1")).collect();
        assert_eq!(chosen_urls(&pool), set(&["a1", "a2"]));
        fail(&pool, 0..2);
        assert_eq!(chosen_urls(&pool), set(&["b"]));
        fail(&pool, 2..3);
        assert_eq!(chosen_urls(&pool), set(&["us1", "us2"]));
        fail(&pool, 3..5);
        assert_eq!(chosen_urls(&pool), set(&["ap1", "ap2"]));
    }

    #[tokio::test]
    async fn a_failed_region_is_avoided_although_its_members_answer_again() {
        let pool = pool();
        fail(&pool, 0..3);
        pool.members()[..3].iter().for_each(|m| m.mark_healthy());
        let urls = chosen_urls(&pool);
        assert!(urls.iter().all(|url| url.starts_with("us")), "{urls:?}");
        // One failed member does not make a region fail.
        let pool = self::pool();
        fail(&pool, 0..1);
        pool.members()[0].mark_healthy();
        assert_eq!(chosen_urls(&pool).len(), 2);
    }

    #[tokio::test]
    async fn writes_avoid_learners_of_earlier_releases() {
        let pool = pool();
        pool.members()[..2].iter().for_each(|m| m.set_learner(true));
        pool.set_server_kind(crate::connect::ServerKind::Meridian);
        assert_eq!(&**pool.pick(None, true, &[]).url(), "http://b:1");
        assert!(chosen_urls(&pool).contains("a1:1"));
    }

    #[test]
    fn a_region_returns_gradually() {
        let now = Instant::now();
        let until = now + AVOID;
        assert!(share(until, now) <= 0.0);
        assert!(share(until, until) <= 0.0);
        assert!((share(until, until + RETURN / 2) - 0.5).abs() < 0.01);
        assert!(share(until, until + RETURN * 2) >= 1.0);
    }

    #[test]
    fn only_older_revisions_of_the_same_cluster_are_older() {
        let near = Near::new();
        assert!(!near.is_older(0, 7));
        assert!(near.is_older(0, 6));
        assert!(!near.is_older(0, 7));
        // The cluster was restored and has a lower revision.
        assert!(!near.is_older(1, 3));
        assert!(near.is_older(1, 2));
    }
}
