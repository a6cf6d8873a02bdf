//! Compares the files of `meridian init` with the cluster, which has the only true list of its members.
//!
//! A host that the files lack is added to them, and regions and roles are corrected. A host that the
//! cluster lacks is only reported: it may be waiting to join, for example after a recovery.

use std::path::Path;
use std::time::Duration;

use meridian_client::{ClusterStatusResponse, Error, Member as Listed, MissingForProduction};
use meridian_domain::placement::is_name;

use super::member::Member;
use super::{RecoveryFile, chart, files, finish};
use crate::global_options::GlobalOptions;
use crate::host_records;

/// The files are also needed while the cluster is lost, so its answer is not awaited for long.
const ANSWER_TIME: Duration = Duration::from_secs(8);

/// What the cluster says about its hosts.
pub(super) struct ClusterHosts {
    pub(super) members: Vec<Member>,
    status: ClusterStatusResponse,
}

impl ClusterHosts {
    /// Whether the cluster refuses a host; `None` if it has no record of it.
    pub(super) fn is_retired(&self, member: &Member) -> Option<bool> {
        let mut records = self.status.hosts.iter();
        records.find(|host| host.peer_urls.contains(&member.peer_url())).map(|host| host.retired)
    }
}

/// Asks the cluster. `None`, with a warning, if it does not answer.
pub(super) async fn ask(file: &RecoveryFile, global: &GlobalOptions) -> Option<ClusterHosts> {
    let given = global.given_endpoints().unwrap_or_default().iter();
    let mut endpoints = file.endpoints();
    endpoints.extend(given.filter(|url| url.starts_with("https://")).cloned());
    endpoints.sort_unstable();
    endpoints.dedup();

    let asked = async {
        let client = finish::administrator(file, &endpoints, ANSWER_TIME)?;
        let listed = client.members().await?;
        let status = host_records::status(&client, listed.cluster_id).await.unwrap_or_default();
        let members = listed.members.iter().filter_map(|it| host_of(it, &status)).collect();
        Ok::<_, Error>(ClusterHosts { members, status })
    };
    match asked.await {
        Ok(hosts) => Some(hosts),
        Err(error) => {
            eprintln!(
                "warning: the members in the recovery file were not compared with the cluster: {error}\n\
                 If the cluster runs, name a present member with --endpoints, and repeat the command."
            );
            None
        }
    }
}

fn host_of(listed: &Listed, status: &ClusterStatusResponse) -> Option<Member> {
    let host = listed.peer_urls.first().and_then(|url| Member::at_peer_url(&listed.name, url));
    if host.is_none() {
        eprintln!(
            "warning: the member {:?} at {} gets no files: they need a name of lower-case letters, digits and -, and an https URL",
            listed.name,
            listed.peer_urls.join(",")
        );
    }

    // Until an upgrade is finished, there is only what the members have published.
    let recorded = status.hosts.iter().find(|host| host.peer_urls == listed.peer_urls);
    let published = status.members.iter().find(|member| member.id == listed.id);
    let place =
        recorded.map(|it| [&it.region, &it.zone]).or(published.map(|it| [&it.region, &it.zone]));
    let usable = |name: &String| if is_name(name) { name.clone() } else { String::new() };

    let mut host = host?;
    [host.region, host.zone] = place.map(|names| names.map(usable)).unwrap_or_default();
    // A learner that votes after a recovery keeps its role in the record.
    host.is_learner = listed.is_learner || recorded.is_some_and(|it| it.learner && !it.retired);
    Some(host)
}

/// Corrects the file by the hosts of the cluster's members. Returns the names of those that differed.
pub(super) fn correct(file: &mut RecoveryFile, hosts: &[Member]) -> Vec<String> {
    let mut corrected = vec![];
    for host in hosts {
        let before = file.members.clone();
        let is_in_the_way = |known: &&Member| known.collides_with(host) && known.is_among(hosts);
        if let Some(known) = file.members.iter_mut().find(|it| it.peer_url() == host.peer_url()) {
            known.is_learner = host.is_learner;
            if !known.has_settings_of(host) {
                (known.region, known.zone) = (host.region.clone(), host.zone.clone());
            }
        } else if let Some(other) = before.iter().find(is_in_the_way) {
            eprintln!(
                "warning: the member {host} gets no files: {other} has the same name or port"
            );
        } else {
            // The member may have moved to this address.
            file.members.retain(|known| !known.collides_with(host));
            file.members.push(host.clone());
        }

        if file.members != before {
            corrected.push(host.name.clone());
        }
    }
    corrected
}

/// The finding for `meridian status`, if `authority` is in a directory of `meridian init` whose files differ from the cluster. The file
/// `env` stands for all of them: the recovery file has usually been moved away.
pub(crate) fn outdated_files(authority: &Path, members: &[Listed]) -> Option<MissingForProduction> {
    let directory = authority.parent().filter(|it| !it.join(chart::VALUES).exists())?;
    let endpoints = files::endpoints(directory)?;
    let urls: Vec<&String> = members.iter().flat_map(|member| &member.client_urls).collect();
    let lacking = urls.iter().copied().filter(|url| !endpoints.contains(url));
    let surplus = endpoints.iter().filter(|url| !urls.contains(url));
    let differences: Vec<String> = lacking
        .map(|url| format!("lack {url}"))
        .chain(surplus.map(|url| format!("have {url}, where no member runs")))
        .collect();
    (!differences.is_empty()).then(|| MissingForProduction {
        check: "setup-files".into(),
        problem: format!("the files in {} {}", directory.display(), differences.join("; ")),
        next_step: "run `meridian init`, or `meridian init member NAME --retire`; then replace the copies of the recovery file".into(),
    })
}
