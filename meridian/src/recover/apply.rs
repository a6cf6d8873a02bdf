//! `meridian recover apply`: creates the data directory for the first member of a new cluster.
//!
//! ```text
//! most recent copy --> <new-data-dir>.partial --rename--> <new-data-dir>
//!                      identity, snapshots/, wal/ with a first vote
//! ```
//!
//! The directory gets its name in the last step. An interrupted command can therefore be repeated: it begins again, or it
//! finds the complete directory and prints how to start the member. The repeated command uses the same ids, because the
//! archive of the lost cluster may already name them.

use std::fs;
use std::path::{Path, PathBuf};

use meridian_cli::failure::Failure;
use meridian_cli::out::{Out, member_id};
use meridian_cli::recover::{Apply, time};
use meridian_cli::snapshot::spinner;
use meridian_domain::epoch::Epoch;
use meridian_member::directory::{Directory, Identity, Ids};
use meridian_member::settings::Settings;
use meridian_private_file::flush_folder_of;
use meridian_raft::encoding::initial_membership;
use meridian_raft::{MemberAddress, offline};
use meridian_server::run::identity;
use meridian_storage::machine::Raise;
use serde_json::json;

use super::archived::{end_archive, epoch_after};
use super::copy::{ClusterCopy, copy_audit_parts};
use super::{general, plan};
use crate::new_cluster::{FIRST_LOG_POSITION, NewCluster, bump};
use crate::partial::remove;
use crate::snapshot::restore::{begin_log, has_other_hosts, write_origin};
use crate::source_settings::SourceSettings;

/// Stands for the peer URL of the member in the printed commands if it is not known.
const UNKNOWN_URL: &str = "URL-OF-THIS-MEMBER";

/// What a command writes besides the identity.
const DATA: [&str; 4] = ["audit-parts", "scratch", "snapshots", "wal"];

pub(super) fn run(args: &Apply, out: &mut Out) -> Result<(), Failure> {
    if args.new_data_dir.exists() {
        return Err(existing(&args.new_data_dir));
    }
    let mut opened = plan::open(&args.copies);
    let own_archive =
        if args.ignore_archive { None } else { plan::open_own_archive(&args.copies, &mut opened) };
    let copies = opened
        .into_iter()
        .map(|(_, copy)| copy)
        .collect::<Result<Vec<ClusterCopy>, Failure>>()
        .map_err(|error| error.add_hint("to go on without this copy, do not name it"))?;
    // Fails if the copies belong to different clusters.
    let all: Vec<&ClusterCopy> = copies.iter().collect();
    plan::most_recent(&all)?;
    plan::warn_of_living_majority(&all);
    let mut has_archive = args.copies.locations.from.is_some();
    if let Some((location, archive)) = own_archive {
        has_archive = compare_with_archive(&copies, &location, archive)?;
    }
    let epoch = next_epoch(args, &copies)?;
    let settings = settings(args, &copies)?;

    let mut partial = args.new_data_dir.as_os_str().to_owned();
    partial.push(".partial");
    let partial = PathBuf::from(partial);
    // Fails if another command is running.
    let directory = Directory::open(&partial);
    let directory = directory.map_err(|error| Failure::general(error.to_string()))?;
    let spinner = spinner("recovering");
    let created = create(args, &settings, &directory, copies, epoch);
    spinner.finish_and_clear();
    let done = match created {
        Ok(done) => done,
        Err(failure) => {
            // The archive may name the ids, so that a repeated command needs them.
            let keeps_ids = args.copies.locations.from.is_some();
            let remains = DATA.map(|name| partial.join(name));
            let remains = if keeps_ids { remains.to_vec() } else { vec![partial] };
            remains.iter().try_for_each(|path| remove(path))?;
            return Err(failure);
        }
    };
    drop(directory);
    fs::rename(&partial, &args.new_data_dir)
        .and_then(|()| flush_folder_of(&args.new_data_dir))
        .map_err(|error| {
            let what = format!("cannot create {}", args.new_data_dir.display());
            Failure::io(&what, &error)
        })?;
    done.show(args, &settings, has_archive, out)
}

