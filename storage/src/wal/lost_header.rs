//! Rebuilds the damaged header of a segment from its first record and the previous segment.
//!
//! ```text
//!   magic, number, zeros    known from the name of the file
//!   salt                    follows from the checksum in the header of the first record
//!   end of the previous     read there; without a previous segment, it has no meaning
//!   capacity                follows from the checksum of the header, of which the first record has a copy
//! ```
//!
//! A CRC-32 determines any 32 adjacent bits of its input if the others are known. The salt has 64, but checksums depend only on its own
//! CRC. Encryption depends on all of it, so an encrypted segment needs one intact half.
//!
//! Nothing is believed because of this: all records are verified afterwards, and the checkpoint must match the earlier ones.

use std::sync::Arc;

use super::log_state::LogState;
use super::record::{self, Binding, Fields, HEADER_BYTES};
use super::segment::{SEGMENT_HEADER_BYTES, Scanned, Scanner, Segment, SegmentHeader};
use crate::disk::File;
use crate::fault::Fault;
use crate::seal::Seal;

/// The offset of the salt in the header of a segment.
const SALT_AT: usize = 24;
/// The offset of the chain in the header of a record.
const CHAIN_AT: usize = 44;

/// A segment with the checksum of its header, with which its chain begins.
pub struct OpenSegment {
    pub segment: Segment,
    pub chain: u32,
    /// The damage of the header in the file, if this one was rebuilt.
    pub rebuilt: Option<Fault>,
}

/// Reads the header of a segment, or rebuilds it. `previous` is the segment before it, if that still exists.
pub fn open(
    file: Arc<dyn File>,
    number: u64,
    previous: Option<&OpenSegment>,
    seal: &dyn Seal,
) -> Result<OpenSegment, Fault> {
    let (header, rebuilt) = match SegmentHeader::read(&*file, number) {
        Ok((header, _)) => (header, None),
        Err(damage @ Fault::Damaged { .. }) => match rebuild(&file, number, previous, seal) {
            Ok(Some(header)) => (header, Some(damage)),
            Ok(None) | Err(_) => return Err(damage),
        },
        Err(fault) => return Err(fault),
    };
    Ok(OpenSegment { chain: header.encode().1, segment: Segment { header, file }, rebuilt })
}

/// Replaces the damaged header of a segment, durably.
pub fn write(segment: &Segment, damage: &Fault) -> Result<(), Fault> {
    segment.file.write_at(&segment.header.encode().0, 0)?;
    segment.file.sync_data()?;
    tracing::warn!(%damage, "repaired the header of a file of the log; nothing was lost");
    Ok(())
}

fn rebuild(
    file: &Arc<dyn File>,
    number: u64,
    previous: Option<&OpenSegment>,
    seal: &dyn Seal,
) -> Result<Option<SegmentHeader>, Fault> {
    let (mut salt, mut first) = ([0; 8], [0; HEADER_BYTES]);
    file.read_exact_at(&mut salt, SALT_AT as u64)?;
    file.read_exact_at(&mut first, SEGMENT_HEADER_BYTES as u64)?;
    let (covered, sum) = first.split_at(HEADER_BYTES - 4);
    let (sum, chain) = (Fields(sum).u32(), Fields(first.split_at(CHAIN_AT).1).u32());
    let size = u32::try_from(file.size()?).unwrap_or(u32::MAX);
    let end = previous.map(end_of).transpose()?;
    let stored = u64::from_le_bytes(salt);
    // Encrypted first: a body can be taken for a plain one by accident, but not for an encrypted one.
    for (is_encrypted, shift) in [(true, 0), (true, 32), (false, 0), (false, 32)] {
        let binding = |half: u32| {
            let salt = (stored & !(u64::from(u32::MAX) << shift)) | (u64::from(half) << shift);
            Binding { segment: number, salt, is_encrypted }
        };
        let binding = binding(solve(|half| record::checksum(binding(half), covered), sum));
        let header = |unknown: u32| match end {
            Some((previous_end, previous_chain)) => {
                SegmentHeader { binding, capacity: unknown, previous_end, previous_chain }
            }
            None => {
                SegmentHeader { binding, capacity: size, previous_end: 0, previous_chain: unknown }
            }
        };
        let header = header(solve(|unknown| header(unknown).encode().1, chain));
        let segment = Segment { header, file: Arc::clone(file) };
        if (super::SEGMENT_BYTES_MIN..=size).contains(&header.capacity)
            && let Scanned::Record(checkpoint, body) = Scanner::new(&segment, chain)?.read_next()?
            && let Ok(body) = segment.open_body(&checkpoint, body, seal)
            && LogState::decode(&body).is_some()
        {
            return Ok(Some(header));
        }
    }
    Ok(None)
}

/// The offset and the chain after the last valid record of a segment.
fn end_of(OpenSegment { segment, chain, .. }: &OpenSegment) -> Result<(u32, u32), Fault> {
    let mut walk = Scanner::new(segment, *chain)?;
    while let Scanned::Record(..) = walk.read_next()? {}
    Ok((walk.position() as u32, walk.chain()))
}

/// The 32 bits of an input for which its CRC-32 is `wanted`. Each bit changes the same bits of a CRC whatever the others are, so these
/// are linear equations, which Gaussian elimination solves.
fn solve(checksum: impl Fn(u32) -> u32, wanted: u32) -> u32 {
    let base = checksum(0);
    // Inputs with the changes that they cause. No change contains the lowest bit of an earlier one.
    let mut known: Vec<(u32, u32)> = vec![];
    let reduce = |known: &[(u32, u32)], start: (u32, u32)| {
        known.iter().fold(start, |(input, change), (other, caused)| {
            let lowest = caused & caused.wrapping_neg();
            if change & lowest == 0 { (input, change) } else { (input ^ other, change ^ caused) }
        })
    };
    for input in (0..32).map(|bit| 1 << bit) {
        known.push(reduce(&known, (input, checksum(input) ^ base)));
    }
    reduce(&known, (0, wanted ^ base)).0
}
