//! Edits configuration concurrently through all interfaces while members are killed: single values, changes with
//! approvals, a directory of files, new versions of the schema, and raw keys through etcd's API. Afterwards, the
//! effective document of each environment must be valid and equal to the result of replaying the history with the
//! simple merge in this file.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use meridian_client::config::api;
use meridian_client::{Client, Error, Options};
use meridian_proto::etcdserverpb as pb;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use crate::healing::processes::{Processes, TIMEOUT};

/// The layer of the protected environment: changes that affect it need an approval.
const PROTECTED: &str = "environment/prod";
/// Layers that anybody may write, because the protected environment overrides all their values.
const UNPROTECTED: [&str; 3] = ["defaults", "environment/base", "environment/dev"];
/// First the leader, then a follower.
const KILLS: usize = 2;
/// Completed changes before each kill, and after the last one.
const CHANGES: usize = 6;
/// The prefixes of the names of changes, by interface.
const CHANGE_PREFIXES: [&str; 3] = ["c-", "set-", "apply-files-"];
/// The maxima of the schema versions.
const MAXIMA: [i64; 2] = [100, 120];

/// Fields of a flat document.
type Fields = BTreeMap<String, i64>;

/// The results that clients received: applied changes, and the number of rejections by a schema.
#[derive(Default)]
struct Results {
    done: BTreeSet<String>,
    rejected: usize,
}

/// The state that all writers share.
#[derive(Clone)]
struct Writer {
    endpoints: Vec<String>,
    results: Arc<Mutex<Results>>,
    stop: Arc<AtomicBool>,
    /// A counter that makes every edit different, because an edit without an effect is not in the history.
    serial: Arc<AtomicI64>,
}

fn schema(maximum: i64, serial: i64) -> String {
    json!({
        "$comment": serial.to_string(),
        "type": "object",
        "properties": {"serial": {"type": "integer"}},
        "additionalProperties": {"type": "integer", "minimum": 0, "maximum": maximum},
        "x-meridian-rules": [{"rule": "self.low <= self.high", "message": "low is at most high"}],
        "required": ["low", "high"],
    })
    .to_string()
}

/// Whether a document is valid, without using the schema.
fn is_valid(fields: &Fields, maximum: i64) -> bool {
    let low_is_low =
        fields.get("low").zip(fields.get("high")).is_some_and(|(low, high)| low <= high);
    let mut bounded = fields.iter().filter(|(name, _)| *name != "serial");
    low_is_low && bounded.all(|(_, value)| (0..=maximum).contains(value))
}

fn fields(body: &[u8]) -> Fields {
    serde_json::from_slice(body).unwrap()
}

fn layer(place: &str) -> Option<api::ConfigLayer> {
    Some(api::ConfigLayer {
        application: "shop".into(),
        document: "limits".into(),
        place: place.into(),
    })
}

fn path(place: &str, field: &str, value: i64) -> api::Edit {
    api::Edit::SetPath(api::SetPath {
        layer: layer(place),
        path: format!("/{field}"),
        value: value.to_string(),
    })
}

fn put_schema(maximum: i64, serial: i64) -> api::Edit {
    api::Edit::PutSchema(api::PutSchema {
        name: "limits".into(),
        body: schema(maximum, serial).into(),
        ..api::PutSchema::default()
    })
}

fn change(id: &str, edits: Vec<api::Edit>) -> Option<api::ChangeSet> {
    let edits = edits.into_iter();
    Some(api::ChangeSet {
        id: id.into(),
        edits: edits.map(|edit| api::ConfigEdit { edit: Some(edit) }).collect(),
        ..api::ChangeSet::default()
    })
}

impl Writer {
    fn client(&self, user: &str) -> Client {
        let options = Options { acting_as: Some(user.into()), ..Options::default() };
        Client::lazy(&self.endpoints, options).unwrap()
    }

