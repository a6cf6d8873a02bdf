//! Load balancing: selects an instance of a service for each request.
//!
//! ```text
//! all -> not excluded (outlier), or all if too few -> same region, or its failover region -> one, by the policy
//! ```
//!
//! The program sets the [`Instances`]. The policy is read from the document `load-balancing` for each request. Counters
//! and failures of an instance are kept as long as an instance with its name exists.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use tower::{Service, ServiceExt as _};

use crate::config::Live;
use crate::layers::breaker::now;
use crate::layers::hashing::{Table, Tables, hash};
use crate::layers::outlier::FailureRecord;
use crate::layers::{BoxError, By, LbPolicy, LoadBalancing, Protocol, ResponseFuture, Shed};

/// An instance of a service.
#[derive(Clone, Debug)]
#[must_use]
pub struct Instance<S> {
    /// The name, usually an address. If two instances have the same name, the last one is used.
    pub name: String,
    /// The region. Empty if unknown.
    pub region: String,
    /// The service that sends requests to the instance.
    pub service: S,
}

impl<S> Instance<S> {
    /// Creates an instance without a region.
    pub fn new(name: impl Into<String>, service: S) -> Self {
        Self { name: name.into(), region: String::new(), service }
    }

    /// Sets the region.
    pub fn in_region(mut self, region: impl Into<String>) -> Self {
        self.region = region.into();
        self
    }
}

/// The state of an instance.
#[derive(Debug)]
struct InstanceState {
    added_at: Instant,
    in_flight: AtomicUsize,
    record: Mutex<FailureRecord>,
}

#[derive(Debug)]
struct Entry<S> {
    instance: Instance<S>,
    state: Arc<InstanceState>,
}

#[derive(Debug)]
struct InstanceSet<S> {
    generation: u64,
    all: Vec<Entry<S>>,
}

/// The instances of a service. Cheap to clone; clones share the instances.
#[derive(Debug)]
pub struct Instances<S>(Arc<ArcSwap<InstanceSet<S>>>);

impl<S> Clone for Instances<S> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<S: Clone> Instances<S> {
    /// Creates the initial set of instances.
    pub fn new(all: impl IntoIterator<Item = Instance<S>>) -> Self {
        let none = InstanceSet { generation: 0, all: vec![] };
        let created = Self(Arc::new(ArcSwap::from_pointee(none)));
        created.set(all);
        created
    }

    /// Replaces the instances for the following requests. Instances that remain, by name, keep their state. New ones
    /// start with less load if slow start is configured.
    pub fn set(&self, all: impl IntoIterator<Item = Instance<S>>) {
        let named: HashMap<String, Instance<S>> =
            all.into_iter().map(|instance| (instance.name.clone(), instance)).collect();
        let mut named: Vec<_> = named.into_values().collect();
        named.sort_by(|a, b| a.name.cmp(&b.name));
        self.0.rcu(|before| {
            let all = named.iter().map(|instance| {
                let same = before.all.iter().find(|entry| entry.instance.name == instance.name);
                Entry {
                    instance: instance.clone(),
                    state: same.map_or_else(
                        || {
                            Arc::new(InstanceState {
                                added_at: now(),
                                in_flight: AtomicUsize::new(0),
                                record: Mutex::default(),
                            })
                        },
                        |same| Arc::clone(&same.state),
                    ),
                }
            });
            InstanceSet { generation: before.generation + 1, all: all.collect() }
        });
    }

    /// Returns the names of the instances.
    pub fn names(&self) -> Vec<String> {
        let set = self.0.load();
        set.all.iter().map(|entry| entry.instance.name.clone()).collect()
    }
}

/// A service that distributes requests over several instances, as configured in the document `load-balancing`.
#[derive(Debug)]
#[must_use]
pub struct Balance<S, P> {
    live: Live<LoadBalancing>,
    protocol: P,
    instances: Instances<S>,
    region: Arc<str>,
    next: Arc<AtomicU64>,
    tables: Arc<Mutex<Tables>>,
}