/// Fails if the archive that the copies name is more recent than all of them. Returns whether it could be read.
fn compare_with_archive(
    copies: &[ClusterCopy],
    location: &Path,
    archive: Result<ClusterCopy, Failure>,
) -> Result<bool, Failure> {
    let location = location.display();
    match archive {
        Ok(archive) if copies.iter().all(|copy| copy.lacks(archive.last)) => {
            let text = format!(
                "the archive in {location} has writes that the copies lack: it ends with entry {} of {}",
                archive.last,
                time(archive.last_write_ms)
            );
            Err(Failure::general(text).hint(format!(
                "to use it, add {}\nto continue without these writes, add --ignore-archive",
                plan::archive_options(&archive)
            )))
        }
        Ok(_) => Ok(true),
        Err(failure) => {
            eprintln!("meridian: {location} may have later writes: {}", failure.message());
            Ok(false)
        }
    }
}

/// The error if the new data directory exists: probably an earlier command has finished.
fn existing(path: &Path) -> Failure {
    let identity = Directory::open_stopped(path).and_then(|directory| directory.identity());
    let shown = path.display();
    let Ok(Some(identity)) = identity else {
        return Failure::general(format!("{shown} already exists"))
            .hint("specify a directory that does not exist");
    };
    let Identity { cluster_id, member_id, name, token, .. } = identity;
    let text = format!("{shown} already contains member {member_id} of cluster {cluster_id}");
    Failure::general(text).hint(format!(
        "if an earlier `meridian recover apply` created it, it is complete: start it with `meridian server --data-dir \
         {shown} --name {name} --initial-cluster-token {token}`\notherwise specify a directory that does not exist"
    ))
}

/// One more than the highest epoch of all copies, so that clients never go back.
fn next_epoch(args: &Apply, copies: &[ClusterCopy]) -> Result<u64, Failure> {
    let highest = copies.iter().map(|copy| copy.epoch).max();
    let highest = highest.unwrap_or_default();
    match args.epoch {
        None => Ok(highest.saturating_add(1)),
        Some(epoch) if epoch > highest => Ok(epoch),
        Some(epoch) => Err(Failure::usage(format!(
            "--epoch {epoch} must be higher than the epoch of the copies, {highest}"
        ))),
    }
}

/// The settings that determine the identity of the member: those of the most recent data directory, unless flags replace
/// them.
fn settings(args: &Apply, copies: &[ClusterCopy]) -> Result<Settings, Failure> {
    let members = copies.iter().filter(|copy| copy.member.is_some());
    let copy = members.max_by_key(|copy| copy.last);
    let identity = copy.and_then(|copy| copy.member.as_ref());
    let member = identity.and_then(Identity::ids).map(|ids| ids.member);
    let listed = copy.and_then(|copy| offline::members(&copy.membership).ok()).unwrap_or_default();
    let address = listed.iter().find(|it| Some(it.id) == member);
    let flags = [
        ("name", &args.name, identity.map(|found| found.name.clone())),
        (
            "initial-cluster-token",
            &args.initial_cluster_token,
            identity.map(|found| found.token.clone()),
        ),
        (
            "initial-advertise-peer-urls",
            &args.initial_advertise_peer_urls,
            address.map(|found| found.peer_urls.join(",")),
        ),
    ];
    let selected: Vec<_> = flags
        .into_iter()
        .filter_map(|(flag, given, known)| Some((flag, given.clone().or(known)?)))
        .collect();
    Settings::load(None, &selected).map_err(|error| Failure::usage(error.to_string()))
}

/// The peer URLs of the member for the printed commands. The default URL works on this host only.
fn shown_urls(settings: &Settings) -> Vec<String> {
    let known = &settings.peer.advertise_urls;
    if known.is_empty() { vec![UNKNOWN_URL.into()] } else { known.clone() }
}