    /// Waits until `count` more changes took effect, including some of every interface.
    async fn wait_for_more(&self, count: usize) {
        let expected = self.results.lock().unwrap().done.len() + count;
        let deadline = Instant::now() + TIMEOUT;
        let is_enough = |done: &BTreeSet<String>| {
            let mut prefixes = CHANGE_PREFIXES.iter();
            done.len() >= expected
                && prefixes.all(|writer| done.iter().any(|id| id.starts_with(writer)))
        };
        while !is_enough(&self.results.lock().unwrap().done) {
            assert!(Instant::now() < deadline, "changes do not take effect");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    fn next(&self) -> i64 {
        self.serial.fetch_add(1, Ordering::Relaxed)
    }

    fn is_open(&self) -> bool {
        !self.stop.load(Ordering::Relaxed)
    }

    /// Records the result of a change. Other errors are ignored, because their outcome is unknown.
    fn note(&self, outcome: Result<String, Error>) {
        let mut results = self.results.lock().unwrap();
        match outcome {
            Ok(id) => drop(results.done.insert(id)),
            Err(error) if error.code() == Some("CONFIG_INVALID") => results.rejected += 1,
            Err(_) => {}
        }
    }

    async fn commit(&self, client: &Client, edits: Vec<api::Edit>) {
        let request = api::CommitChangeRequest { change: change("", edits) };
        let committed = client.change_commit(request).await;
        self.note(committed.map(|committed| committed.id));
    }

    /// Sets single values in unprotected layers, some of which violate the schema.
    async fn paths(self, mut random: StdRng) {
        let client = self.client("ann");
        while self.is_open() {
            let place = UNPROTECTED[random.random_range(0..UNPROTECTED.len())];
            let field = ["low", "high", "other"][random.random_range(0..3)];
            let value = random.random_range(0..140);
            let edits = vec![path(place, field, value), path(place, "serial", self.next())];
            self.commit(&client, edits).await;
        }
    }

    /// Changes two layers with an approval: the protected one, and a region that also affects the protected
    /// environment.
    async fn sets(self, mut random: StdRng) {
        let (ann, bob) = (self.client("ann"), self.client("bob"));
        for number in 0.. {
            if !self.is_open() {
                return;
            }
            let id = format!("set-{number}");
            let low = random.random_range(0..110);
            let edits = vec![
                path(PROTECTED, "low", low),
                path(PROTECTED, "high", low + random.random_range(0..20)),
                path("region/eu", "other", low),
                path("region/eu", "serial", self.next()),
            ];
            let proposal = api::ProposeChangeRequest { change: change(&id, edits) };
            let hash = match ann.change_propose(proposal).await {
                Ok(proposed) => proposed.hash,
                Err(error) => {
                    self.note(Err(error));
                    continue;
                }
            };
            // If the schema changed meanwhile, the change is proposed and approved again.
            while self.is_open() {
                let approval = api::ApproveChangeRequest { id: id.clone(), hash: hash.clone() };
                let apply = api::ApplyChangeRequest { id: id.clone() };
                let done = match bob.change_approve(approval).await {
                    Ok(_) => ann.change_apply(apply).await.map(drop),
                    Err(error) => Err(error),
                };
                match done {
                    Err(error) if error.code() == Some("CONFIG_MOVED") => {}
                    done => {
                        self.note(done.map(|()| id.clone()));
                        break;
                    }
                }
                let again = api::RebaseChangeRequest { id: id.clone() };
                if ann.change_rebase(again).await.is_err() {
                    break;
                }
            }
        }
    }

    /// Stores schema versions with different maxima.
    async fn schemas(self, mut random: StdRng) {
        let client = self.client("eve");
        while self.is_open() {
            let maximum = MAXIMA[random.random_range(0..MAXIMA.len())];
            let edits = vec![put_schema(maximum, self.next())];
            self.commit(&client, edits).await;
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }

    /// Applies a directory with the layer of an environment.
    async fn files(self, folder: std::path::PathBuf, mut random: StdRng) {
        let layers = folder.join("documents/shop/limits/environment");
        std::fs::create_dir_all(&layers).unwrap();
        while self.is_open() {
            let high = random.random_range(50..140);
            std::fs::write(layers.join("test.yaml"), format!("high: {high}\n")).unwrap();
            let apply = Command::new(test_support::program())
                .args(["-o", "json", "--as", "ops", "apply", "--overwrite", "-f"])
                .arg(&folder)
                .env("MERIDIAN_ENDPOINTS", self.endpoints.join(","))
                .stdin(Stdio::null())
                .output();
            let output = apply.unwrap();
            let answer: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
            if let Some(id) = answer["id"].as_str() {
                self.note(Ok(id.into()));
            }
            // Leaves time of the processors for the other interfaces.
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }

    /// Writes raw keys through etcd's API.
    async fn raw(self, mut random: StdRng) {
        let client = self.client("");
        while self.is_open() {
            let key = format!("conf/{}", random.random_range(0..8));
            let (low, high) = (random.random_range(0..130), random.random_range(0..130));
            let value = json!({"low": low, "high": high}).to_string();
            match client.put(key, value).await {
                Err(error) if error.code() == Some("CONFIG_INVALID") => {
                    self.results.lock().unwrap().rejected += 1;
                }
                _ => {}
            }
        }
    }
}

/// Creates the application, the environments, the schema and its bindings.
async fn create_documents(client: &Client) {
    let environment = |name: &str, parent: &str, approvals| {
        api::Edit::SetEnvironment(api::SetEnvironment {
            name: name.into(),
            state: Some(api::EnvironmentState {
                parent: parent.into(),
                approvals,
                ..api::EnvironmentState::default()
            }),
            base: Some(0),
        })
    };
    let application = api::Edit::SetApplication(api::SetApplication {
        name: "shop".into(),
        state: Some(api::ApplicationState::default()),
        base: Some(0),
    });
    let edits = vec![
        application,
        environment("base", "", 0),
        environment("dev", "base", 0),
        environment("test", "base", 0),
        environment("prod", "base", 1),
        put_schema(MAXIMA[0], 0),
        api::Edit::BindSchema(api::BindSchema {
            layer: layer(""),
            schema: "limits".into(),
            base: None,
        }),
        api::Edit::BindKeys(api::BindKeys {
            keys: Some(api::RawKeys { key: "conf/".into(), prefix: true }),
            schema: "limits".into(),
            ..api::BindKeys::default()
        }),
        path("defaults", "low", 1),
        path("defaults", "high", 50),
        path(PROTECTED, "low", 2),
        path(PROTECTED, "high", 60),
        path(PROTECTED, "other", 3),
        path(PROTECTED, "serial", 0),
    ];
    let request = api::CommitChangeRequest { change: change("first", edits) };
    client.change_commit(request).await.unwrap();
}

/// Replays the history of changes. Returns the resulting layers and the names of all changes.
async fn replayed(client: &Client) -> (BTreeMap<String, Fields>, BTreeSet<String>) {
    let all = api::ChangeHistoryRequest::default();
    let mut all = client.change_history(all).await.unwrap().changes;
    all.sort_by_key(|done| done.revision);
    let (mut layers, mut names) = (BTreeMap::<String, Fields>::new(), BTreeSet::new());
    for done in all {
        let request = api::ChangeHistoryRequest {
            id: done.id.clone(),
            ..api::ChangeHistoryRequest::default()
        };
        for item in &client.change_history(request).await.unwrap().changes[0].items {
            let Some(layer) = &item.layer else { continue };
            let is_first = done.id == "first";
            assert!(
                layer.place != PROTECTED || is_first || !done.approvals.is_empty(),
                "{} changed the protected layer without an approval",
                done.id
            );
            let fields = layers.entry(layer.place.clone()).or_default();
            for difference in &item.differences {
                let field = difference.path.trim_start_matches('/').to_owned();
                let before = difference.before.as_ref().map(|text| text.parse().unwrap());
                let previous = match &difference.after {
                    Some(after) => fields.insert(field, after.parse().unwrap()),
                    None => fields.remove(&field),
                };
                assert_eq!(previous, before, "{}: {}", done.id, difference.path);
            }
        }
        assert!(names.insert(done.id), "a change is in the history twice");
    }
    (layers, names)
}

/// The effective document for a target.
async fn effective(client: &Client, environment: &str, region: &str) -> Fields {
    let found = client.config_get(api::GetConfigRequest {
        application: "shop".into(),
        document: "limits".into(),
        target: Some(api::ConfigTarget {
            environment: environment.into(),
            region: region.into(),
            ..api::ConfigTarget::default()
        }),
        format: "json".into(),
        ..api::GetConfigRequest::default()
    });
    fields(&found.await.unwrap().body)
}

async fn storm(all: &mut Processes, writer: &Writer, folder: &Path) {
    let random = |seed| StdRng::seed_from_u64(seed);
    let tasks = [
        tokio::spawn(writer.clone().paths(random(1))),
        tokio::spawn(writer.clone().paths(random(2))),
        tokio::spawn(writer.clone().sets(random(3))),
        tokio::spawn(writer.clone().schemas(random(4))),
        tokio::spawn(writer.clone().files(folder.to_owned(), random(5))),
        tokio::spawn(writer.clone().raw(random(6))),
    ];
    for round in 0..KILLS {
        let at = match round % 2 {
            0 => all.leader().await,
            _ => all.follower().await,
        };
        // Each round waits for completed changes, so that a slow machine tests as much as a fast one.
        writer.wait_for_more(CHANGES).await;
        all.kill(at);
        tokio::time::sleep(Duration::from_millis(500)).await;
        all.start_member(at);
    }
    writer.wait_for_more(CHANGES).await;
    writer.stop.store(true, Ordering::Relaxed);
    for task in tasks {
        task.await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn documents_stay_valid_and_match_their_history_over_every_interface() {
    let mut all = Processes::start(3);
    let members = all.members.iter();
    let writer = Writer {
        endpoints: members.map(|member| member.client.clone()).collect(),
        results: Arc::default(),
        stop: Arc::default(),
        serial: Arc::new(AtomicI64::new(1)),
    };
    create_documents(&writer.client("ann")).await;
    let folder = tempfile::tempdir().unwrap();
    storm(&mut all, &writer, folder.path()).await;
    all.converge().await;

    let results = std::mem::take(&mut *writer.results.lock().unwrap());
    assert!(results.rejected > 0, "no change was rejected");
    let (layers, names) = replayed(&writer.client("ann")).await;
    let lost: Vec<_> = results.done.difference(&names).collect();
    assert!(lost.is_empty(), "acknowledged, but not in the history: {lost:?}");
    for endpoint in &writer.endpoints {
        let client = Client::lazy([endpoint], Options::default()).unwrap();
        let request = api::GetSchemaRequest { schema: "limits".into() };
        let source = client.schema_get(request).await.unwrap().body;
        let source: Value = serde_json::from_slice(&source).unwrap();
        let maximum = source["additionalProperties"]["maximum"].as_i64().unwrap();
        for (environment, chain) in [
            ("", vec![]),
            ("base", vec!["base"]),
            ("dev", vec!["base", "dev"]),
            ("test", vec!["base", "test"]),
            ("prod", vec!["base", "prod"]),
        ] {
            for region in ["", "eu"] {
                let places = ["defaults".to_owned()].into_iter();
                let places = places.chain(chain.iter().map(|name| format!("environment/{name}")));
                let places = places.chain([format!("region/{region}")]);
                let mut expected = Fields::new();
                for place in places {
                    expected.extend(layers.get(&place).cloned().unwrap_or_default());
                }
                let found = effective(&client, environment, region).await;
                assert_eq!(found, expected, "{environment:?} {region:?}");
                assert!(is_valid(&found, maximum), "{environment:?} {region:?}: {found:?}");
            }
        }
        let range = pb::RangeRequest {
            key: "conf/".into(),
            range_end: "conf0".into(),
            ..pb::RangeRequest::default()
        };
        let at = writer.endpoints.iter().position(|other| other == endpoint);
        let found = all.kv(at.unwrap()).range(range).await.unwrap().into_inner();
        assert!(!found.kvs.is_empty(), "no raw key was written");
        for kv in found.kvs {
            assert!(is_valid(&fields(&kv.value), maximum), "{:?}", kv.key);
        }
    }
}