impl<S, P: Clone> Clone for Balance<S, P> {
    fn clone(&self) -> Self {
        Self {
            live: self.live.clone(),
            protocol: self.protocol.clone(),
            instances: self.instances.clone(),
            region: Arc::clone(&self.region),
            next: Arc::clone(&self.next),
            tables: Arc::clone(&self.tables),
        }
    }
}

impl<S: Clone, P> Balance<S, P> {
    /// Creates a load balancer.
    pub fn new(live: Live<LoadBalancing>, protocol: P, instances: Instances<S>) -> Self {
        Self {
            live,
            protocol,
            instances,
            region: "".into(),
            next: Arc::default(),
            tables: Arc::default(),
        }
    }

    /// Sets the region of this client. Instances in the same region are preferred.
    pub fn near(mut self, region: impl Into<Arc<str>>) -> Self {
        self.region = region.into();
        self
    }

    fn choose(&self, set: &InstanceSet<S>, key: Option<&str>) -> Option<usize> {
        let (parameters, now) = (self.live.get(), now());
        let usable = self.usable_instances(&parameters, set, now);
        let weight = |at: usize| {
            set.all.get(at).map_or(0.0, |entry| slow_start_factor(&parameters, entry, now))
        };
        let random = || usable.get(rand::random_range(0..usable.len().max(1))).copied();
        // Draws instances until one is accepted. A new instance is accepted with a lower probability.
        let accept = |draw: &dyn Fn() -> Option<usize>| {
            let drawn: Vec<usize> = (0..16).map_while(|_| draw()).collect();
            let accepted = drawn.iter().find(|at| rand::random::<f64>() < weight(**at));
            accepted.or(drawn.last()).copied()
        };
        match parameters.lb_policy {
            LbPolicy::Random => accept(&random),
            LbPolicy::RoundRobin => accept(&|| {
                let turn = self.next.fetch_add(1, Ordering::Relaxed);
                usable.get(turn.checked_rem(usable.len() as u64)? as usize).copied()
            }),
            LbPolicy::LeastRequest => {
                let config = &parameters.least_request_lb_config;
                let load = |at: usize| {
                    let running = set
                        .all
                        .get(at)
                        .map_or(0, |entry| entry.state.in_flight.load(Ordering::Relaxed));
                    (running as f64 + 1.0).powf(config.active_request_bias) / weight(at).max(1e-6)
                };
                let drawn = (0..config.choice_count.max(1)).filter_map(|_| random());
                drawn.min_by(|a, b| load(*a).total_cmp(&load(*b)))
            }
            LbPolicy::RingHash | LbPolicy::Maglev => {
                let table = self.table(&parameters, set);
                // A request without a hash key goes to a random instance.
                let hash_value = key.map_or_else(rand::random, |key| hash(key, u64::MAX));
                table.find(hash_value, |at| usable.contains(&at))
            }
        }
    }

    fn table(&self, parameters: &LoadBalancing, set: &InstanceSet<S>) -> Arc<Table> {
        let names: Vec<&str> = set.all.iter().map(|entry| entry.instance.name.as_str()).collect();
        let mut tables = self.tables.lock();
        match parameters.lb_policy {
            LbPolicy::Maglev => tables.of("maglev", set.generation, 0, || Table::maglev(&names)),
            _ => {
                let hash = parameters.consistent_hash.as_ref();
                let points = hash.map_or(1024, |hash| hash.minimum_ring_size);
                tables.of("ring", set.generation, points, || Table::ring(&names, points))
            }
        }
    }

