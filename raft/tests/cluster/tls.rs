//! TLS between members: mutual authentication with one CA; certificates are renewed without a restart.

use std::sync::Arc;

use arc_swap::ArcSwap;
use meridian_raft::join;
use meridian_raft::network::dial::{self, DialError};
use meridian_raft::network::tls::{PeerTls, SharedTls};
use meridian_raft::roster::Identity;
use meridian_record::peer::{HelloRefusal, Lane};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{ClientConfig, RootCertStore, ServerConfig};

use crate::harness::{Cluster, eventually, soon};

/// A CA for members on the loopback interface.
struct Authority {
    issuer: CertifiedIssuer<'static, KeyPair>,
}

impl Authority {
    fn new() -> Self {
        let mut params = CertificateParams::new(vec![]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().unwrap();
        Self { issuer: CertifiedIssuer::self_signed(params, key).unwrap() }
    }

    fn member(&self) -> SharedTls {
        self.host("127.0.0.1")
    }

    fn host(&self, host: &str) -> SharedTls {
        let key = KeyPair::generate().unwrap();
        let params = CertificateParams::new(vec![host.to_owned()]).unwrap();
        let certificate = params.signed_by(&key, &self.issuer).unwrap();
        let chain: Vec<CertificateDer<'static>> = vec![certificate.der().clone()];
        let key = || PrivateKeyDer::from(PrivatePkcs8KeyDer::from(key.serialize_der()));
        let mut roots = RootCertStore::empty();
        roots.add(self.issuer.der().clone()).unwrap();
        let roots = Arc::new(roots);
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone())
            .build()
            .unwrap();
        let server = ServerConfig::builder_with_provider(provider.clone())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_client_cert_verifier(verifier)
            .with_single_cert(chain.clone(), key())
            .unwrap();
        let client = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots)
            .with_client_auth_cert(chain, key())
            .unwrap();
        let tls = PeerTls { client: Arc::new(client), server: Arc::new(server) };
        Arc::new(ArcSwap::from_pointee(tls))
    }
}

