//! Credentials are rotated every five seconds while leaders are killed, and the system that checks them misbehaves.
//!
//! ```text
//!   leader --set, test, retire--> Target: refuses, hangs, answers late, confirms and forgets
//!   application: reads the current value from any member --> the target must accept it
//! ```

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use meridian_proto::api::v1::rotation_service_client::RotationServiceClient;
use meridian_proto::api::v1::secret_service_client::SecretServiceClient;
use meridian_proto::api::v1::{
    GetSecretRequest, RotationPolicy, SetRotationRequest, ShowRotationRequest,
};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use super::{Outcome, ScenarioContext, pause};
use crate::cluster::endpoints::Endpoints;
use crate::cluster::{ClusterError, ROTATION_TARGET};
use crate::fault::process::{self, Fault};

const SECRET: &str = "chaos/token";
const INTERVAL_SECONDS: u32 = 5;
/// Longer than a read, even if the promotion of the new value is delayed by an election.
const GRACE_SECONDS: u32 = 4;
/// An application that needed longer to read a value may have one whose grace period is over.
const READ_MAX: Duration = Duration::from_secs(1);
/// How long the first value may take.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// The largest request, in bytes.
const REQUEST_BYTES_MAX: usize = 64 << 10;

/// The system that checks credentials.
struct Target {
    /// The values that it accepts.
    accepted: BTreeSet<String>,
    /// The highest run that it has seen.
    run: u64,
    random: StdRng,
}

type SharedTarget = Arc<Mutex<Target>>;

/// What the application has seen.
#[derive(Default)]
struct Seen {
    values: BTreeSet<String>,
    reads: usize,
    locked_out: Vec<String>,
}

pub(super) async fn run(context: &mut ScenarioContext<'_>) -> Result<Outcome, ClusterError> {
    let mut outcome = Outcome::default();
    let port = context.cluster.target_port.unwrap_or_default();
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await;
    let listener = listener.map_err(|e| ClusterError::Io("port of the target", e))?;
    let target = Arc::new(Mutex::new(Target {
        accepted: BTreeSet::new(),
        run: 0,
        random: StdRng::seed_from_u64(context.random.random()),
    }));
    let seen = Arc::<Mutex<Seen>>::default();
    let mut tasks = JoinSet::new();
    tasks.spawn(serve(listener, Arc::clone(&target)));
    let endpoints = context.shared.endpoints.clone();
    begin(&endpoints).await?;
    tasks.spawn(read(endpoints.clone(), target, Arc::clone(&seen)));
    while context.has_time_left() {
        pause(&mut context.random).await;
        let downtime = Duration::from_millis(context.random.random_range(200..3_000));
        let member = None;
        let fault = Fault::Kill { member, downtime };
        context.report(fault);
        process::inject(context.cluster, fault).await?;
        outcome.injected += 1;
    }
    tasks.shutdown().await;
    if let Ok(seen) = seen.lock() {
        outcome.violations.extend(seen.locked_out.iter().cloned());
        outcome.require(seen.values.len() > 1, "no credential was rotated");
        let (values, reads) = (seen.values.len(), seen.reads);
        outcome.figures.push(format!("{values} credentials, {reads} logins"));
    }
    Ok(outcome)
}

/// Creates the rotation, and waits for the first value.
async fn begin(endpoints: &Endpoints) -> Result<(), ClusterError> {
    let began = Instant::now();
    let mut rotations = RotationServiceClient::new(endpoints.connect(0).await?);
    let policy = RotationPolicy {
        target: ROTATION_TARGET.into(),
        interval_seconds: INTERVAL_SECONDS,
        grace_seconds: Some(GRACE_SECONDS),
        ..RotationPolicy::default()
    };
    let mut is_set = false;
    loop {
        let policy = Some(policy.clone());
        let set = SetRotationRequest { secret: SECRET.into(), policy, take_over: false };
        let show = ShowRotationRequest { secret: SECRET.into() };
        // The cluster may still raise its level or open its keys.
        let ready = if is_set { Ok(()) } else { rotations.set(set).await.map(drop) };
        is_set = ready.is_ok();
        let shown = match ready {
            Ok(()) => rotations.show(show).await,
            Err(error) => Err(error),
        };
        let rotation = shown.map(|shown| shown.into_inner().rotation.unwrap_or_default());
        match rotation {
            Ok(rotation) if rotation.rotations > 0 => return Ok(()),
            Err(error) if began.elapsed() > START_TIMEOUT => return Err(error.into()),
            Ok(_) if began.elapsed() > START_TIMEOUT => {
                return Err(ClusterError::Request("there is no first credential".into()));
            }
            _ => tokio::time::sleep(Duration::from_millis(200)).await,
        }
    }
}

