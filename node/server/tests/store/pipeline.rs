//! What the pipeline of a member does for the reads and writes of any feature.

use std::time::Duration;

use meridian_member::admission::{Lane, WINDOW_BYTES};
use meridian_member::authn::Requester;
use meridian_member::pipeline::{Consistency, Pipeline, RequestContext};
use meridian_store::access::principal::Caller;
use meridian_store::access::reach::Reach;
use meridian_store::command::AdminCommand;
use meridian_store::intent::{Description, FeatureWrite, Intent};
use meridian_store::key::Space;
use meridian_store::level;
use meridian_store::name::{TenantId, TenantName};
use meridian_store::query::{Call, LongRead, Read, Required};
use meridian_store::rejection::Rejection;
use meridian_store::requirement::Requirements;
use meridian_store::tenant::Quota;
use meridian_store::txn::{Op, Txn};
use meridian_store::view::View;
use meridian_store_proto::etcdserverpb::AuthRoleAddRequest;
use meridian_store_proto::etcdserverpb::auth_client::AuthClient;
use tokio::time::{Instant, sleep, timeout};

use crate::test_member::TestMember;

/// A read or a plan that needs this much.
#[derive(Debug, Default)]
struct Computation {
    bytes: usize,
    time: Duration,
}

impl Read for Computation {
    type Answer = ();

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(Requirements::default())
    }

    fn answer(&self, call: Call<'_>) -> Result<(), Rejection> {
        std::thread::sleep(self.time);
        call.view.spend(self.bytes)
    }
}

impl FeatureWrite for Computation {
    fn describe(&self) -> Description {
        Description::new("compute")
    }

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(Requirements::default())
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn is_allowed_for_system(&self) -> bool {
        true
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        self.answer(call)?;
        Ok(Txn::single(Op::put(Space::RAW, "result".into(), "1".into())))
    }
}

fn of_cluster(pipeline: &Pipeline) -> RequestContext {
    pipeline.system_context(TenantName::new(TenantName::DEFAULT).unwrap())
}

fn of_client(pipeline: &Pipeline) -> RequestContext {
    RequestContext { requester: Requester::Anonymous, ..of_cluster(pipeline) }
}

#[tokio::test(flavor = "multi_thread")]
async fn long_reads_and_plans_of_clients_have_a_limit_of_memory() {
    let member = TestMember::start().await;
    let pipeline = &member.server().pipeline;
    for (bytes, code) in [(1 << 20, None), (1 << 50, Some("MEMORY_LIMIT"))] {
        let (ctx, computation) =
            (of_client(pipeline), Computation { bytes, ..Computation::default() });
        let read = pipeline.read(&ctx, &LongRead(&computation), Consistency::Serializable).await;
        assert_eq!(read.err().map(|error| error.code()), code);
        let written = pipeline.write(&ctx, Intent::feature(computation)).await;
        assert_eq!(written.err().map(|error| error.code()), code);
    }
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_long_plan_uses_up_only_the_time_of_its_caller() {
    let member = TestMember::start().await;
    let pipeline = &member.server().pipeline;
    for has_caller_left in [true, false] {
        let deadline = Instant::now() + Duration::from_millis(500);
        let callers_deadline = has_caller_left.then_some(deadline);
        let ctx = RequestContext { deadline, callers_deadline, ..of_client(pipeline) };
        let slow = Computation { time: Duration::from_millis(600), ..Computation::default() };

        // After its plan, the write must wait for another one that fills the window.
        let lane = Lane::Tenant(TenantId::DEFAULT);
        let other = pipeline.admission.enter(lane, WINDOW_BYTES, &of_cluster(pipeline)).await;
        let release = async {
            sleep(Duration::from_millis(900)).await;
            drop(other.unwrap());
        };
        let (written, ()) = tokio::join!(pipeline.write(&ctx, Intent::feature(slow)), release);
        assert_eq!(written.is_err(), has_caller_left, "{written:?}");

        let stored = member.kv().await.range(crate::requests::get("result")).await.unwrap();
        assert_eq!(stored.into_inner().kvs.is_empty(), has_caller_left);
    }
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_rate_limit_of_a_tenant_does_not_apply_to_writes_of_the_cluster() {
    let member = TestMember::start().await;
    let pipeline = &member.server().pipeline;
    let change = AdminCommand::TenantChange {
        name: TenantName::new(TenantName::DEFAULT).unwrap(),
        quota: Some(Quota { requests_per_second: 1, ..Quota::default() }),
        retention: None,
    };
    pipeline.write(&of_client(pipeline), Intent::Admin(change)).await.unwrap();

    let write = async |ctx| pipeline.write(&ctx, Intent::feature(Computation::default())).await;
    let refusals = async |context: fn(&Pipeline) -> RequestContext| {
        let results = futures::future::join_all((0..30).map(|_| write(context(pipeline)))).await;
        results.iter().filter(|result| result.is_err()).count()
    };
    assert!(refusals(of_client).await > 0);
    assert_eq!(refusals(of_cluster).await, 0);
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_level_that_the_members_support_is_reached() {
    let member = TestMember::start().await;
    let pipeline = &member.server().pipeline;
    assert!(pipeline.wait_for_level(&of_client(pipeline), level::FIRST).await);
    assert!(!pipeline.wait_for_level(&of_client(pipeline), level::NEWEST + 1).await);
    member.stop().await;
}

/// Another member may have created the tenant a moment ago.
#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_is_only_reported_as_missing_after_a_read_barrier() {
    let member = TestMember::start().await;
    let pipeline = &member.server().pipeline;
    for (name, exists) in [(TenantName::DEFAULT, true), ("missing", false)] {
        let ctx = RequestContext { tenant: TenantName::new(name).unwrap(), ..of_client(pipeline) };
        let mut has_passed_barrier = false;
        let found = pipeline.tenant_confirming(&ctx, &mut has_passed_barrier).await;
        assert_eq!((found.is_ok(), has_passed_barrier), (exists, !exists));
    }
    member.stop().await;
}

/// Otherwise, its local reads would often have to wait for the leader.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_with_a_short_election_timeout_keeps_its_access_rules_confirmed() {
    let member =
        TestMember::with(&[("heartbeat-interval", "10"), ("election-timeout", "50")]).await;
    let role = AuthRoleAddRequest { name: "reader".into() };
    AuthClient::new(member.channel().await).role_add(role).await.unwrap();

    // A busy host can delay any confirmation, so one period without a doubt suffices.
    let replica = &member.server().pipeline.replica;
    let period_without_doubt = async {
        let mut since = Instant::now();
        while since.elapsed() < Duration::from_millis(600) {
            sleep(Duration::from_millis(5)).await;
            if replica.current_at().is_none_or(|at| at.age() > Duration::from_millis(100)) {
                since = Instant::now();
            }
        }
    };
    timeout(Duration::from_secs(60), period_without_doubt).await.unwrap();
    member.stop().await;
}
