//! Requests at a fixed rate, below and above the capacity, each with a deadline of one second.
//!
//! The members share one processor and the generator has another, so that it keeps its rate. The capacity is the throughput of
//! [`CLIENTS`] clients that wait for their answers. Each load begins suddenly, and all its requests count.

use std::collections::{HashSet, VecDeque};
use std::time::{Duration, Instant};

use meridian_proto::api::v1::CreateTenantRequest;
use meridian_proto::api::v1::tenant_service_client::TenantServiceClient;
use meridian_proto::etcdserverpb as pb;

use crate::access::Access;
use crate::cluster::{Cluster, Product};
use crate::error::BenchError;
use crate::figures::Figures;
use crate::frames::FrameConnection;
use crate::wire::{Connection, PreparedCall};
use crate::{Arguments, load, process};

const DEADLINE: Duration = Duration::from_secs(1);
const CLIENTS: usize = 512;
const CONNECTIONS: usize = 6;
const KEYS: u64 = 10_000;
/// The number of keys in a list.
const LIST_KEYS: u64 = 100;
/// The interval at which the requests are sent that are due.
const TICK: Duration = Duration::from_micros(500);
/// The time before each load, and for measuring the capacity.
const PAUSE: Duration = Duration::from_secs(2);
/// The interval of the puts of the quiet tenant.
const QUIET_INTERVAL: Duration = Duration::from_millis(20);
/// The multiples of the capacity, with the names of their figures: offered, answered in time, and refused, which
/// is any error before the deadline.
const LOADS: [(f64, [&str; 3]); 3] = [
    (0.7, ["0.7: offered", "0.7: answered", "0.7: refused"]),
    (1.5, ["1.5: offered", "1.5: answered", "1.5: refused"]),
    (3.0, ["3: offered", "3: answered", "3: refused"]),
];

/// What is requested.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Requests {
    Puts,
    /// Puts, while another tenant writes a little.
    PutsBesideQuietTenant,
    Lists,
}

pub async fn run(
    requests: Requests,
    product: Product,
    arguments: &Arguments,
) -> Result<Figures, BenchError> {
    let [of_members, of_generator] = process::two_processors()?;
    // The user of the loads exists in one tenant only.
    let plain = arguments.plain || requests == Requests::PutsBesideQuietTenant;
    let cluster =
        Cluster::start_on(product, &Arguments { plain, ..arguments.clone() }, of_members).await?;
    let access = cluster.access().clone();
    let puts =
        Connection::connect(&cluster.url(0)?, &access).await?.calls("/etcdserverpb.KV/Put")?;
    let writer = puts.clone();
    load::fill(64, KEYS, move |_, n| {
        let writer = writer.clone();
        async move { writer.call::<pb::PutResponse>(&put(load::key(n))).await.map(drop) }
    })
    .await?;
    let urls = (0..CONNECTIONS).map(|i| cluster.url(i % cluster.size()));
    let urls = urls.collect::<Result<_, _>>()?;
    let generator = Generator { requests, urls, access, processor: of_generator };
    let capacity = generator.capacity().await?;
    let mut figures = vec![("capacity op/s", capacity)];
    let loads = async {
        for (multiple, names) in LOADS {
            tokio::time::sleep(PAUSE).await;
            let rates =
                generator.run(Pace::Fixed(multiple * capacity), arguments.seconds()).await?;
            figures.extend(names.into_iter().zip(rates.map(|rate| rate / capacity)));
        }
        Ok::<_, BenchError>(())
    };
    if requests != Requests::PutsBesideQuietTenant {
        return loads.await.map(|()| figures);
    }
    if product == Product::Meridian {
        let request = CreateTenantRequest { name: "quiet".into(), ..Default::default() };
        TenantServiceClient::new(cluster.connect_anonymously(0).await?).create(request).await?;
    }
    let (puts, mut slowest) = (puts.with_header("meridian-tenant", "quiet"), Duration::ZERO);
    tokio::select! {
        done = loads => done?,
        () = write_quietly(&puts, &mut slowest) => {}
    }
    figures.push(("quiet tenant, max ms", slowest.as_secs_f64() * 1000.0));
    Ok(figures)
}

fn put(key: bytes::Bytes) -> pb::PutRequest {
    pb::PutRequest { key, value: load::value(), ..Default::default() }
}