    /// Returns the indexes of the usable instances, in order.
    fn usable_instances(
        &self,
        parameters: &LoadBalancing,
        set: &InstanceSet<S>,
        now: Instant,
    ) -> Vec<usize> {
        let all = 0..set.all.len();
        let is_included = |at: &usize| {
            set.all.get(*at).is_some_and(|entry| entry.state.record.lock().is_included(now))
        };
        let included: Vec<usize> = all.clone().filter(is_included).collect();
        let share = included.len() as f64 * 100.0 / set.all.len().max(1) as f64;
        let use_all = share < parameters.panic_threshold_percent || included.is_empty();
        let usable: Vec<usize> = if use_all { all.collect() } else { included };
        if !parameters.locality_lb_setting.enabled || self.region.is_empty() {
            return usable;
        }
        let within = |region: &str| -> Vec<usize> {
            let is_in_region = |at: &&usize| {
                set.all.get(**at).is_some_and(|entry| entry.instance.region == region)
            };
            usable.iter().filter(is_in_region).copied().collect()
        };
        let near = within(&self.region);
        if !near.is_empty() {
            return near;
        }
        let failover = &parameters.locality_lb_setting.failover;
        let mut failovers = failover.iter().filter(|pair| pair.from == *self.region);
        let next = failovers.find_map(|pair| Some(within(&pair.to)).filter(|all| !all.is_empty()));
        next.unwrap_or(usable)
    }
}

/// Returns the load of an instance relative to its full share. Less than one during slow start.
fn slow_start_factor<S>(parameters: &LoadBalancing, entry: &Entry<S>, now: Instant) -> f64 {
    let start = &parameters.slow_start;
    let age = now.saturating_duration_since(entry.state.added_at);
    if start.window.0 == Duration::ZERO || age >= start.window.0 {
        return 1.0;
    }
    let part = age.as_secs_f64() / start.window.0.as_secs_f64();
    part.powf(1.0 / start.aggression.max(0.1)).max(start.min_weight_percent / 100.0)
}

/// Counts a request in flight at an instance.
struct InFlight(Arc<InstanceState>);

impl InFlight {
    fn at(known: &Arc<InstanceState>) -> Self {
        known.in_flight.fetch_add(1, Ordering::Relaxed);
        Self(Arc::clone(known))
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        self.0.in_flight.fetch_sub(1, Ordering::Relaxed);
    }
}

