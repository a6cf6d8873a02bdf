//! Facts about audit trails, and the other facts that exist from the same level on.

use bytes::Bytes;
use meridian_audit::TILE_HASHES;
use meridian_audit::tree::{Hash, Tree};
use meridian_core::command::{JournalPosition, SinkProgress};
use meridian_core::name::TenantId;
use prost::Message;

use super::{
    Fact, JOURNAL, LEVEL, SIGNER, SINK_PROGRESS, TRAIL, VERSION, key, take, take_tenant, value,
};
use crate::audit::Head;

#[derive(Clone, PartialEq, Message)]
struct LevelBody {
    #[prost(uint32, tag = "1")]
    level: u32,
    /// 32 bytes, or empty.
    #[prost(bytes = "bytes", tag = "2")]
    salt: Bytes,
}

#[derive(Clone, PartialEq, Message)]
struct JournalBody {
    #[prost(uint64, tag = "1")]
    last_seq: u64,
}

#[derive(Clone, PartialEq, Message)]
struct SinkProgressBody {
    #[prost(uint64, tag = "1")]
    before: u64,
}

#[derive(Clone, PartialEq, Message)]
struct TrailBody {
    /// 0 not set, 1 off, 2 on.
    #[prost(uint32, tag = "1")]
    switch: u32,
    #[prost(uint64, tag = "2")]
    size: u64,
    #[prost(uint64, tag = "3")]
    oldest_body: u64,
    /// The roots of the compact range, largest subtree first, 32 bytes each.
    #[prost(bytes = "bytes", tag = "4")]
    roots: Bytes,
    #[prost(uint64, tag = "5")]
    checkpoint_size: u64,
    #[prost(bytes = "bytes", optional, tag = "6")]
    checkpoint: Option<Bytes>,
    /// The number of records in parts, and their compact range.
    #[prost(uint64, tag = "7")]
    sealed_size: u64,
    #[prost(bytes = "bytes", tag = "8")]
    sealed_roots: Bytes,
}

pub(in crate::machine) fn level_key() -> Bytes {
    Bytes::from_static(&[LEVEL])
}

pub(in crate::machine) fn level(level: u32, salt: &Hash) -> Bytes {
    let salt = if *salt == Hash::default() { Bytes::new() } else { Bytes::copy_from_slice(salt) };
    value(&LevelBody { level, salt })
}

pub(in crate::machine) fn journal_key(node: u64, incarnation: u64) -> Bytes {
    key(JOURNAL, &[&node.to_be_bytes(), &incarnation.to_be_bytes()])
}

pub(in crate::machine) fn journal(last_seq: u64) -> Bytes {
    value(&JournalBody { last_seq })
}

pub(in crate::machine) fn signer_key(member: u64, public: &[u8; 32]) -> Bytes {
    key(SIGNER, &[&member.to_be_bytes(), public])
}

pub(in crate::machine) fn signer() -> Bytes {
    Bytes::from_static(&[VERSION])
}

pub(in crate::machine) fn sink_progress_key(tenant: TenantId, sink: &str) -> Bytes {
    key(SINK_PROGRESS, &[&tenant.0.to_be_bytes(), sink.as_bytes()])
}

pub(in crate::machine) fn sink_progress(before: u64) -> Bytes {
    value(&SinkProgressBody { before })
}

pub(in crate::machine) fn trail_key(tenant: TenantId) -> Bytes {
    key(TRAIL, &[&tenant.0.to_be_bytes()])
}

pub(in crate::machine) fn is_trail(key: &[u8]) -> bool {
    key.first() == Some(&TRAIL)
}

pub(in crate::machine) fn trail(head: &Head) -> Bytes {
    let (checkpoint_size, checkpoint) = match &head.checkpoint {
        Some((size, note)) => (*size, Some(note.clone())),
        None => (0, None),
    };
    value(&TrailBody {
        switch: head.switch.map_or(0, |on| 1 + u32::from(on)),
        size: head.tree.size(),
        oldest_body: head.oldest_body,
        roots: head.tree.roots().concat().into(),
        checkpoint_size,
        checkpoint,
        sealed_size: head.sealed.size(),
        sealed_roots: head.sealed.roots().concat().into(),
    })
}

/// Decodes one of these facts.
pub(super) fn parse(tag: u8, rest: &mut &[u8], body: &[u8]) -> Option<Fact> {
    Some(match tag {
        LEVEL => {
            let LevelBody { level, salt } = LevelBody::decode(body).ok()?;
            let salt = match &salt[..] {
                [] => Hash::default(),
                salt => salt.try_into().ok()?,
            };
            Fact::Level(level, salt)
        }
        JOURNAL => Fact::Journal(JournalPosition {
            node: u64::from_be_bytes(take(rest)?),
            incarnation: u64::from_be_bytes(take(rest)?),
            last_seq: JournalBody::decode(body).ok()?.last_seq,
        }),
        SIGNER => {
            let member = u64::from_be_bytes(take(rest)?);
            if !body.is_empty() {
                return None;
            }
            Fact::Signer(member, take(rest)?)
        }
        SINK_PROGRESS => Fact::SinkProgress(SinkProgress {
            tenant: take_tenant(rest)?,
            sink: std::str::from_utf8(std::mem::take(rest)).ok()?.into(),
            before: SinkProgressBody::decode(body).ok()?.before,
        }),
        TRAIL => Fact::Trail(take_tenant(rest)?, parse_trail(body)?),
        _ => return None,
    })
}

fn parse_trail(body: &[u8]) -> Option<Head> {
    let body = TrailBody::decode(body).ok()?;
    let switch = match body.switch {
        0 => None,
        1 => Some(false),
        2 => Some(true),
        _ => return None,
    };
    let tree = parse_tree(body.size, &body.roots)?;
    let sealed = parse_tree(body.sealed_size, &body.sealed_roots)?;
    let checkpoint = body.checkpoint.map(|note| (body.checkpoint_size, note));
    let is_valid = body.oldest_body.max(body.sealed_size) <= body.size
        && body.sealed_size.is_multiple_of(TILE_HASHES);
    is_valid.then_some(Head { switch, tree, oldest_body: body.oldest_body, checkpoint, sealed })
}

fn parse_tree(size: u64, roots: &[u8]) -> Option<Tree> {
    let (roots, rest) = roots.as_chunks::<32>();
    Tree::from_parts(size, roots.to_vec()).filter(|_| rest.is_empty())
}