/// Creates the content of the data directory from the most recent copy.
fn create(
    args: &Apply,
    settings: &Settings,
    directory: &Directory,
    mut copies: Vec<ClusterCopy>,
    mut epoch: u64,
) -> Result<Recovered, Failure> {
    for name in DATA {
        remove(&directory.path().join(name))?;
    }
    let (ids, member) =
        identity::recover(settings, directory, vec![]).map_err(|error| general(&error))?;
    for copy in &mut copies {
        epoch = epoch_after(copy, epoch);
        if !args.leave_archive_open {
            epoch = end_archive(copy, ids, epoch)?;
        }
    }
    let (best, may_lose) = {
        let all: Vec<&ClusterCopy> = copies.iter().collect();
        let best = plan::most_recent(&all)?.unwrap_or_default();
        let may_lose = all.get(best).is_none_or(|best| plan::may_lose_writes(&all, best));
        (best, may_lose)
    };
    let mut best = copies.swap_remove(best);
    let membership = initial_membership(FIRST_LOG_POSITION, &[member]);
    let new = NewCluster {
        id: ids.cluster,
        membership: membership.map_err(|error| general(&error))?,
        epoch: Epoch { number: epoch, begins_muted: true },
        raise: Raise { by: bump(best.epoch, epoch), is_compacted: false },
    };
    let scratch = directory.path().join("scratch");
    let source = best.write(&new, directory, &scratch)?;
    copy_audit_parts(&best, &copies, directory)?;
    let has_ended = args.copies.locations.from.is_some() && !args.leave_archive_open;
    let is_copy = !has_ended && has_other_hosts(&best.membership, &new.membership);
    write_origin(directory, best.origin(is_copy))?;
    remove(&scratch)?;
    begin_log(directory, ids.member).map_err(|fault| general(&fault))?;
    Ok(Recovered { ids, epoch, best, may_lose, source })
}

/// The result, for the output.
struct Recovered {
    ids: Ids,
    epoch: u64,
    best: ClusterCopy,
    may_lose: bool,
    /// What its members need besides the data.
    source: SourceSettings,
}

impl Recovered {
    fn show(
        &self,
        args: &Apply,
        settings: &Settings,
        has_archive: bool,
        out: &mut Out,
    ) -> Result<(), Failure> {
        let (member, cluster) = (member_id(self.ids.member), member_id(self.ids.cluster));
        let (dir, source) = (args.new_data_dir.display(), self.best.path.display());
        let best = &self.best;
        let json = json!({
            "data_dir": dir.to_string(),
            "member_id": member,
            "cluster_id": cluster,
            "epoch": self.epoch,
            "source": source.to_string(),
            "term": best.last.term,
            "index": best.last.index,
            "last_write": time(best.last_write_ms),
            "writes_may_be_lost": self.may_lose,
            "lost_cluster_id": member_id(best.cluster),
            "server_flags": self.source.flags(),
            "secrets": self.source.next_step(&args.new_data_dir),
        });
        out.show(&json, |out| {
            out.line(format!(
                "Recovered {source} up to entry {} as the new cluster {cluster}, epoch {}",
                best.last, self.epoch
            ))?;
            out.line(plan::loss(best, self.may_lose, has_archive))?;
            let (name, token) = (&settings.name, &settings.cluster.initial_cluster_token);
            let own = shown_urls(settings);
            let urls = own.join(",");
            if let Some(next_step) = self.source.next_step(&args.new_data_dir) {
                out.line(format!("\n{next_step}."))?;
            }
            let flags = self.source.flags().join(" ");
            let flags = if flags.is_empty() { flags } else { format!(" \\\n  {flags}") };
            out.line(format!(
                "\nStart its first member, with the other flags that it had:\n\nmeridian server --data-dir {dir} --name {name} \
                 \\\n  --initial-cluster-token {token} --initial-advertise-peer-urls {urls}{flags}"
            ))?;
            if own == [UNKNOWN_URL] {
                out.line(format!(
                    "\nReplace {UNKNOWN_URL} in all commands with the peer URL at which other members reach this one. When it is ready, \
                     set this URL for the cluster, too:\n\nmeridian member update {member} --peer-urls {UNKNOWN_URL}"
                ))?;
            }
            self.show_other_members(args, settings, &flags, out)?;
            Ok(out.line(format!(
                "\nCheck the data. If you only want to read it beside a running cluster, stop here. To replace the lost cluster, \
                 enable the delivery of audit records, scheduled changes and the expiry of leases, and stop its members if they \
                 return:\n\nmeridian recover activate --replaces {}",
                member_id(best.cluster)
            ))?)
        })
    }

