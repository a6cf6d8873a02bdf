//! Feature flags. Measured on Meridian only.
//!
//! - `flags-ofrep`: single evaluations over HTTP by [`CLIENTS`] clients, distributed over the members.
//! - `flags-off`: from the start of a kill switch until [`PROGRAMS`] programs have it. Half of them use the Rust client, the others
//!   receive the definitions like the providers of flagd.
//! - `flags-first`: from the start of a program until it has evaluated one of [`FLAGS`] flags.
//! - `flags-keys`: storing [`KEYS`] keys of a segment until they are used, and from the start of a program until it has searched
//!   them.
//!
//! All use the same flags, of which the last one has five rules. They are in several profiles, because the content of a layer has a
//! limit.

use std::time::{Duration, Instant};

use meridian_client::config::api;
use meridian_client::flags::{Context, Flags};
use meridian_proto::flagd::sync::flag_sync_service_client::FlagSyncServiceClient;
use meridian_proto::flagd::sync::{SyncFlagsRequest, SyncFlagsResponse};
use tokio::task::JoinSet;
use tonic::Streaming;

use super::configuration::{client, commit};
use crate::cluster::{Cluster, Product};
use crate::error::BenchError;
use crate::figures::Figures;
use crate::load;
use crate::{Arguments, http_load};

/// The number of flags.
const FLAGS: usize = 10_000;
const PROFILES: usize = 5;
/// The number of stored keys of a segment.
const KEYS: usize = 1_000_000;
/// The number of clients that evaluate flags over HTTP.
const CLIENTS: usize = 64;
/// The number of programs that follow the definitions.
const PROGRAMS: usize = 1_000;
/// The number of measured kill switches, after two for warm-up, and of measured starts.
const ROUNDS: usize = 20;
const TENANT: &str = "default";

const BASKET: &str = r#"{
    "variants": {"on": true, "off": false}, "default": "off", "off": "off",
    "rules": [
        {"name": "countries", "if": {"attribute": "country", "in": ["DE", "FR", "IT"]}, "serve": "on"},
        {"name": "plan", "if": {"attribute": "plan", "equals": "enterprise"}, "serve": "on"},
        {"name": "age", "if": {"attribute": "age", ">=": 65}, "serve": "on"},
        {"name": "staff", "if": {"attribute": "email", "endsWith": "@example.com"}, "serve": "on"},
        {"name": "everybody", "split": [["on", 1]]}
    ]
}"#;

fn layer(place: &str) -> Option<api::ConfigLayer> {
    Some(api::ConfigLayer {
        application: "checkout".into(),
        document: "flags".into(),
        place: place.into(),
    })
}

fn content(place: &str, body: String) -> api::Edit {
    api::Edit::SetContent(api::SetContent {
        layer: layer(place),
        body: body.into(),
        format: "json".into(),
        ..api::SetContent::default()
    })
}

