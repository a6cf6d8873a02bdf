//! The released formats. These files must stay readable forever; a changed format gets additional files.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use meridian_core::key::Space;
use meridian_core::kv::KeyValue;
use meridian_core::name::TenantId;
use meridian_core::revision::LogId;

use crate::history::block::{Block, BlockWriter};
use crate::history::contents::Contents;
use crate::history::envelope;
use crate::history::packed::Memory;
use crate::history::run::{self, Entries};
use crate::row::{RowPosition, Version};

/// The content of a frozen file. If it does not exist, `MERIDIAN_FREEZE=1` creates it from `now`.
pub fn bytes(name: &str, now: &[u8]) -> Vec<u8> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/frozen").join(name);
    if !path.exists() && std::env::var_os("MERIDIAN_FREEZE").is_some() {
        std::fs::write(&path, now).unwrap();
    }
    std::fs::read(path).unwrap()
}

fn rows() -> Vec<Version> {
    let put = |revision,
               sub,
               key: &'static str,
               value: &'static str,
               prev: Option<RowPosition>,
               lease| Version {
        at: RowPosition { revision, sub },
        space: Space(0),
        key: key.into(),
        after: Some(Arc::new(KeyValue {
            key: key.into(),
            create_revision: prev.map_or(revision, |at| at.revision),
            mod_revision: revision,
            version: 1 + i64::from(prev.is_some()),
            value: value.into(),
            lease,
        })),
        prev,
        stamp_ms: 1_700_000_000_000 + revision as u64,
        actor: "alice".into(),
    };
    let first = RowPosition { revision: 2, sub: 0 };
    let mut deleted = put(700, 0, "a", "", Some(RowPosition { revision: 3, sub: 1 }), 0);
    deleted.after = None;
    deleted.actor = "bob".into();
    deleted.space = Space(200);
    deleted.stamp_ms = 5;
    vec![
        put(2, 0, "a", "first", None, 0),
        put(3, 0, "b", "", None, -7),
        put(3, 1, "a", "second", Some(first), 1 << 40),
        deleted,
    ]
}

#[test]
fn blocks_have_the_released_format() {
    let mut writer = BlockWriter::default();
    for row in rows() {
        assert!(writer.push(TenantId(9), &row).is_none(), "one block");
    }
    let encoded = writer.finish().unwrap();
    assert_eq!(encoded.key, envelope::block_key(TenantId(9), RowPosition { revision: 2, sub: 0 }));
    let frozen = ["block-1.bin", "block-2.bin"].map(|name| bytes(name, &encoded.value));
    assert!(encoded.value == frozen[1], "the bytes of format 2 have changed");
    for frozen in frozen {
        let block = Block::open(Path::new("x"), &encoded.key, &frozen.into()).unwrap();
        let read = block.read(Path::new("x"), Memory::Shared, |_| true);
        assert_eq!(read.map(Result::unwrap).collect::<Vec<_>>(), rows());
    }
}

#[test]
fn runs_have_the_released_format() {
    let entries = Entries::from([
        (run::fact_key(b"kept"), Some(Bytes::from("value"))),
        (run::fact_key(b"removed"), None),
        (run::dropped_key(TenantId(9), RowPosition { revision: 3, sub: 1 }), Some(Bytes::new())),
        (run::removed_key(TenantId(8)), Some(Bytes::new())),
    ]);
    let mut packing = run::RunWriter::new(5);
    for (key, value) in &entries {
        packing.push(key, value.as_deref());
    }
    let (_, rows) = packing.finish().unwrap();
    let [(key, value)] = rows.as_slice() else { panic!("one chunk") };
    assert_eq!(*key, envelope::run_key(5, 0));
    let frozen = bytes("run-1.bin", value);
    assert!(*value == frozen, "the bytes of format 1 have changed");
    let mut back = Entries::new();
    run::read(Path::new("x"), key, &frozen.into(), Memory::Own, &mut |key, value| {
        back.insert(key, value);
    })
    .unwrap();
    assert_eq!(back, entries);
}

#[test]
fn the_table_of_contents_has_the_released_format() {
    let contents = Contents {
        applied: LogId { term: 3, index: 4 },
        next_run: 5,
        blocks: 6,
        rows: 7,
        chunks: 8,
        hash: 9,
    };
    let value = contents.wrap();
    let frozen = bytes("contents-1.bin", &value);
    assert!(value == frozen, "the bytes of format 1 have changed");
    assert_eq!(Contents::unwrap(Path::new("x"), &frozen.into()).unwrap(), contents);
}