impl<S, P, Request> Service<Request> for Balance<S, P>
where
    S: Service<Request> + Clone + Send + Sync + 'static,
    S::Future: Send + 'static,
    S::Response: Send + 'static,
    S::Error: Into<BoxError>,
    P: Protocol<Request, S::Response>,
    Request: Send + 'static,
{
    type Response = S::Response;
    type Error = BoxError;
    type Future = ResponseFuture<S::Response>;

    /// Always ready. The instance is selected in `call`, which also waits until it is ready.
    fn poll_ready(&mut self, _cx: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request) -> Self::Future {
        let key = {
            let parameters = self.live.get();
            parameters.consistent_hash.as_ref().and_then(|hash| {
                let by = match (&hash.http_header_name, &hash.http_cookie) {
                    (Some(name), _) => By::Header(name),
                    (None, Some(name)) => By::Cookie(name),
                    (None, None) => By::Address,
                };
                self.protocol.who(&request, by)
            })
        };
        let set = self.instances.0.load_full();
        let chosen = self.choose(&set, key.as_deref());
        let Some(entry) = chosen.and_then(|at| set.all.get(at)) else {
            return Box::pin(std::future::ready(Err(Shed::NoInstances.into())));
        };
        let in_flight_guard = InFlight::at(&entry.state);
        let service = entry.instance.service.clone();
        let (live, protocol) = (self.live.clone(), self.protocol.clone());
        Box::pin(async move {
            let answer = service.oneshot(request).await.map_err(Into::into);
            let meaning = protocol.meaning(answer.as_ref());
            let failed = meaning.trouble.is_some() || meaning.status.is_some_and(|s| s >= 500);
            let now = now();
            let is_out = |entry: &&Entry<S>| {
                !Arc::ptr_eq(&entry.state, &in_flight_guard.0)
                    && !entry.state.record.lock().is_included(now)
            };
            let excluded = set.all.iter().filter(is_out).count();
            let parameters = live.get();
            in_flight_guard.0.record.lock().record_result(
                &parameters.outlier_detection,
                failed,
                set.all.len(),
                excluded,
                now,
            );
            answer
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]
    use super::*;
    use crate::layers::{ConsistentHash, Failover, Http};
    use http::{Request, Response};

    type Answer = std::future::Ready<Result<Response<String>, BoxError>>;

    /// A service that responds with its name. If the name begins with `bad`, it fails.
    fn instance(
        name: &'static str,
    ) -> Instance<
        impl Service<Request<()>, Response = Response<String>, Error = BoxError, Future = Answer>
        + Clone
        + Send
        + Sync,
    > {
        let service = tower::service_fn(move |_: Request<()>| {
            let status = if name.starts_with("bad") { 500 } else { 200 };
            std::future::ready(Ok(Response::builder().status(status).body(name.into()).unwrap()))
        });
        Instance::new(name, service)
    }

    fn with(policy: LbPolicy) -> LoadBalancing {
        LoadBalancing {
            lb_policy: policy,
            consistent_hash: Some(ConsistentHash {
                http_header_name: Some("x-user".into()),
                http_cookie: None,
                use_source_ip: false,
                minimum_ring_size: 128,
            }),
            ..LoadBalancing::default()
        }
    }

    async fn send<S>(balance: &Balance<S, Http>, user: &str) -> String
    where
        S: Service<Request<()>, Response = Response<String>, Error = BoxError>
            + Clone
            + Send
            + Sync
            + 'static,
        S::Future: Send + 'static,
    {
        let request = Request::builder().header("x-user", user).body(()).unwrap();
        balance.clone().oneshot(request).await.unwrap().into_body()
    }

    #[tokio::test]
    async fn every_policy_uses_all_instances_and_can_be_changed_under_load() {
        let all = ["a", "b", "c"].map(instance);
        let live = Live::local(with(LbPolicy::RoundRobin));
        let balance = Balance::new(live.clone(), Http, Instances::new(all));
        for policy in [
            LbPolicy::RoundRobin,
            LbPolicy::LeastRequest,
            LbPolicy::Random,
            LbPolicy::RingHash,
            LbPolicy::Maglev,
        ] {
            live.set_local(with(policy));
            let mut counts: HashMap<String, usize> = HashMap::new();
            for i in 0..600 {
                *counts.entry(send(&balance, &format!("user-{i}")).await).or_default() += 1;
            }
            assert_eq!(counts.len(), 3, "{policy:?}: {counts:?}");
            assert!(counts.values().all(|count| *count > 60), "{policy:?}: {counts:?}");
            let same = send(&balance, "ann").await;
            if matches!(policy, LbPolicy::RingHash | LbPolicy::Maglev) {
                for _ in 0..20 {
                    assert_eq!(send(&balance, "ann").await, same);
                }
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn failing_instances_are_excluded_and_return() {
        let all = ["a", "b", "bad"].map(instance);
        let live = Live::local(with(LbPolicy::RoundRobin));
        let balance = Balance::new(live, Http, Instances::new(all));
        let mut bad = 0;
        for _ in 0..300 {
            bad += usize::from(send(&balance, "x").await == "bad");
        }
        assert_eq!(bad, 5);
        tokio::time::advance(Duration::from_secs(31)).await;
        let mut back = false;
        for _ in 0..3 {
            back |= send(&balance, "x").await == "bad";
        }
        assert!(back);
    }

    #[tokio::test]
    async fn near_instances_come_first_and_then_those_of_the_failover() {
        let mut parameters = with(LbPolicy::RoundRobin);
        parameters
            .locality_lb_setting
            .failover
            .push(Failover { from: "eu".into(), to: "us".into() });
        let [a, b, c] = ["a", "b", "c"].map(instance);
        let (a, b, c) = (a.in_region("eu"), b.in_region("us"), c.in_region("asia"));
        let instances = Instances::new([a, b.clone(), c.clone()]);
        let balance = Balance::new(Live::local(parameters), Http, instances.clone()).near("eu");
        assert_eq!(send(&balance, "x").await, "a");
        instances.set([b, c]);
        assert_eq!(send(&balance, "x").await, "b");
        instances.set([]);
        let none = balance.oneshot(Request::new(())).await.unwrap_err();
        assert_eq!(Shed::of(none.as_ref()), Some(&Shed::NoInstances));
    }
}