async fn lay_out(authority: &Authority) -> Cluster {
    let mut cluster = Cluster::unstarted(3).await;
    for member in &mut cluster.initial_members {
        member.peer_urls[0] = member.peer_urls[0].replace("http:", "https:");
    }
    for home in &mut cluster.homes {
        home.tls = Some(authority.member());
    }
    cluster
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_use_tls_and_reject_certificates_of_another_ca() {
    let authority = Authority::new();
    let mut cluster = lay_out(&authority).await;
    cluster.start_all().await;
    cluster.member(0).put("a", "1").await.unwrap();
    for at in 0..3 {
        assert_eq!(cluster.member(at).read("a").await.unwrap().unwrap(), "1");
    }
    let urls = cluster.initial_members[0].peer_urls.clone();
    let (id, own) = (cluster.id, authority.member());
    let known = join::discover(id, &urls, Some(&own)).await.unwrap();
    assert_eq!(known.cluster_id, id);
    let other_member = Authority::new().member();
    for tls in [Some(&other_member), None] {
        join::discover(id, &urls, tls).await.unwrap_err();
    }
    let plain = vec![urls[0].replace("https:", "http:")];
    join::discover(id, &plain, None).await.unwrap_err();
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_with_an_untrusted_certificate_is_rejected_until_it_has_a_valid_one() {
    let authority = Authority::new();
    let mut cluster = lay_out(&authority).await;
    cluster.start_all().await;
    let outside = cluster.follower().await;
    cluster.kill(outside).await;
    cluster.homes[outside].tls = Some(Authority::new().member());
    cluster.start_member(outside).await;
    let leader = cluster.leader().await;
    assert_ne!(leader, outside);
    cluster.member(leader).put("a", "1").await.unwrap();
    assert_eq!(cluster.member(outside).get("a"), None);
    assert_eq!(cluster.replica(outside).status().leader, None);
    // No member is restarted: the next connection uses the new certificates.
    let renewed = authority.member();
    for home in &cluster.homes {
        home.tls.as_ref().unwrap().store(renewed.load_full());
    }
    eventually("the member to be back", || cluster.member(outside).get("a")).await;
    cluster.member(outside).put("b", "1").await.unwrap();
    cluster.converge().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_certificate_of_the_same_authority_for_another_host_is_rejected_on_every_lane() {
    let authority = Authority::new();
    let mut cluster = lay_out(&authority).await;
    cluster.start_all().await;
    cluster.member(0).put("a", "1").await.unwrap();
    let url = &cluster.initial_members[0].peer_urls[0];
    let home = &cluster.homes[1];
    let identity = Identity { cluster_id: cluster.id, member_id: home.id, instance: home.instance };
    for lane in [Lane::Heartbeat, Lane::Entries, Lane::Snapshot, Lane::Requests, Lane::Join] {
        let known = dial::hello(&identity, 0, lane, 0);
        let added_later = dial::hello(&Identity { member_id: 99, ..identity }, 0, lane, u64::MAX);
        for hello in [known, added_later] {
            for host in ["shop.example", "127.0.0.2", "*.shop.example"] {
                let dialled = dial::dial(url, Some(&authority.host(host)), &hello, soon()).await;
                let Err(DialError::Refused { refusal, reason, .. }) = dialled else {
                    panic!("{host} was not rejected on {lane:?}");
                };
                assert_eq!(refusal, HelloRefusal::UnknownMember);
                assert!(reason.contains("not valid for the host of any known member"), "{reason}");
            }
            assert!(dial::dial(url, Some(&authority.member()), &hello, soon()).await.is_ok());
        }
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_was_down_accepts_a_leader_on_a_host_that_was_added_meanwhile() {
    let authority = Authority::new();
    let mut cluster = lay_out(&authority).await;
    // Otherwise nobody can be added while a member is down.
    cluster.tune = Box::new(|settings| settings.strict_reconfiguration = false);
    cluster.start_all().await;
    let away = cluster.follower().await;
    cluster.kill(away).await;
    let leader = cluster.leader().await;
    let new = cluster.add_home().await;
    cluster.homes[new].tls = Some(authority.host("localhost"));
    let id = cluster.homes[new].id;
    let urls = vec![format!("https://localhost:{}", cluster.homes[new].addr.port())];
    cluster.replica(leader).add_learner(id, urls, soon()).await.unwrap();
    cluster.start_member(new).await;
    cluster.member(new).put("a", "1").await.unwrap();
    let deadline = soon();
    while let Err(error) = cluster.replica(leader).promote(id, soon()).await {
        assert!(tokio::time::Instant::now() < deadline, "{error}");
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
    }
    cluster.replica(leader).transfer_leader(id, soon()).await.unwrap();
    cluster.member(new).put("b", "2").await.unwrap();
    cluster.start_member(away).await;
    eventually("the member to catch up", || cluster.member(away).get("b")).await;
    assert_eq!(cluster.leader().await, new);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_host_that_is_listed_later_is_accepted_without_a_restart() {
    let authority = Authority::new();
    let mut cluster = lay_out(&authority).await;
    cluster.start_all().await;
    let (url, tls) = (&cluster.initial_members[0].peer_urls[0], authority.host("new.test"));
    let added_later = Identity { cluster_id: cluster.id, member_id: 99, instance: 1 };
    let hello = dial::hello(&added_later, 0, Lane::Entries, u64::MAX);

    for is_listed in [false, true, false] {
        let listed = is_listed.then(|| "https://new.test:2380".to_owned());
        cluster.replica(0).set_further_known_urls(Vec::from_iter(listed));
        assert_eq!(dial::dial(url, Some(&tls), &hello, soon()).await.is_ok(), is_listed);
    }
    cluster.stop().await;
}