    /// Prints how the other members of the lost cluster join the new one. `flags` are those that all members need.
    fn show_other_members(
        &self,
        args: &Apply,
        settings: &Settings,
        flags: &str,
        out: &mut Out,
    ) -> Result<(), Failure> {
        let own = &shown_urls(settings);
        let voters = offline::voters(&self.best.membership).unwrap_or_default();
        let others = without_own(voters, &settings.name, own);
        if others.is_empty() {
            return Ok(());
        }
        let (first, token) = (&settings.name, &settings.cluster.initial_cluster_token);
        let listed = |name: &str, urls: &[String]| {
            let listed = urls.iter().map(|url| format!("{name}={url}"));
            listed.collect::<Vec<_>>().join(",")
        };
        let key_file = self.source.key_file(&args.new_data_dir).map(|path| {
            let path = path.display();
            format!(
                " and, if a key file opens the secrets, a copy of {path} that --encryption-key-file names"
            )
        });
        let key_file = key_file.unwrap_or_default();
        out.line(format!(
            "\nWhen it is ready, add the others, each with an empty data directory{key_file}. Wait until one is ready before you \
             add the next:"
        ))?;
        for other in others {
            let unnamed = format!("m-{}", member_id(other.id));
            let name = if other.name.is_empty() { &unnamed } else { &other.name };
            let urls = other.peer_urls.join(",");
            out.line(format!(
                "\nmeridian member add {name} --peer-urls {urls}\nmeridian server --data-dir EMPTY-DIRECTORY --name {name} \
                 --initial-cluster-state existing \\\n  --initial-cluster-token {token} --initial-advertise-peer-urls {urls} \
                 \\\n  --initial-cluster {},{}{flags}",
                listed(first, own),
                listed(name, &other.peer_urls),
            ))?;
        }
        Ok(())
    }
}

/// The voters of the lost cluster without the member that begins the new one. It can have a new URL.
fn without_own(voters: Vec<MemberAddress>, name: &str, urls: &[String]) -> Vec<MemberAddress> {
    let has_known_url = voters.iter().any(|voter| voter.peer_urls == urls);
    let is_own = |voter: &MemberAddress| {
        if has_known_url { voter.peer_urls == urls } else { voter.name == name }
    };
    voters.into_iter().filter(|voter| !is_own(voter)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_member_is_not_added_again_if_it_has_a_new_url() {
        let voter = |id: u64| MemberAddress {
            id,
            name: format!("m{id}"),
            peer_urls: vec![format!("http://h{id}:2380")],
        };
        let others = |name: &str, url: &str| {
            let others = without_own(vec![voter(1), voter(2)], name, &[url.to_owned()]);
            others.iter().map(|other| other.id).collect::<Vec<_>>()
        };
        assert_eq!(others("m1", "http://h1:2380"), [2]);
        assert_eq!(others("m1", "http://new:2380"), [2]);
        assert_eq!(others("other", "http://h1:2380"), [2]);
        assert_eq!(others("m3", "http://h3:2380"), [1, 2]);
    }
}
