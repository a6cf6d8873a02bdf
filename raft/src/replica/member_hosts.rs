//! The hosts of the members, which decide whether a certificate belongs to a member.
//!
//! One authority may issue the certificates of members, users and other services, so a valid chain is not enough. A
//! certificate belongs to a member if it is valid for the host of a peer URL: others accept the same certificate when they dial
//! that URL. The URLs come from these sources:
//!
//! | source | why |
//! |---|---|
//! | the newest membership | the normal case |
//! | the records of the hosts | a host has no member while it is replaced, or after a recovery |
//! | the operator's settings | the hosts of a new cluster have no records yet, and a member may have moved |
//! | the members at the first start | only until this member has the record of its own host |
//! | the member lists of the hosts above | this member may have been down when another one was added |
//!
//! A retired host is refused even if the settings or the data directory still name it.
//!
//! The lists are requested in the background after an unknown certificate, whose holder is rejected and dials again.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use meridian_core::host::Host;
use meridian_record::peer::Lane;
use parking_lot::Mutex;
use rustls::client::verify_server_name;
use rustls::server::ParsedCertificate;
use rustls_pki_types::{CertificateDer, ServerName};
use tokio::time::Instant;

use crate::join;
use crate::network::dial::PeerAddress;
use crate::network::tls::SharedTls;
use crate::roster::Roster;
use crate::runtime;

/// The minimum time between two requests for the lists of the others.
const ASK_INTERVAL: Duration = Duration::from_secs(1);
/// How long the list of another member counts. It may contain a member that is removed meanwhile.
const LIST_LIFETIME: Duration = Duration::from_mins(1);

/// The peer URLs whose certificates are accepted.
pub struct MemberHosts {
    roster: Roster,
    configured: Vec<String>,
    remembered: Vec<String>,
    reported: Mutex<Reported>,
}

/// Why a certificate is refused. `Display` contains the next step.
#[derive(Debug, thiserror::Error)]
pub enum HostRefusal {
    #[error(
        "the certificate is not valid for the host of any known member. Add a new member first (`meridian member add`), and give \
         it a --peer-cert-file for the host of its peer URL"
    )]
    Unknown,
    #[error("{}", join::retirement_notice(.0))]
    Retired(Box<Host>),
}

/// What other members have listed.
#[derive(Default)]
struct Reported {
    asked: Option<Instant>,
    /// Each URL with the time at which it was last listed.
    urls: Vec<(String, Instant)>,
}

impl MemberHosts {
    pub fn new(roster: Roster, known: &[String], remembered: &[String]) -> Self {
        let (remembered, configured) =
            known.iter().cloned().partition(|url| remembered.contains(url));
        Self { roster, configured, remembered, reported: Mutex::default() }
    }

    /// Checks that a certificate with a verified chain is valid for the host of a member.
    pub fn check(&self, certificate: &CertificateDer<'_>, lane: Lane) -> Result<(), HostRefusal> {
        let certificate =
            ParsedCertificate::try_from(certificate).map_err(|_| HostRefusal::Unknown)?;
        let is_named = |url: &String| {
            let name = PeerAddress::parse(url).ok().map(|url| ServerName::try_from(url.host));
            matches!(name, Some(Ok(name)) if verify_server_name(&certificate, &name).is_ok())
        };
        if self.known().iter().any(is_named) {
            return Ok(());
        }

        let is_fresh =
            |(url, at): &(String, Instant)| at.elapsed() < LIST_LIFETIME && is_named(url);
        let is_reported = self.reported.lock().urls.iter().any(is_fresh);
        let hosts = self.roster.hosts();
        let mut retired = hosts.records.iter().filter(|host| host.is_retired());
        match retired.find(|host| host.peer_urls.iter().any(is_named)) {
            // It may have been added again, and even lead, while this member was down.
            Some(_) if is_reported && lane != Lane::Join => Ok(()),
            Some(host) => Err(HostRefusal::Retired(Box::new(host.clone()))),
            None if is_reported => Ok(()),
            None => Err(HostRefusal::Unknown),
        }
    }

    /// Requests the member lists of the known hosts in the background, unless this was done a moment ago.
    pub fn ask_others(self: &Arc<Self>, tls: &SharedTls) {
        {
            let mut reported = self.reported.lock();
            if reported.asked.is_some_and(|at| at.elapsed() < ASK_INTERVAL) {
                return;
            }
            reported.asked = Some(Instant::now());
        }
        for url in self.known() {
            let (hosts, tls) = (Arc::clone(self), Arc::clone(tls));
            runtime::spawn(async move {
                let cluster = hosts.roster.identity().cluster_id;
                if let Ok(listed) = join::discover(cluster, &[url], Some(&tls)).await {
                    hosts.remember(listed.members.into_iter().flat_map(|each| each.peer_urls));
                }
            });
        }
    }

    fn remember(&self, listed: impl Iterator<Item = String>) {
        let listed: BTreeSet<String> = listed.collect();
        let urls = &mut self.reported.lock().urls;
        urls.retain(|(url, at)| at.elapsed() < LIST_LIFETIME && !listed.contains(url));
        urls.extend(listed.into_iter().map(|url| (url, Instant::now())));
    }

    fn known(&self) -> BTreeSet<String> {
        let hosts = self.roster.hosts();
        let has_record = hosts.of_member(self.roster.identity().member_id).is_some();
        let remembered = self.remembered.iter().filter(|_| !has_record);
        let (retired, expected): (Vec<&Host>, Vec<&Host>) =
            hosts.records.iter().partition(|host| host.is_retired());
        let listed = self
            .configured
            .iter()
            .chain(remembered)
            .filter(|url| !retired.iter().any(|host| host.is_at(std::slice::from_ref(*url))));
        let recorded = expected.iter().flat_map(|host| &host.peer_urls);

        let membership = self.roster.membership();
        let members = membership.membership().nodes().flat_map(|(_, each)| &each.peer_urls);
        members.chain(recorded).chain(listed).cloned().collect()
    }
}
