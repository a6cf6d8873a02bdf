//! Compares the files of `meridian init` with the cluster, which has the only true list of its members.
//!
//! A host that the files lack is added to them. One that the cluster lacks is only reported: it may be waiting to join, for example
//! after a recovery.

use std::path::Path;
use std::time::Duration;

use meridian_client::{Member as Listed, MissingForProduction};

use super::member::Member;
use super::{RecoveryFile, chart, files, finish};
use crate::failure::Failure;
use crate::global_options::GlobalOptions;

/// The files are also needed while the cluster is lost, so its answer is not awaited for long.
const ANSWER_TIME: Duration = Duration::from_secs(8);

/// The hosts of the cluster's members. `None`, with a warning, if it does not answer.
pub(super) async fn ask(file: &RecoveryFile, global: &GlobalOptions) -> Option<Vec<Member>> {
    let given = global.given_endpoints().unwrap_or_default().iter();
    let mut endpoints = file.endpoints();
    endpoints.extend(given.filter(|url| url.starts_with("https://")).cloned());
    endpoints.sort_unstable();
    endpoints.dedup();
    let listed = async { finish::administrator(file, &endpoints, ANSWER_TIME)?.members().await };
    match listed.await {
        Ok(listed) => Some(listed.members.iter().filter_map(host_of).collect()),
        Err(error) => {
            eprintln!(
                "warning: the members in the recovery file were not compared with the cluster: {error}\n\
                 If the cluster runs, name a present member with --endpoints, and repeat the command."
            );
            None
        }
    }
}

fn host_of(listed: &Listed) -> Option<Member> {
    let host = listed.peer_urls.first().and_then(|url| Member::at_peer_url(&listed.name, url));
    if host.is_none() {
        eprintln!(
            "warning: the member {:?} at {} gets no files: they need a name of lower-case letters, digits and -, and an https URL",
            listed.name,
            listed.peer_urls.join(",")
        );
    }
    host
}

/// Adds the hosts that the file lacks, and returns their names.
pub(super) fn add_missing(
    file: &mut RecoveryFile,
    hosts: &[Member],
) -> Result<Vec<String>, Failure> {
    let mut added = vec![];
    for host in hosts {
        if !host.is_among(&file.members) {
            file.add_member(host)?;
            added.push(host.name.clone());
        }
    }
    Ok(added)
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
