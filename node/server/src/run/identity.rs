//! The identity of this member: read from its data directory, computed from the list of initial members, or learned from the
//! other members.
//!
//! ```text
//!   data directory with an identity   the identity is used, also without any --initial-* flag; settings of another cluster or
//!                                     member are rejected
//!   new directory, state new          ids are hashes of the initial members' URLs: every initial member computes the same
//!   new directory, state existing     the other members are asked; the operator added this member before
//!   new directory, --join             the leader assigns the id, or the member founds a cluster with random ids
//!   restored from a backup            as state new, but the hash of the backup is part of the ids
//!   recovered without a majority      random ids: the new cluster begins with this member alone
//! ```
//!
//! `run::join` asks the peers before a new directory gets its identity. [`meridian_raft::identity`] explains why a restored cluster
//! gets new ids, and how its members compute the same ones.

use std::collections::{BTreeMap, BTreeSet};

use meridian_archive::Origin;
use meridian_member::authn::unix_ms;
use meridian_member::directory::{Directory, DirectoryError, Identity, Ids};
use meridian_member::pipeline::{Phase, joining};
use meridian_member::settings::{Cluster, Settings, check};
use meridian_raft::join::{self, AddedMember};
use meridian_raft::network::tls::SharedTls;
use meridian_raft::settings::{MemberAddress, Provenance, Start};
use meridian_raft::{identity, roster};

use crate::run::Failure;

/// The identity of this member, and how it starts if its log is empty.
pub struct StartIdentity {
    /// The ids of cluster, member and data directory.
    pub ids: Ids,
    /// Whether it founds a cluster or joins one.
    pub start: Start,
    pub provenance: Provenance,
    /// The last known peer URLs of the other members.
    pub other_peer_urls: BTreeSet<String>,
    /// The peer URLs of the first start that the settings do not list.
    pub remembered_urls: Vec<String>,
}

/// Reads the identity from the data directory.
pub fn read(settings: &Settings, directory: &Directory) -> Result<StartIdentity, Failure> {
    let members = check::initial_cluster(settings)?;
    let damaged = || DirectoryError::Damaged {
        path: directory.path().to_owned(),
        what: "the file `identity` contains invalid ids".into(),
    };
    let known = directory.identity()?.ok_or_else(damaged)?;
    let ids = known.ids().ok_or_else(damaged)?;
    check_owner(settings, directory, &known, &members)?;
    let origin = Origin::read(directory.path());
    let provenance = Provenance {
        created_unix_ms: known.created_unix_ms,
        founded_on: if known.is_founder { known.peer_urls.clone() } else { vec![] },
        has_own_authority: settings.is_from_init(),
        restored_from: origin.as_ref().map(|it| (it.cluster, it.last.index)),
        is_copy: origin.is_some_and(|it| it.is_copy),
    };

    // If the cluster does not exist yet, this member may only create the one to which it belongs. The settings may name other
    // initial members than before, or none.
    let initial_members = initial_members(&members, &known.token);
    let all: Vec<u64> = initial_members.iter().map(|member| member.id).collect();
    let creates_own = all.contains(&ids.member) && identity::cluster_id(&all) == ids.cluster;
    let start = if settings.cluster.initial_cluster_state == "new" && creates_own {
        Start::NewCluster(initial_members)
    } else if is_founding(directory, ids) {
        let peer_urls = settings.advertised_peer_urls().to_vec();
        let own = MemberAddress { id: ids.member, name: settings.name.clone(), peer_urls };
        Start::NewCluster(vec![own])
    } else {
        Start::Join
    };

    let listed = check::listed_peer_urls(settings)?;
    let mut remembered_urls = known.peer_urls;
    remembered_urls.retain(|url| !listed.contains(url));
    let other_peer_urls = without_own(settings, remembered_urls.iter().cloned().chain(listed));
    Ok(StartIdentity { ids, start, provenance, other_peer_urls, remembered_urls })
}

/// The ids of this member in the cluster of `--initial-cluster`, and all its members.
pub(super) fn of_initial(settings: &Settings) -> Result<(Ids, Vec<MemberAddress>), Failure> {
    let members = check::initial_cluster(settings)?;
    Ok(compute_ids(settings, &members, &settings.cluster.initial_cluster_token))
}

