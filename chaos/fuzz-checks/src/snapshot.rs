//! Snapshots: arbitrary files, and streams with arbitrary parts.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use arbitrary::{Arbitrary, Unstructured};
use meridian_domain::name::TenantId;
use meridian_storage::disk::{Disk, FaultyDisk};
use meridian_storage::history::packed::{Memory, Unpacker};
use meridian_storage::row::{Rows, Version};
use meridian_storage::snapshot::{self, Incoming, write};
use sha2::{Digest, Sha256};

const START: usize = 12;
const FRAME: usize = 13;

/// A file: verification, opening and inspection have the same result. Reading the rows twice returns the same rows, and
/// writing them creates a snapshot with the same content. Switches: 1 recalculates checksums, positions, totals and the
/// hash.
pub fn file(data: &[u8]) {
    let (switches, data) = super::switches(data);
    let mut content = data.to_vec();
    if switches & 1 != 0 {
        fix_checksums(&mut content);
    }
    let (disk, path) = (FaultyDisk::new(), dir().join("any.meridian"));
    super::put(&disk, &path, &content, 0);
    let verified = snapshot::verify(&disk, &path);
    let inspected = snapshot::inspect(&disk, &path);
    let opened = snapshot::open(&disk, &path);
    let (Ok(hash), Ok(inspection), Ok(mut rows)) = (&verified, &inspected, opened) else {
        assert!(verified.is_err() && inspected.is_err(), "verification and inspection disagree");
        return;
    };
    assert_eq!(inspection.hash, *hash);
    assert_eq!(inspection.applied, rows.applied());
    let (facts, versions) = read_all(&mut rows);
    assert_eq!(read_all(&mut rows), (facts.clone(), versions.clone()));
    assert_eq!(inspection.facts, facts.len() as u64);
    assert!(versions.is_sorted_by(|a, b| (a.0, a.1.at) < (b.0, b.1.at)));
    let other_disk = FaultyDisk::new();
    let (cluster, membership) = (rows.cluster(), rows.membership());
    let written = write::write_rows(&other_disk, dir(), cluster, membership, &mut rows)
        .expect("rows of a snapshot can be written");
    let again = snapshot::inspect(&other_disk, &written.path).expect("a written snapshot is valid");
    assert_eq!(again.tenants, inspection.tenants);
    let mut again =
        snapshot::open(&other_disk, &written.path).expect("a written snapshot can be opened");
    assert_eq!(read_all(&mut again), (facts, versions));
}

type Content = (Vec<(bytes::Bytes, bytes::Bytes)>, Vec<(TenantId, Version)>);

fn read_all(rows: &mut dyn Rows) -> Content {
    let mut facts = rows.facts().expect("the file was verified");
    facts.sort_unstable();
    let mut versions = vec![];
    rows.versions(&mut |tenant, version| {
        versions.push((tenant, version));
        Ok(())
    })
    .expect("the file was verified");
    (facts, versions)
}

fn dir() -> &'static Path {
    Path::new("/data/snapshots")
}

#[derive(Arbitrary, Debug)]
struct Transfer {
    /// For each part: its start (bytes back from the received end plus 64), its length, and whether it is damaged.
    pieces: Vec<(u8, u16, bool)>,
    finish_early: bool,
}

/// A stream with repeated, overlapping, missing and damaged parts. It is only accepted if the result is the original
/// file.
pub fn stream(data: &[u8]) {
    let mut input = Unstructured::new(data);
    let Ok(transfer) = Transfer::arbitrary(&mut input) else {
        return;
    };
    let (original, name) = sample();
    let other_disk = FaultyDisk::new();
    let mut incoming = Incoming::begin(Arc::new(other_disk.clone()), dir()).expect("a disk");
    let mut is_undamaged = true;
    for (back, len, damaged) in transfer.pieces.iter().take(64) {
        let at = (incoming.written() + 64).saturating_sub(u64::from(*back));
        let begin = (at as usize).min(original.len());
        let end = (begin + usize::from(*len)).min(original.len());
        let mut piece = original[begin..end].to_vec();
        let before = incoming.written();
        if *damaged && let Some(last) = piece.last_mut() {
            *last ^= 1;
            is_undamaged &= at + piece.len() as u64 <= before || at > before;
        }
        let appended = incoming.append(at, &piece);
        assert_eq!(appended.is_err(), at > before, "only gaps are rejected");
    }
    if !transfer.finish_early {
        let rest = original.get(incoming.written() as usize..).unwrap_or_default();
        let at = incoming.written();
        incoming.append(at, rest).expect("the remaining part is accepted");
    }
    let is_complete = incoming.written() == original.len() as u64;
    match incoming.finish() {
        Ok(file) => {
            assert!(is_complete && is_undamaged, "a damaged or incomplete snapshot was accepted");
            assert_eq!(other_disk.content(&file.path), Some(original));
            assert_eq!(file.path, name);
        }
        Err(_) => {
            assert!(!(is_complete && is_undamaged), "the original file was rejected");
            assert_eq!(other_disk.list(dir()).expect("a directory"), Vec::<String>::new());
        }
    }
}