/// Logs in with the current value again and again.
async fn read(endpoints: Endpoints, target: SharedTarget, seen: Arc<Mutex<Seen>>) {
    for member in (0..endpoints.len()).cycle() {
        tokio::time::sleep(Duration::from_millis(20)).await;
        let began = Instant::now();
        let Ok(channel) = endpoints.connect(member).await else {
            continue;
        };
        let request = GetSecretRequest { name: SECRET.into(), ..GetSecretRequest::default() };
        let mut secrets = SecretServiceClient::new(channel);
        let answer = tokio::time::timeout(READ_MAX, secrets.get(request)).await;
        let Ok(Ok(answer)) = answer else { continue };
        if began.elapsed() > READ_MAX {
            continue;
        }
        let answer = answer.into_inner();
        let value = String::from_utf8_lossy(&answer.value).into_owned();
        let (Ok(target), Ok(mut seen)) = (target.lock(), seen.lock()) else {
            return;
        };
        seen.reads += 1;
        if !target.accepted.contains(&value) {
            let version = answer.version;
            seen.locked_out.push(format!("the target does not accept version {version}"));
        }
        seen.values.insert(value);
    }
}

async fn serve(listener: TcpListener, target: SharedTarget) {
    let mut answers = JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        answers.spawn(answer(stream, Arc::clone(&target)));
        while answers.try_join_next().is_some() {}
    }
}

/// Reads one request, and answers it or not.
async fn answer(mut stream: TcpStream, target: SharedTarget) -> Option<()> {
    let mut request = vec![];
    let body: Value = loop {
        stream.read_buf(&mut request).await.ok().filter(|n| *n > 0)?;
        let text = std::str::from_utf8(&request).ok()?;
        let body = text.split_once("\r\n\r\n").map(|(_, body)| body);
        if let Some(Ok(body)) = body.map(serde_json::from_str) {
            break body;
        }
        if request.len() > REQUEST_BYTES_MAX {
            return None;
        }
    };
    let fault = target.lock().ok()?.random.random_range(0..20);
    let changes = body.get("step").and_then(Value::as_str) != Some("test");
    let status = match fault {
        // The request is lost.
        0 => return None,
        1 => 503,
        // It is confirmed and forgotten.
        2 if changes => 200,
        3 => {
            // It has its effect after the leader has given up, or has died.
            tokio::time::sleep(Duration::from_secs(12)).await;
            target.lock().ok()?.apply(&body);
            return None;
        }
        4 => {
            // The answer is lost.
            target.lock().ok()?.apply(&body);
            return None;
        }
        _ => target.lock().ok()?.apply(&body),
    };
    let head = format!("HTTP/1.1 {status} X\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
    stream.write_all(head.as_bytes()).await.ok()
}

impl Target {
    /// Executes a step and returns the status.
    fn apply(&mut self, body: &Value) -> u16 {
        let text = |name: &str| body.get(name).and_then(Value::as_str).unwrap_or_default();
        let (step, value) = (text("step"), text("value"));
        let run = body.get("run").and_then(Value::as_u64).unwrap_or_default();
        match step {
            "test" if self.accepted.contains(value) => 200,
            "test" => 409,
            "set" | "retire" if run < self.run => 400,
            "set" => {
                self.run = run;
                self.accepted.insert(value.into());
                200
            }
            "retire" => {
                self.accepted.remove(value);
                200
            }
            _ => 200,
        }
    }
}