/// New ids for a member that founds a cluster alone.
pub(super) fn of_founder() -> Ids {
    let member = identity::random_id();
    Ids { cluster: identity::cluster_id(&[member]), member, instance: identity::random_id() }
}

/// Whether the ids are those of [`of_founder`], and the member has not finished its first start.
fn is_founding(directory: &Directory, ids: Ids) -> bool {
    identity::cluster_id(&[ids.member]) == ids.cluster
        && joining::phase_of(directory.path(), &Start::Join, false) != Phase::Complete
}

/// The ids of a member that an operator has added.
pub(super) fn of_added(settings: &Settings, added: &AddedMember) -> Result<Ids, Failure> {
    added.location.check(&settings.location()).map_err(|mismatch| {
        Failure::Settings(format!(
            "this member {mismatch}. Start it with this --region and --zone, or remove it and add it again for its new place"
        ))
    })?;
    Ok(Ids { cluster: added.cluster_id, member: added.id, instance: identity::random_id() })
}

/// Writes the identity of a member that has no data yet. `peer_urls` are those of the members that it knows.
pub(super) fn begin(
    settings: &Settings,
    directory: &Directory,
    ids: Ids,
    peer_urls: Vec<String>,
    is_founder: bool,
) -> Result<(), DirectoryError> {
    // The mark comes before the identity, because a directory without an identity counts as new.
    joining::mark(directory.path()).map_err(|error| DirectoryError::Io {
        operation: "writing to",
        path: directory.path().to_owned(),
        source: error,
    })?;
    directory.write_identity(&Identity { is_founder, ..new_identity(settings, ids, peer_urls) })
}

/// Rejects a new data directory if this member already started with another one. Otherwise a majority of members that lost their
/// disks would found an empty cluster. Nothing is written before, so the same directory can be used after the member was added
/// again.
pub(super) async fn check_directory(
    settings: &Settings,
    ids: &Ids,
    others: &[String],
    tls: Option<&SharedTls>,
) -> Result<(), Failure> {
    let own =
        roster::Identity { cluster_id: ids.cluster, member_id: ids.member, instance: ids.instance };
    match join::rejects_new_directory(&own, &settings.location(), others, tls).await {
        Some(reason) => Err(Failure::Expelled(reason)),
        None => Ok(()),
    }
}

/// Determines the identity of a member of a cluster that is restored from a backup, and writes it to the new directory.
/// Every member that is restored from the same backup with the same flags computes the same cluster and initial members.
/// `content` is the SHA-256 of the backup, `bump` by how much revisions are raised.
pub fn restore(
    settings: &Settings,
    directory: &Directory,
    content: &[u8; 32],
    bump: u64,
) -> Result<(Ids, Vec<MemberAddress>), Failure> {
    let members = check::initial_cluster(settings)?;
    let token = &settings.cluster.initial_cluster_token;
    let origin = identity::restored_origin(token, content, bump);
    let (ids, initial_members) = compute_ids(settings, &members, &origin);
    write(settings, directory, ids, members.into_values().flatten().collect())?;
    Ok((ids, initial_members))
}

/// Determines the identity of the only member of a cluster that is recovered after the loss of a majority, and writes it
/// to the new directory. All ids are random, so that two recoveries of the same data create two clusters. If an
/// interrupted recovery left an identity in the directory, its ids are used again. The hosts of `former_urls` may join it.
pub fn recover(
    settings: &Settings,
    directory: &Directory,
    former_urls: Vec<String>,
) -> Result<(Ids, MemberAddress), DirectoryError> {
    let known = directory.identity()?.and_then(|known| known.ids());
    let ids = known.unwrap_or_else(|| Ids {
        cluster: identity::random_id(),
        member: identity::random_id(),
        instance: identity::random_id(),
    });
    let peer_urls = settings.advertised_peer_urls().to_vec();
    write(settings, directory, ids, [peer_urls.clone(), former_urls].concat())?;
    let member = MemberAddress { id: ids.member, name: settings.name.clone(), peer_urls };
    Ok((ids, member))
}

/// The initial members of a cluster, with the ids that are computed from their URLs and the origin.
fn initial_members(members: &BTreeMap<String, Vec<String>>, origin: &str) -> Vec<MemberAddress> {
    let member = |(name, urls): (&String, &Vec<String>)| MemberAddress {
        id: identity::initial_member_id(urls, origin),
        name: name.clone(),
        peer_urls: urls.clone(),
    };
    members.iter().map(member).collect()
}