/// A snapshot and its expected name.
fn sample() -> (Vec<u8>, PathBuf) {
    const BYTES: &[u8] = include_bytes!("../../../storage/tests/frozen/snapshot-1.bin");
    let disk = FaultyDisk::new();
    super::put(&disk, &dir().join("any.meridian"), BYTES, 0);
    let inspection = snapshot::inspect(&disk, &dir().join("any.meridian")).expect("frozen bytes");
    let mut rows = snapshot::open(&disk, &dir().join("any.meridian")).expect("frozen bytes");
    let file =
        write::write_rows(&disk, dir(), inspection.cluster, inspection.membership, &mut rows)
            .expect("a disk");
    (BYTES.to_vec(), file.path)
}

/// Corrects the numbers, lengths and checksums of frames, and the totals and the hash in the last one.
fn fix_checksums(file: &mut [u8]) {
    if file.len() < START {
        return;
    }
    file[..8].copy_from_slice(b"MERIDSNP");
    let mut hasher = Sha256::new().chain_update(&file[..START]);
    let has_digests = file[8] >= 4;
    let (mut at, mut position) = (START, 0_u32);
    let (mut facts, mut versions) = (0_u64, 0_u64);
    while at + FRAME <= file.len() {
        let available = file.len() - at - FRAME;
        let stated_len = u32::from_le_bytes(file[at + 5..at + 9].try_into().expect("4 bytes"));
        let len = (stated_len as usize).min(available);
        let kind = if position == 0 { b'h' } else { file[at + 4] };
        file[at..at + 4].copy_from_slice(&position.to_le_bytes());
        file[at + 4] = kind;
        file[at + 5..at + 9].copy_from_slice(&(len as u32).to_le_bytes());
        let (head, body) = file[at..].split_at_mut(FRAME);
        let body = &mut body[..len];
        if kind == b't' && len >= 56 {
            body[..8].copy_from_slice(&u64::from(position.saturating_sub(1)).to_le_bytes());
            body[8..16].copy_from_slice(&facts.to_le_bytes());
            body[16..24].copy_from_slice(&versions.to_le_bytes());
            body[24..56].copy_from_slice(&hasher.clone().finalize());
        } else {
            hasher.update(&head[..9]);
            let digest = xxhash_rust::xxh3::xxh3_128(body).to_le_bytes();
            hasher.update(if has_digests { &digest[..] } else { &*body });
        }
        if kind == b'c' {
            count(body, &mut facts, &mut versions);
        }
        let mut sum = crc32fast::Hasher::new();
        sum.update(&head[..9]);
        sum.update(body);
        head[9..].copy_from_slice(&sum.finalize().to_le_bytes());
        at += FRAME + len;
        position += 1;
    }
}

/// Counts the records of a chunk up to the first invalid one.
fn count(chunk: &[u8], facts: &mut u64, versions: &mut u64) {
    let chunk = bytes::Bytes::copy_from_slice(chunk);
    let mut chunk = Unpacker::new(chunk, Memory::Shared).with_prefixes();
    loop {
        let read = match chunk.byte() {
            Ok(1) => chunk.bytes().and_then(|_| chunk.bytes()).map(|_| *facts += 1),
            Ok(2) => chunk.small_number().map(|_| chunk.forget_previous()),
            Ok(3) => chunk.row().map(|_| *versions += 1),
            _ => return,
        };
        if read.is_err() {
            return;
        }
    }
}
