//! Damaged, missing and exchanged objects: a restore fails and names the object, or has the right state.

use std::collections::BTreeMap;
use std::sync::Arc;

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair as _};
use bytes::Bytes;
use futures::TryStreamExt as _;
use meridian_archive::log::{LogWriter, Until};
use meridian_archive::{Archive, ArchiveError, Keys, Signer, Store};
use meridian_audit::verifier_key::VerifierKey;
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};
use proptest::prelude::*;
use proptest::sample::Index;

use crate::cluster::{Cluster, LINEAGE, archive, keys, restore, writer};

type Objects = BTreeMap<String, Bytes>;

/// The objects that a restore of the newest point needs, and all state hashes.
async fn filled() -> (Objects, Cluster) {
    let objects: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
    let archive = archive(Arc::clone(&objects));
    let mut cluster = Cluster::new();
    let mut log = LogWriter::open(&archive, writer(1, 1)).await.unwrap();
    cluster.write(30);
    cluster.archive_log(&mut log, 40).await.unwrap();
    cluster.archive_full(&archive, &log).await.unwrap();
    cluster.write(50);
    cluster.archive_log(&mut log, 7).await.unwrap();
    let mut found = Objects::new();
    for meta in objects.list(None).try_collect::<Vec<_>>().await.unwrap() {
        let bytes = objects.get(&meta.location).await.unwrap().bytes().await.unwrap();
        found.insert(meta.location.to_string(), bytes);
    }
    let is_needed = |name: &String| {
        let is_old = name.ends_with("/log/00000000000000000001");
        name != "probe" && !is_old
    };
    found.retain(|name, _| is_needed(name));
    (found, cluster)
}

async fn store(objects: &Objects) -> Arc<dyn ObjectStore> {
    let store = InMemory::new();
    for (name, bytes) in objects {
        let path = Path::from(name.as_str());
        store.put(&path, bytes.clone().into()).await.unwrap();
    }
    Arc::new(store)
}

#[derive(Clone, Debug)]
enum Damage {
    Flip(Index, u8),
    Truncate(Index),
    Extend(u8),
    Repeat,
    Delete,
    Exchange(Index),
    Copy(Index),
}

fn damage() -> impl Strategy<Value = Damage> {
    prop_oneof![
        6 => (any::<Index>(), 0u8..8).prop_map(|(at, bit)| Damage::Flip(at, bit)),
        2 => any::<Index>().prop_map(Damage::Truncate),
        1 => any::<u8>().prop_map(Damage::Extend),
        1 => Just(Damage::Repeat),
        1 => Just(Damage::Delete),
        2 => any::<Index>().prop_map(Damage::Exchange),
        2 => any::<Index>().prop_map(Damage::Copy),
    ]
}

/// Damages an object. Returns the names of all that changed.
fn apply(objects: &mut Objects, target: Index, damage: &Damage) -> Vec<String> {
    let names: Vec<String> = objects.keys().cloned().collect();
    let name = names[target.index(names.len())].clone();
    let mut bytes = objects[&name].to_vec();
    let mut changed = vec![name.clone()];
    match damage {
        Damage::Flip(at, bit) => {
            let at = at.index(bytes.len());
            bytes[at] ^= 1 << bit;
        }
        Damage::Truncate(at) => bytes.truncate(at.index(bytes.len())),
        Damage::Extend(byte) => bytes.push(*byte),
        Damage::Repeat => bytes.extend_from_within(..),
        Damage::Delete => {
            objects.remove(&name);
            return changed;
        }
        Damage::Exchange(other) | Damage::Copy(other) => {
            let other = names[other.index(names.len())].clone();
            if let Damage::Exchange(_) = damage {
                let own = std::mem::take(&mut bytes);
                bytes = objects.insert(other.clone(), own.into()).unwrap().to_vec();
                changed.push(other);
            } else {
                bytes = objects[&other].to_vec();
            }
        }
    }
    objects.insert(name, bytes.into());
    changed
}

#[test]
fn damage_is_detected_and_named() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let (original, cluster) = runtime.block_on(filled());
    let newest = original.keys().rfind(|name| name.contains("/log/")).unwrap();
    let mut runner = proptest::test_runner::TestRunner::new(ProptestConfig {
        cases: ProptestConfig::default().cases / 2,
        ..ProptestConfig::default()
    });
    let cases = (any::<Index>(), damage());
    let result = runner.run(&cases, |(target, damage)| {
        let mut objects = original.clone();
        let changed = apply(&mut objects, target, &damage);
        if objects == original {
            return Ok(());
        }
        let restored = runtime.block_on(async {
            let archive = archive(store(&objects).await);
            restore(&archive, Until::Newest).await
        });
        match restored {
            Ok(state) => {
                // Nobody can know that there was a newer file.
                prop_assert!(matches!(damage, Damage::Delete) && changed == [newest.clone()]);
                prop_assert_eq!(state, cluster.digests[state.applied.index as usize - 1]);
            }
            Err(error) => {
                let text = error.to_string();
                // A manifest that does not exist has no name.
                let is_gone = !objects.keys().any(|name| name.contains("/full/"));
                let is_named = changed.iter().any(|name| text.contains(name.as_str()));
                let is_named = is_named || is_gone && text.contains("there is no full backup");
                prop_assert!(is_named, "{changed:?}: {text}");
            }
        }
        Ok(())
    });
    result.unwrap();
}

/// Keys that sign as `name`, and trust the same key.
pub fn signing(name: &str) -> Keys {
    let pair = Ed25519KeyPair::generate().unwrap();
    let key =
        VerifierKey { name: name.into(), public: pair.public_key().as_ref().try_into().unwrap() };
    let trusted = vec![key.clone()];
    let sign = move |text: &[u8]| key.line(pair.sign(text).as_ref().try_into().unwrap());
    Keys { signer: Some(Signer::new(sign)), trusted, ..keys() }
}

#[tokio::test]
async fn only_objects_of_trusted_members_are_used() {
    let objects: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
    let open = |keys| Archive::new(Store::new(Arc::clone(&objects), ""), LINEAGE, keys);
    let mut cluster = Cluster::new();
    cluster.write(20);
    let own = open(signing("meridian/7f3a/1"));
    let mut log = LogWriter::open(&own, writer(1, 1)).await.unwrap();
    cluster.archive_log(&mut log, 8).await.unwrap();
    cluster.archive_full(&own, &log).await.unwrap();
    let restored = restore(&own, Until::Newest).await.unwrap();
    assert_eq!(Some(&restored), cluster.digests.last());

    // A reader without a list of keys accepts every signature.
    restore(&open(keys()), Until::Newest).await.unwrap();
    let other = open(signing("meridian/7f3a/2"));
    let error = restore(&other, Until::Newest).await.unwrap_err();
    assert!(error.to_string().contains("not signed with a trusted key"), "{error}");
    let error = LogWriter::open(&other, writer(2, 2)).await.unwrap_err();
    assert!(matches!(error, ArchiveError::Untrusted { .. }), "{error}");
}