/// The ids of this member in a new cluster, and all initial members.
fn compute_ids(
    settings: &Settings,
    members: &BTreeMap<String, Vec<String>>,
    origin: &str,
) -> (Ids, Vec<MemberAddress>) {
    let initial_members = initial_members(members, origin);
    let all: Vec<u64> = initial_members.iter().map(|member| member.id).collect();
    let urls = settings.advertised_peer_urls();
    let own = initial_members
        .iter()
        .find(|member| member.name == settings.name)
        .map_or_else(|| identity::initial_member_id(urls, ""), |member| member.id);
    let ids =
        Ids { cluster: identity::cluster_id(&all), member: own, instance: identity::random_id() };
    (ids, initial_members)
}

/// Writes the identity to a new directory.
fn write(
    settings: &Settings,
    directory: &Directory,
    ids: Ids,
    peer_urls: Vec<String>,
) -> Result<(), DirectoryError> {
    directory.write_identity(&new_identity(settings, ids, peer_urls))
}

fn new_identity(settings: &Settings, ids: Ids, peer_urls: Vec<String>) -> Identity {
    let token = &settings.cluster.initial_cluster_token;
    Identity { created_unix_ms: unix_ms(), ..Identity::new(ids, &settings.name, token, peer_urls) }
}

fn without_own(settings: &Settings, urls: impl Iterator<Item = String>) -> BTreeSet<String> {
    let own = settings.advertised_peer_urls();
    urls.filter(|url| !own.contains(url)).collect()
}