/// Creates the flag `basket` and `count` simple ones for the environment `prod`.
async fn create(cluster: &Cluster, count: usize) -> Result<(), BenchError> {
    let client = client(cluster.url(cluster.leader().await?)?, TENANT)?;
    let profiles: Vec<String> = (0..PROFILES).map(|n| format!("team-{n}")).collect();
    let edits = vec![
        api::Edit::SetEnvironment(api::SetEnvironment {
            name: "prod".into(),
            state: Some(api::EnvironmentState::default()),
            ..api::SetEnvironment::default()
        }),
        api::Edit::SetApplication(api::SetApplication {
            name: "checkout".into(),
            state: Some(api::ApplicationState {
                profiles: profiles.clone(),
                ..api::ApplicationState::default()
            }),
            ..api::SetApplication::default()
        }),
        content("defaults", format!(r#"{{"flags":{{"basket":{BASKET}}}}}"#)),
    ];
    commit(&client, edits).await?;
    for (at, profile) in profiles.iter().enumerate() {
        let flags = (at..count).step_by(PROFILES);
        let flags: Vec<String> = flags
            .map(|n| {
                format!(r#""flag-{n}":{{"variants":{{"on":true,"off":false}},"default":"off"}}"#)
            })
            .collect();
        let body = format!(r#"{{"flags":{{{}}}}}"#, flags.join(","));
        commit(&client, vec![content(&format!("profile/{profile}"), body)]).await?;
    }
    Ok(())
}

pub async fn ofrep(product: Product, arguments: &Arguments) -> Result<Figures, BenchError> {
    if product == Product::Etcd {
        return Ok(vec![]);
    }
    let cluster = Cluster::start_plain(product, arguments).await?;
    create(&cluster, 100).await?;
    let body = r#"{"context":{"targetingKey":"user-1","country":"CH","plan":"free","age":40,"email":"a@example.org"}}"#;
    let request = format!(
        "POST /flags/checkout/prod/ofrep/v1/evaluate/flags/basket HTTP/1.1\r\nHost: meridian\r\n\
         Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let measured = http_load::run(&cluster, request.into(), CLIENTS, arguments).await?;
    let latency = |quantile| measured.latency_us.value_at_quantile(quantile) as f64 / 1000.0;
    Ok(vec![
        ("evaluations/s", measured.per_second),
        ("p50 ms", latency(0.5)),
        ("p99 ms", latency(0.99)),
    ])
}

/// A program that follows the definitions.
enum Program {
    Rust(Flags),
    Flagd(Box<Streaming<SyncFlagsResponse>>),
}

impl Program {
    async fn start(cluster: &Cluster, number: usize) -> Result<Self, BenchError> {
        if number.is_multiple_of(2) {
            let client = client(cluster.url(number % 3)?, TENANT)?;
            let flags = client.flags("checkout").environment("prod");
            return Ok(Self::Rust(flags.context(Context::new("ann")).await?));
        }
        let request =
            SyncFlagsRequest { selector: "checkout/prod".into(), ..SyncFlagsRequest::default() };
        let mut client = FlagSyncServiceClient::new(cluster.connect(number % 3).await?);
        let messages = client.sync_flags(request).await?.into_inner();
        Ok(Self::Flagd(Box::new(messages)))
    }

    /// Waits until the flag has this value, and returns the program with the time.
    async fn wait_for(mut self, is_on: bool) -> Result<(Self, Instant), BenchError> {
        match &mut self {
            Self::Rust(flags) => {
                while flags.boolean("basket", !is_on) != is_on {
                    flags.live().changed().await;
                }
            }
            // A flag that is off has no rules.
            Self::Flagd(messages) => loop {
                let message = messages.message().await?;
                let message = message.ok_or_else(|| BenchError::new("a stream has ended"))?;
                if message.flag_configuration.contains("enterprise") == is_on {
                    break;
                }
            },
        }
        Ok((self, Instant::now()))
    }
}

pub async fn off(product: Product, arguments: &Arguments) -> Result<Figures, BenchError> {
    if product == Product::Etcd {
        return Ok(vec![]);
    }
    let cluster = Cluster::start_plain(product, arguments).await?;
    create(&cluster, 100).await?;
    let operator = client(cluster.url(cluster.leader().await?)?, TENANT)?;
    let mut programs = vec![];
    for number in 0..PROGRAMS {
        let program = Program::start(&cluster, number).await?;
        programs.push(program.wait_for(true).await?.0);
    }
    let mut latency_us = load::histogram();
    for round in 0..2 * (ROUNDS + 2) {
        let is_on = round % 2 == 1;
        let mut waiting = JoinSet::new();
        for program in programs.drain(..) {
            waiting.spawn(program.wait_for(is_on));
        }
        let begun = Instant::now();
        let switch = api::Edit::SetPath(api::SetPath {
            layer: layer("defaults"),
            path: "/flags/basket/killed".into(),
            value: (!is_on).to_string(),
        });
        commit(&operator, vec![switch]).await?;
        let all = tokio::time::timeout(Duration::from_secs(60), waiting.join_all()).await;
        let all = all.map_err(|_| BenchError::new("a program did not follow within a minute"))?;
        let mut last = begun;
        for program in all {
            let (program, at) = program?;
            last = last.max(at);
            programs.push(program);
        }
        if round >= 4 && !is_on {
            latency_us.saturating_record((last - begun).as_micros() as u64);
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    Ok(vec![
        ("p50 ms", latency_us.value_at_quantile(0.5) as f64 / 1000.0),
        ("max ms", latency_us.max() as f64 / 1000.0),
    ])
}

pub async fn first(product: Product, arguments: &Arguments) -> Result<Figures, BenchError> {
    if product == Product::Etcd {
        return Ok(vec![]);
    }
    let cluster = Cluster::start_plain(product, arguments).await?;
    create(&cluster, FLAGS).await?;
    let mut latency_us = load::histogram();
    for round in 0..ROUNDS {
        let begun = Instant::now();
        let client = client(cluster.url(round % 3)?, TENANT)?;
        let flags = client.flags("checkout").environment("prod").await?;
        if flags.live().get().len() != FLAGS + 1 || flags.boolean("flag-9999", true) {
            return Err(BenchError::new("a program started without its flags"));
        }
        latency_us.saturating_record(begun.elapsed().as_micros() as u64);
    }
    Ok(vec![
        ("p50 ms", latency_us.value_at_quantile(0.5) as f64 / 1000.0),
        ("max ms", latency_us.max() as f64 / 1000.0),
    ])
}

pub async fn stored_keys(product: Product, arguments: &Arguments) -> Result<Figures, BenchError> {
    if product == Product::Etcd {
        return Ok(vec![]);
    }
    let cluster = Cluster::start_plain(product, arguments).await?;
    create(&cluster, 0).await?;
    let operator = client(cluster.url(cluster.leader().await?)?, TENANT)?;
    let keys = operator.segment_keys("checkout", "defaults");
    let users = (0..KEYS).map(|user| format!("user-{user}"));
    let users: Vec<String> = users.collect();
    let begun = Instant::now();
    let stored = keys.compare(None, &users).await?.send(|_| {}).await?;
    let flag = r#"{
        "variants": {"on": true, "off": false}, "default": "off",
        "rules": [{"name": "users", "if": {"segment": "million"}, "serve": "on"}]
    }"#;
    let flag = api::Edit::SetPath(api::SetPath {
        layer: layer("defaults"),
        path: "/flags/member".into(),
        value: flag.into(),
    });
    commit(&operator, vec![keys.switch("million", &stored), flag]).await?;
    let import = begun.elapsed();
    let mut latency_us = load::histogram();
    for round in 0..ROUNDS {
        let begun = Instant::now();
        let client = client(cluster.url(round % 3)?, TENANT)?;
        let flags = client.flags("checkout").environment("prod");
        let flags = flags.context(Context::new("user-999999")).await?;
        while !flags.boolean("member", false) {
            flags.live().changed().await;
        }
        latency_us.saturating_record(begun.elapsed().as_micros() as u64);
    }
    Ok(vec![
        ("import s", import.as_secs_f64()),
        ("start p50 ms", latency_us.value_at_quantile(0.5) as f64 / 1000.0),
    ])
}