/// Writes for ever, and records the longest time until a put has succeeded.
async fn write_quietly(puts: &PreparedCall, slowest: &mut Duration) {
    let mut began = Instant::now();
    loop {
        let request = put("quiet".into());
        let result = tokio::time::timeout(DEADLINE, puts.call::<pb::PutResponse>(&request)).await;
        *slowest = began.elapsed().max(*slowest);
        tokio::time::sleep(QUIET_INTERVAL).await;
        if matches!(result, Ok(Ok(_))) {
            began = Instant::now();
        }
    }
}

/// When requests are sent.
#[derive(Clone, Copy)]
enum Pace {
    /// By [`CLIENTS`] clients that wait for their answers.
    Waiting,
    /// So many per second.
    Fixed(f64),
}

#[derive(Clone)]
struct Generator {
    requests: Requests,
    urls: Vec<String>,
    access: Access,
    processor: usize,
}

impl Generator {
    /// The best of three measurements. After one that was disturbed, the loads would be no overload.
    async fn capacity(&self) -> Result<f64, BenchError> {
        let mut best = 0.0;
        for _ in 0..3 {
            let [_, answered, _] = self.run(Pace::Waiting, PAUSE).await?;
            best = answered.max(best);
        }
        Ok(best)
    }

    /// Sends requests for some time. Returns how many per second were offered, answered in time, and refused.
    async fn run(&self, pace: Pace, time: Duration) -> Result<[f64; 3], BenchError> {
        let (generator, (done, counts)) = (self.clone(), tokio::sync::oneshot::channel());
        // Not a thread of the pool, which would keep the processor for later rows.
        std::thread::spawn(move || drop(done.send(generator.send(pace, time))));
        let counts = counts.await.map_err(|_| BenchError::new("the generator panicked"))??;
        Ok(counts.map(|count| count as f64 / time.as_secs_f64()))
    }

    fn send(&self, pace: Pace, time: Duration) -> Result<[usize; 3], BenchError> {
        process::bind_thread(self.processor)?;
        let method = if self.requests == Requests::Lists { "Range" } else { "Put" };
        let (path, metadata) = (format!("/etcdserverpb.KV/{method}"), [("grpc-timeout", "1S")]);
        let connect = |url: &String| FrameConnection::connect(url, &self.access, &path, &metadata);
        let mut connections = self.urls.iter().map(connect).collect::<Result<Vec<_>, _>>()?;
        // Calls are named by their connection and stream.
        let (mut open, mut deadlines) = (HashSet::new(), VecDeque::<(Instant, usize, u32)>::new());
        let (began, mut offered, mut answered, mut refused) = (Instant::now(), 0, 0, 0);
        while began.elapsed() < time || !open.is_empty() {
            std::thread::sleep(TICK);
            let now = Instant::now();
            while let Some((_, at, stream)) = deadlines.pop_front_if(|(end, _, _)| *end <= now) {
                if let (true, Some(connection)) =
                    (open.remove(&(at, stream)), connections.get_mut(at))
                {
                    connection.cancel(stream);
                }
            }
            let due = match pace {
                _ if now - began >= time => 0,
                Pace::Waiting => offered + CLIENTS - open.len(),
                Pace::Fixed(per_second) => ((now - began).as_secs_f64() * per_second) as usize,
            };
            while offered < due {
                let at = offered % CONNECTIONS;
                offered += 1;
                // A request for which the server has no room is lost.
                if let Some(stream) = connections.get_mut(at).and_then(|to| self.call(to)) {
                    open.insert((at, stream));
                    deadlines.push_back((now + DEADLINE, at, stream));
                }
            }
            for (at, connection) in connections.iter_mut().enumerate() {
                connection.exchange(|stream, is_answer| match open.remove(&(at, stream)) {
                    true if is_answer => {
                        load::count();
                        answered += 1;
                    }
                    was_open => refused += usize::from(was_open),
                })?;
            }
        }
        Ok([offered, answered, refused])
    }

    fn call(&self, connection: &mut FrameConnection) -> Option<u32> {
        if self.requests != Requests::Lists {
            return connection.call(&put(load::random_key(KEYS)));
        }
        let first = rand::random_range(0..KEYS - LIST_KEYS);
        let (key, range_end) = (load::key(first), load::key(first + LIST_KEYS));
        connection.call(&pb::RangeRequest { key, range_end, ..Default::default() })
    }
}
