//! Stores up to 10,000 secrets while members are killed, and then searches every file of the cluster for them: data directories, logs,
//! and backups.
//!
//! The last member has no keys and does not encrypt its files. So they show what remains if somebody has the storage keys: only
//! the encryption of the secrets themselves. An ordinary key with its value must be found there, or the search does not work.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use meridian_proto::api::v1::secret_service_client::SecretServiceClient;
use meridian_proto::api::v1::{GetSecretRequest, PutSecretRequest};
use meridian_proto::etcdserverpb as pb;
use meridian_proto::etcdserverpb::kv_client::KvClient;
use rand::RngExt as _;
use tokio::task::JoinSet;

use super::{Outcome, ScenarioContext, backup, pause};
use crate::cluster::ClusterError;
use crate::cluster::endpoints::Endpoints;
use crate::fault::process::{self, Fault};

const SECRETS_MAX: usize = 10_000;
/// Runs of less than a minute store fewer.
const SECRETS_PER_SECOND: usize = 170;
const CLIENTS: usize = 16;
/// How long a secret may take, with all repetitions.
const SECRET_TIMEOUT: Duration = Duration::from_secs(60);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The number of the ordinary value among the texts that are searched. The other one is in all secrets.
const ORDINARY: usize = 1;
/// How much of a file is searched at once, in bytes.
const CHUNK_BYTES: usize = 1 << 20;

pub(super) async fn run(context: &mut ScenarioContext<'_>) -> Result<Outcome, ClusterError> {
    let mut outcome = Outcome::default();
    let last = context.cluster.len().saturating_sub(1);
    outcome.require(last > 0, "one member needs keys, and another one none");
    // All secrets begin with the same random text, so one search finds each of them.
    let [secret, ordinary] = [0; 2].map(|_| format!("{:032x}", context.random.random::<u128>()));
    let seconds = context.plan.duration.as_secs().max(1) as usize;
    let count = SECRETS_MAX.min(seconds * SECRETS_PER_SECOND);
    let stored = Arc::<AtomicUsize>::default();
    let mut clients = JoinSet::new();
    for client in 0..CLIENTS {
        let endpoints = context.shared.endpoints.clone();
        let (secret, stored) = (secret.clone(), Arc::clone(&stored));
        clients.spawn(async move {
            for number in (client..count).step_by(CLIENTS) {
                store(&endpoints, last.max(1), number, &secret).await?;
                stored.fetch_add(1, Ordering::Relaxed);
            }
            Ok::<_, ClusterError>(())
        });
    }
    while !clients.is_empty() || context.has_time_left() {
        pause(&mut context.random).await;
        let downtime = Duration::from_millis(context.random.random_range(200..2_000));
        let member = Some(context.random.random_range(0..=last));
        let fault = Fault::Kill { member, downtime };
        context.report(fault);
        process::inject(context.cluster, fault).await?;
        outcome.injected += 1;
        while let Some(done) = clients.try_join_next() {
            done.map_err(|error| ClusterError::Request(error.to_string()))??;
        }
    }
    for member in 0..context.cluster.len() {
        context.cluster.wait_ready(member, 60).await?;
    }
    put(&context.shared.endpoints, &ordinary).await?;
    let root = context.cluster.data(0).ancestors().nth(2);
    let root = root.unwrap_or(Path::new(".")).to_owned();
    for member in [0, last] {
        let file = root.join(format!("backup-{member}"));
        backup::save(&context.shared.endpoints, member, &file).await?;
    }
    let encrypted = (0..last).map(|member| context.cluster.data(member).to_owned());
    let encrypted: Vec<PathBuf> = encrypted.collect();
    let texts = [secret, ordinary].map(String::into_bytes);
    let searched = tokio::task::spawn_blocking(move || files_with(&root, &texts)).await;
    let searched = searched.map_err(|error| ClusterError::Request(error.to_string()))?;
    let (found, bytes) = searched.map_err(|error| ClusterError::Io("search of files", error))?;
    outcome.require(
        found.iter().any(|(_, text)| *text == ORDINARY),
        "the search did not find an ordinary value",
    );
    for (path, text) in &found {
        let is_encrypted = encrypted.iter().any(|data| path.starts_with(data));
        let what = if *text != ORDINARY {
            "the value of a secret"
        } else if is_encrypted {
            "an ordinary key or value in plain text"
        } else {
            continue;
        };
        let path = path.display();
        outcome.violations.push(format!("{path} contains {what}"));
    }
    let (stored, bytes) = (stored.load(Ordering::Relaxed), bytes >> 20);
    outcome.require(stored == count, format!("only {stored} were stored"));
    outcome.figures.push(format!(
        "{stored} secrets, {bytes} MiB of files searched, {} readable files",
        outcome.violations.len()
    ));
    Ok(outcome)
}