/// Rejects the directory of another cluster or member. Members come, go, move and get other names after the first start, so one common
/// peer URL or the name is enough, unless the settings list the owner of the directory as another member.
///
/// As in etcd, the flags `--initial-*` can be removed after the first start. So the default token means that none is given.
fn check_owner(
    settings: &Settings,
    directory: &Directory,
    known: &Identity,
    members: &BTreeMap<String, Vec<String>>,
) -> Result<(), DirectoryError> {
    let path = directory.path().to_owned();
    let token = &settings.cluster.initial_cluster_token;
    if known.token != *token && *token != Cluster::default().initial_cluster_token {
        return Err(DirectoryError::OtherCluster {
            path,
            owner: format!("a cluster with the token {:?}", known.token),
            configured: format!("--initial-cluster-token {token:?}"),
        });
    }
    if settings.cluster.initial_cluster.is_empty() || settings.name == known.name {
        return Ok(());
    }
    if members.contains_key(&known.name) {
        return Err(DirectoryError::OtherMember {
            path,
            owner: known.name.clone(),
            configured: settings.name.clone(),
        });
    }
    let mut listed = members.values().flatten();
    if !listed.any(|url| known.peer_urls.contains(url)) {
        return Err(DirectoryError::OtherCluster {
            path,
            owner: format!("a cluster founded from {}", known.peer_urls.join(",")),
            configured: format!("--initial-cluster {}", settings.cluster.initial_cluster),
        });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn settings(given: &[(&'static str, &str)]) -> Settings {
        let given: Vec<_> =
            given.iter().map(|(flag, value)| (*flag, (*value).to_owned())).collect();
        Settings::load(None, &given).unwrap()
    }

    /// A start at which no peer objects.
    fn start(settings: &Settings, directory: &Directory) -> Result<StartIdentity, Failure> {
        if directory.identity()?.is_none() {
            let (ids, members) = of_initial(settings)?;
            let peer_urls = members.into_iter().flat_map(|member| member.peer_urls).collect();
            begin(settings, directory, ids, peer_urls, true)?;
        }
        read(settings, directory)
    }

    const THREE: &str = "a=http://127.0.0.1:1,b=http://127.0.0.1:2,c=http://127.0.0.1:3";

    #[test]
    fn initial_members_compute_the_same_cluster_id_and_different_member_ids() {
        let mut seen = vec![];
        for (name, port) in [("a", 1), ("b", 2)] {
            let dir = tempfile::tempdir().unwrap();
            let directory = Directory::open(dir.path()).unwrap();
            let url = format!("http://127.0.0.1:{port}");
            let settings =
                settings(&[("name", name), ("initial-cluster", THREE), ("listen-peer-urls", &url)]);
            let first = start(&settings, &directory).unwrap();
            let again = start(&settings, &directory).unwrap();
            assert_eq!(first.ids, again.ids);
            assert_eq!(first.start, again.start);
            seen.push(first.ids);
        }
        assert_eq!(seen[0].cluster, seen[1].cluster);
        assert_ne!(seen[0].member, seen[1].member);
        assert_ne!(seen[0].instance, seen[1].instance);
    }

    #[test]
    fn a_directory_of_another_member_or_cluster_is_rejected_but_new_members_are_allowed() {
        let dir = tempfile::tempdir().unwrap();
        let directory = Directory::open(dir.path()).unwrap();
        let a = ("listen-peer-urls", "http://127.0.0.1:1");
        let first = settings(&[("name", "a"), ("initial-cluster", THREE), a]);
        start(&first, &directory).unwrap();

        let grown = format!("{THREE},d=http://127.0.0.1:4");
        let grown = settings(&[("name", "a"), ("initial-cluster", &grown), a]);
        start(&grown, &directory).unwrap();

        let moved = ("initial-cluster", "a=http://127.0.0.1:5,b=http://127.0.0.1:6");
        let moved = settings(&[("name", "a"), moved, ("listen-peer-urls", "http://127.0.0.1:5")]);
        start(&moved, &directory).unwrap();

        let renamed = "x=http://127.0.0.1:1,b=http://127.0.0.1:2";
        let renamed = settings(&[("name", "x"), ("initial-cluster", renamed), a]);
        start(&renamed, &directory).unwrap();

        let other = "x=http://127.0.0.1:8,y=http://127.0.0.1:9";
        let other = settings(&[
            ("name", "x"),
            ("initial-cluster", other),
            ("listen-peer-urls", "http://127.0.0.1:8"),
        ]);
        let Err(error) = start(&other, &directory) else { panic!("taken over") };
        assert!(error.to_string().contains("a cluster founded from"), "{error}");

        // The copied directory of `a`, started as `b`.
        let other = settings(&[
            ("name", "b"),
            ("initial-cluster", THREE),
            ("listen-peer-urls", "http://127.0.0.1:2"),
        ]);
        let Err(error) = start(&other, &directory) else { panic!("taken over") };
        let text = error.to_string();
        assert!(text.contains("belongs to the member \"a\""), "{text}");
        assert!(text.contains("meridian member add"), "{text}");
        assert_eq!(error.code(), 3);

        let token = settings(&[
            ("name", "a"),
            ("initial-cluster", THREE),
            a,
            ("initial-cluster-token", "t2"),
        ]);
        assert!(start(&token, &directory).is_err());
    }

    #[test]
    fn a_member_starts_again_without_the_flags_for_its_first_start() {
        let url = ("listen-peer-urls", "http://127.0.0.1:1");
        let token = ("initial-cluster-token", "t1");
        let founded: [&[(&'static str, &str)]; 4] = [
            &[("name", "a"), url],
            &[("name", "a"), url, token],
            &[("name", "a"), url, ("initial-cluster", THREE)],
            &[("name", "a"), url, token, ("initial-cluster", THREE)],
        ];
        for flags in founded {
            let dir = tempfile::tempdir().unwrap();
            let directory = Directory::open(dir.path()).unwrap();
            let first = start(&settings(flags), &directory).unwrap();
            let later: [&[(&'static str, &str)]; 4] = [
                flags,
                &[("name", "a"), url],
                &[url],
                &[("name", "a"), ("initial-cluster-state", "existing")],
            ];
            for again in later {
                let again =
                    settings(&[again, &[("data-dir", dir.path().to_str().unwrap())]].concat());
                let found = start(&again, &directory).unwrap();
                assert_eq!(found.ids, first.ids, "{flags:?}");
                if let Start::NewCluster(members) = &found.start {
                    // Alone, it must not create a cluster that belongs to three members.
                    let all: Vec<u64> = members.iter().map(|member| member.id).collect();
                    assert_eq!(identity::cluster_id(&all), first.ids.cluster, "{flags:?}");
                }
            }
            let other = settings(&[("name", "a"), url, ("initial-cluster-token", "t2")]);
            let Err(error) = start(&other, &directory) else {
                panic!("another token was accepted")
            };
            assert!(error.to_string().contains("--initial-cluster-token \"t2\""), "{error}");
        }
    }
}
