//! The hosts of the members, which decide whether a certificate belongs to a member.
//!
//! One authority may issue the certificates of members, users and other services, so a valid chain is not enough. A
//! certificate belongs to a member if it is valid for the host of a peer URL: others accept the same certificate when they dial
//! that URL. The URLs come from three sources:
//!
//! | source | why |
//! |---|---|
//! | the newest membership | the normal case |
//! | the operator's flags | a new member has no membership yet, and a member may still use a URL that was replaced |
//! | the member lists of the hosts above | this member may have been down when another one was added |
//!
//! The lists are requested in the background after an unknown certificate, whose holder is rejected and dials again.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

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
    reported: Mutex<Reported>,
}

/// What other members have listed.
#[derive(Default)]
struct Reported {
    asked: Option<Instant>,
    /// Each URL with the time at which it was last listed.
    urls: Vec<(String, Instant)>,
}

impl MemberHosts {
    pub fn new(roster: Roster, configured: Vec<String>) -> Self {
        Self { roster, configured, reported: Mutex::default() }
    }

    /// Whether a certificate with a verified chain is valid for the host of a member.
    pub fn accepts(&self, certificate: &CertificateDer<'_>) -> bool {
        let Ok(certificate) = ParsedCertificate::try_from(certificate) else {
            return false;
        };
        let is_named = |url: &String| {
            let name = PeerAddress::parse(url).ok().map(|url| ServerName::try_from(url.host));
            matches!(name, Some(Ok(name)) if verify_server_name(&certificate, &name).is_ok())
        };
        let is_reported =
            |(url, at): &(String, Instant)| at.elapsed() < LIST_LIFETIME && is_named(url);
        self.known().iter().any(is_named) || self.reported.lock().urls.iter().any(is_reported)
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
        let membership = self.roster.membership();
        let members = membership.membership().nodes().flat_map(|(_, each)| &each.peer_urls);
        members.chain(&self.configured).cloned().collect()
    }
}