/// Stores a secret and reads it again, through the members with keys.
async fn store(
    endpoints: &Endpoints,
    members: usize,
    number: usize,
    text: &str,
) -> Result<(), ClusterError> {
    let (began, value) = (Instant::now(), format!("{text}-{number}"));
    for attempt in number.. {
        let tried = async {
            let channel = endpoints.connect(attempt % members).await?;
            let mut secrets = SecretServiceClient::new(channel);
            let name = format!("chaos/secret-{number}");
            let put = PutSecretRequest {
                name: name.clone(),
                value: value.clone().into(),
                ..PutSecretRequest::default()
            };
            secrets.put(put).await?;
            let get = GetSecretRequest { name, ..GetSecretRequest::default() };
            Ok::<_, ClusterError>(secrets.get(get).await?.into_inner().value == value)
        };
        match tokio::time::timeout(REQUEST_TIMEOUT, tried).await {
            Ok(Ok(true)) => break,
            Ok(Err(error)) if began.elapsed() > SECRET_TIMEOUT => return Err(error),
            _ if began.elapsed() > SECRET_TIMEOUT => {
                return Err(ClusterError::Request("a secret was not stored".into()));
            }
            _ => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    }
    Ok(())
}

/// Writes an ordinary key and a value with the same text.
async fn put(endpoints: &Endpoints, text: &str) -> Result<(), ClusterError> {
    let mut kv = KvClient::new(endpoints.connect(0).await?);
    let put = pb::PutRequest {
        key: text.to_owned().into(),
        value: text.to_owned().into(),
        ..pb::PutRequest::default()
    };
    kv.put(put).await?;
    Ok(())
}

/// Files with the number of the text that they contain.
type Matches = BTreeSet<(PathBuf, usize)>;

/// Searches all files below a directory for texts. Returns the files, and how many bytes were searched.
fn files_with(root: &Path, texts: &[Vec<u8>]) -> io::Result<(Matches, u64)> {
    let (mut found, mut bytes) = (Matches::new(), 0);
    let mut folders = vec![root.to_path_buf()];
    while let Some(folder) = folders.pop() {
        // Members are running: files and folders can disappear.
        let Ok(entries) = std::fs::read_dir(&folder) else {
            continue;
        };
        for entry in entries.flatten() {
            let (path, Ok(kind)) = (entry.path(), entry.file_type()) else {
                continue;
            };
            if kind.is_dir() {
                folders.push(path);
            } else if kind.is_file()
                && let Ok(file) = File::open(&path)
            {
                let (texts, read) = search(file, texts)?;
                found.extend(texts.into_iter().map(|text| (path.clone(), text)));
                bytes += read;
            }
        }
    }
    Ok((found, bytes))
}

/// The numbers of the texts in a file, and its size.
fn search(mut file: File, texts: &[Vec<u8>]) -> io::Result<(BTreeSet<usize>, u64)> {
    let longest = texts.iter().map(Vec::len).max().unwrap_or_default();
    let (mut found, mut bytes, mut chunk) = (BTreeSet::new(), 0, Vec::new());
    loop {
        let read = (&mut file).take(CHUNK_BYTES as u64).read_to_end(&mut chunk)?;
        if read == 0 {
            return Ok((found, bytes));
        }
        bytes += read as u64;
        for (number, text) in texts.iter().enumerate() {
            if !found.contains(&number) && chunk.windows(text.len()).any(|part| part == text) {
                found.insert(number);
            }
        }
        // A text can begin in this chunk and end in the next one.
        let kept = chunk.len().saturating_sub(longest);
        chunk.drain(..kept);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn texts_are_found_wherever_they_are() {
        let dir = tempfile::tempdir().unwrap();
        let inner = dir.path().join("inner");
        std::fs::create_dir(&inner).unwrap();
        let mut content = vec![b'.'; CHUNK_BYTES - 3];
        content.extend_from_slice(b"secret");
        std::fs::write(inner.join("a"), &content).unwrap();
        std::fs::write(dir.path().join("b"), "ordinary").unwrap();
        let texts = [&b"secret"[..], b"ordinary", b"missing"].map(<[u8]>::to_vec);
        let (found, bytes) = files_with(dir.path(), &texts).unwrap();
        let expected = [(inner.join("a"), 0), (dir.path().join("b"), 1)];
        assert_eq!(found, BTreeSet::from(expected));
        assert_eq!(bytes, content.len() as u64 + 8);
    }
}
