//! The probes, the metric, `meridian status` and its exit code agree on whether writes commit.

use meridian_proto::health::HealthCheckRequest;
use meridian_proto::health::health_check_response::ServingStatus;
use meridian_proto::health::health_client::HealthClient;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tokio::process::Command;

use crate::cluster::ctl::{CommandOutput, run};
use crate::cluster::members::{Cluster, put, until};

const ROOT: &str = "--user root:correct-horse-battery";

async fn meridian(endpoints: &str, line: &str) -> CommandOutput {
    let mut command = Command::new(test_support::program());
    run(command.args(line.split(' ')).env("MERIDIAN_ENDPOINTS", endpoints).kill_on_drop(true)).await
}

/// Waits until the metric of a member names this cause, or none. Then the probes must agree.
async fn expect_blocker(cluster: &Cluster, i: usize, cause: Option<&str>, is_ready: bool) {
    until("the metric names the cause", || async {
        let metrics = cluster.http(i, "/metrics").await;
        let blocked = metrics.lines().find_map(|line| {
            line.strip_prefix("meridian_node_writes_blocked{cause=\"")?.strip_suffix("\"} 1")
        });
        (blocked == cause).then_some(())
    })
    .await;

    let (health, ready) = (cluster.http(i, "/health").await, cluster.http(i, "/readyz").await);
    assert_eq!(health.contains(r#""health":"true""#), cause.is_none(), "{health}");
    assert_eq!(ready == "ok\n", is_ready, "{ready}");
    let mut grpc = HealthClient::new(cluster.connect(i).await.unwrap());
    let grpc = grpc.check(HealthCheckRequest::default()).await.unwrap().into_inner();
    assert_eq!(grpc.status() == ServingStatus::Serving, is_ready);
    assert_eq!(cluster.http(i, "/livez").await, "ok\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_store_fails_status_and_keeps_its_member_ready() {
    let cluster = Cluster::start(1, &["--quota-backend-bytes", "300000"]).await;
    let at = &cluster.endpoints();
    meridian(at, "auth enable --password correct-horse-battery").await.ok();
    meridian(at, &format!("{ROOT} access role put nothing")).await.ok();
    let mut tokens = vec![];
    for role in ["root", "nothing"] {
        let issue = format!("{ROOT} access token issue {role}-job --role {role} --ttl 1h -o json");
        let issued = meridian(at, &issue).await.json();
        tokens.push(format!("--token {}", issued["secret"].as_str().unwrap()));
    }
    let (root, program) = (&tokens[0], &tokens[1]);

    assert!(meridian(at, &format!("{root} status --strict")).await.ok().starts_with("healthy"));
    assert!(meridian(at, &format!("{program} status")).await.ok().starts_with("accepts writes"));
    assert_eq!(meridian(at, &format!("{program} status --strict")).await.code, 1);

    // The alarm ends by itself as soon as there is space, so the keys must stay.
    let value = "x".repeat(100_000);
    for key in 0..3 {
        let put = meridian(at, &format!("{root} kv put {key} {value}")).await;
        assert_eq!(put.code == 0, key < 2, "{}", put.err);
    }
    expect_blocker(&cluster, 0, Some("store_full"), true).await;
    assert!(cluster.http(0, "/health?exclude=NOSPACE").await.contains(r#""health":"true""#));

    for (caller, sees_tenants) in [(root, true), (program, false)] {
        let status = meridian(at, &format!("{caller} status")).await;
        assert!(status.code == 1 && status.out.starts_with("no writes: the store"), "{status:?}");
        assert!(status.err.contains("--quota-backend-bytes"), "{status:?}");
        assert_eq!(format!("{status:?}").contains("default"), sees_tenants, "{status:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_without_space_fails_status_on_all_members_until_it_has_space() {
    let flags = ["--quota-backend-bytes", "1000000", "--auto-compaction-by-space"];
    let cluster = Cluster::start(2, &flags).await;
    let (writer, other) = (&cluster.members[0].endpoint, &cluster.members[1].endpoint);
    meridian(writer, "tenant create shop").await.ok();
    let value = "x".repeat(120_000);
    for key in 0..8 {
        let put = meridian(writer, &format!("--tenant shop kv put k{key} {value}")).await;
        assert_eq!(put.err.contains("of 500000 bytes"), key == 7, "{}", put.err);
    }

    let status_with = |code| {
        until("the verdict changes", move || async move {
            Some(meridian(other, "status --strict").await)
                .filter(|it| it.code == code && !it.out.starts_with("at risk"))
        })
    };
    let status = status_with(1).await;
    for text in ["no writes: tenant shop", "(500000 bytes)", "delete keys", "--quota-backend-bytes"]
    {
        assert!(status.err.contains(text), "{status:?}");
    }
    assert!(cluster.http(0, "/metrics").await.contains("\nmeridian_node_tenant_share_used 1\n"));
    meridian(writer, "kv put other tenant").await.ok();
    expect_blocker(&cluster, 0, None, true).await;

    meridian(writer, "--tenant shop kv delete k --prefix").await.ok();
    let status = status_with(0).await;
    assert!(!status.out.contains("Low on space"), "{status:?}");
    meridian(writer, &format!("--tenant shop kv put k {value}")).await.ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_caller_with_a_password_learns_that_there_is_no_leader() {
    let mut cluster = Cluster::start(2, &[]).await;
    let at = &cluster.members[0].endpoint.clone();
    meridian(at, "auth enable --password correct-horse-battery").await.ok();
    let mut health = HealthClient::new(cluster.connect(0).await.unwrap());
    let mut watches = vec![];
    for _ in 0..3 {
        let mut watch = health.watch(HealthCheckRequest::default()).await.unwrap().into_inner();
        while watch.message().await.unwrap().unwrap().status() != ServingStatus::Serving {}
        watches.push(watch);
    }

    // The watches share a result, which must outlive the first of them.
    drop(watches.remove(0));
    cluster.kill(1);
    for mut watch in watches {
        assert_eq!(watch.message().await.unwrap().unwrap().status(), ServingStatus::NotServing);
    }
    until("the leader is missed", || async {
        cluster.http(0, "/health").await.contains("RAFT NO LEADER").then_some(())
    })
    .await;

    let status = meridian(at, &format!("{ROOT} status --timeout 2s")).await;
    let verdict = "no writes: m0 has no contact with a leader";
    assert!(status.code == 4 && status.out.starts_with(verdict), "{status:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "with tools: cc"]
async fn a_hanging_disk_is_named_and_only_its_member_fails() {
    const HANGS: usize = 2;

    // The library of the chaos tests delays the flushes of one member.
    let cluster = Cluster::start_with(3, |cluster, i| {
        if i == HANGS {
            let source = concat!(env!("CARGO_MANIFEST_DIR"), "/../chaos/interposer/disk.c");
            let library = cluster.path("disk.so");
            let mut cc = std::process::Command::new("cc");
            cc.args(["-shared", "-fPIC", "-o", &library, source, "-ldl", "-lpthread"]);
            assert!(cc.status().unwrap().success());
            cluster.set_variables(&[
                ("LD_PRELOAD", library),
                ("CHAOS_DISK_ROOT", cluster.members[i].data.display().to_string()),
                ("CHAOS_DISK_SOCKET", cluster.path("disk.socket")),
            ]);
        }
        cluster.run(i, &["--initial-cluster", &cluster.initial_cluster()]);
    })
    .await;
    let mut disk = UnixStream::connect(cluster.path("disk.socket")).await.unwrap();
    disk.write_all(b"flush-ms 600000").await.unwrap();
    disk.read_to_end(&mut vec![]).await.unwrap();
    until("the others commit", || async { cluster.kv(0).await.put(put("k", "v")).await.ok() })
        .await;

    expect_blocker(&cluster, HANGS, Some("disk_stalled"), false).await;
    expect_blocker(&cluster, 0, None, true).await;
    let (all, own) = (cluster.endpoints(), &cluster.members[HANGS].endpoint);
    for (endpoints, line, code, health) in [
        (&all, "status", 0, "at risk"),
        (&all, "status --strict", 1, "at risk"),
        (own, "status", 1, "no writes"),
    ] {
        let status = meridian(endpoints, line).await;
        let is_named = status.out.starts_with(&format!("{health}: the disk of m2 hangs"));
        assert!(status.code == code && is_named && !status.out.contains("cut off"), "{status:?}");
    }
}
