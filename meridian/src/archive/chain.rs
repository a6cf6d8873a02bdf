//! Which archive of a location contains a point.
//!
//! Every restore begins a new cluster with an archive of its own, often in the same place:
//!
//! ```text
//!   7f3a/0   |--------- .. ----------| restored
//!                                         '--> 91c0/1   |------- .. ------| recovered
//!                                                                               '--> 02be/2   |----- .. ->
//!            '------------- a -------------'    '------------- b ---------------'     '------- c ------->
//! ```
//!
//! The newest archive is used, and earlier times lead to the archives before it: the state is the one that clients saw at that
//! time. PostgreSQL follows its timelines in a similar way. The newest archive is the one with the last write, so a copy that
//! somebody started for a look does not hide a cluster that is in use.

use meridian_archive::log::Point;
use meridian_archive::{Archive, Catalog, Keys, Lineage, Store};
use meridian_cli::archive::TenantRevision;
use meridian_cli::failure::Failure;

use super::{Target, describe, failure};

/// An archive without its private keys.
pub(super) struct Known {
    pub lineage: Lineage,
    pub catalog: Catalog,
}

/// Reads the catalogues of all archives.
pub(super) async fn load(store: &Store, found: &[Lineage]) -> Result<Vec<Known>, Failure> {
    let mut all = vec![];
    for lineage in found {
        let archive = Archive::new(store.clone(), *lineage, Keys::default());
        let catalog = Catalog::load(&archive).await.map_err(|error| failure(&error))?;
        all.push(Known { lineage: *lineage, catalog });
    }
    Ok(all)
}

impl Known {
    /// The cluster that was recovered from this one.
    fn successor(&self) -> Option<Lineage> {
        self.catalog.tail.as_ref().and_then(|tail| tail.successor)
    }

    fn last(&self) -> Option<Point> {
        self.catalog.newest()
    }

    fn last_ms(&self) -> Option<u64> {
        self.last().map(|last| last.time_ms)
    }

    /// Its last write, and where it came from, for people.
    fn describe(&self, all: &[Self]) -> String {
        let last = match self.last() {
            Some(last) => format!("up to {}", describe(&last)),
            None => "no full backup, so nothing can be restored from it".into(),
        };
        let before = self.predecessor(all);
        let before =
            before.map_or_else(String::new, |it| format!(", restored from {}", it.lineage));
        format!("{}: {last}{before}", self.lineage)
    }

    /// The archive of the cluster from which this one was restored.
    fn predecessor<'a>(&self, all: &'a [Self]) -> Option<&'a Self> {
        let origin = self.catalog.origin().map(|origin| origin.lineage());
        let mut others = all.iter().filter(|other| other.lineage != self.lineage);
        others
            .find(|other| Some(other.lineage) == origin || other.successor() == Some(self.lineage))
    }
}

/// The archives that no other one continues, newest last. An archive that was written after a cluster was restored from it is
/// still in use.
fn open(all: &[Known]) -> Vec<&Known> {
    let is_here = |lineage| all.iter().any(|other| other.lineage == lineage);
    let is_continued = |known: &Known| {
        let mut others = all.iter().filter(|other| other.lineage != known.lineage);
        others.any(|other| {
            let origin = other.catalog.origin().map(|origin| origin.lineage());
            origin == Some(known.lineage) && other.last_ms() > known.last_ms()
        })
    };
    let open = all.iter().filter(|known| !known.successor().is_some_and(is_here));
    let open = open.filter(|known| !is_continued(known));
    let mut open: Vec<_> = open.collect();
    open.sort_by_key(|known| (known.last_ms(), known.lineage.epoch));
    open
}

/// Lists archives for a message.
fn list(archives: &[&Known], all: &[Known]) -> String {
    let lines = archives.iter().rev().map(|known| format!("\n  {}", known.describe(all)));
    lines.collect()
}

/// Selects the only archive that was not ended. A recovery ends the archive, so it does not guess.
pub(super) fn only(all: &[Known], location: &str) -> Result<Lineage, Failure> {
    match open(all).as_slice() {
        [only] => Ok(only.lineage),
        several => Err(Failure::usage(format!(
            "{location} contains the archives of several clusters: {}",
            list(several, all)
        ))
        .hint("select that of the lost cluster with --archive CLUSTER/EPOCH")),
    }
}

/// Selects the newest archive, or the one before it that contains the point. Returns it with the point in it.
pub(super) fn select(
    all: &[Known],
    location: &str,
    target: &Target,
    keys: &Keys,
) -> Result<(Lineage, Target), Failure> {
    let open = open(all);
    let Some((newest, others)) = open.split_last() else {
        let text = format!("all archives in {location} name another one as their successor");
        return Err(Failure::general(text).hint("select one with --archive CLUSTER/EPOCH"));
    };
    if !others.is_empty() {
        meridian_cli::note!(
            "meridian: {location} contains the archives of several clusters. The newest one is used; select another one with \
             --archive CLUSTER/EPOCH{}",
            list(&open, all)
        );
    }
    let mut at: &Known = newest;
    // Each step leads to another archive, unless somebody has changed them.
    for _ in all {
        if at.contains(target, keys) {
            break;
        }
        let Some(before) = at.predecessor(all) else {
            return Ok((newest.lineage, target.clone()));
        };
        if let Target::Time(time_ms) = target
            && before.last_ms().is_some_and(|last_ms| last_ms <= *time_ms)
        {
            return Ok(between(all, before, *time_ms));
        }
        at = before;
    }
    Ok((at.lineage, target.clone()))
}

/// The archive in use at a time after the last write of `before` and before the beginning of the one that was restored from it
/// last. Others may have been restored from it meanwhile:
///
/// ```text
///   7f3a/0   |----- .. -----|
///                '             '--> 91c0/1   |---- .. ----|
///                '--------------------------------------------> 02be/1   |----- .. ->
/// ```
fn between(all: &[Known], before: &Known, time_ms: u64) -> (Lineage, Target) {
    let begun = all.iter().filter(|known| known.begin_ms().is_some_and(|begin| begin <= time_ms));
    let related = begun.filter(|known| known.continues(before, all));
    let at = related.max_by_key(|known| known.begin_ms()).unwrap_or(before);
    let is_over = at.last_ms().is_some_and(|last_ms| last_ms <= time_ms);
    (at.lineage, if is_over { Target::Newest } else { Target::Time(time_ms) })
}

impl Known {
    /// Whether this is `before`, or the data came from it.
    fn continues(&self, before: &Self, all: &[Self]) -> bool {
        let chain = std::iter::successors(Some(self), |known| known.predecessor(all));
        // The limit matters only if somebody has changed the archives.
        chain.take(all.len()).any(|known| known.lineage == before.lineage)
    }

    /// The time of the first full backup.
    fn begin_ms(&self) -> Option<u64> {
        self.catalog.fulls.iter().map(|full| full.manifest.time_ms).min()
    }

    /// Whether the archive begins before a point.
    fn contains(&self, target: &Target, keys: &Keys) -> bool {
        match target {
            Target::Newest | Target::Index(_) => true,
            Target::Time(time_ms) => self.begin_ms().is_some_and(|begin_ms| begin_ms <= *time_ms),
            Target::Revision(TenantRevision { tenant, revision }) => {
                self.catalog.base_of_revision(keys, tenant, *revision).is_ok()
            }
        }
    }
}
