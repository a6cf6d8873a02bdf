//! Reads entries from the segment files and verifies them.

use bytes::Bytes;
use meridian_core::revision::LogId;

use super::memory::Location;
use super::record::{self, Header, Kind as RecordKind, Parsed};
use super::segment::Segment;
use super::{Entry, Kind};
use crate::fault::Fault;
use crate::seal::Seal;

/// The maximum size of one read from a file, in bytes, unless a single record is larger.
const SPAN_BYTES_MAX: u64 = 512 * 1024;

/// Reads consecutive entries, the first with index `from`. Neighbouring records of a segment are read together. An
/// entry that fails verification is [`Fault::Damaged`].
pub fn entries(
    from: u64,
    places: &[(Location, Segment)],
    seal: &dyn Seal,
) -> Result<Vec<Entry>, Fault> {
    let mut entries = Vec::with_capacity(places.len());
    let mut rest = places;
    while let Some((first, segment)) = rest.first() {
        let start = u64::from(first.offset);
        let near = rest.iter().take_while(|(place, _)| {
            let end = u64::from(place.offset) + u64::from(place.len);
            place.segment == first.segment
                && (place.offset == first.offset || end.saturating_sub(start) <= SPAN_BYTES_MAX)
        });
        let (together, behind) = rest.split_at(near.count().max(1));
        let last = together.last().map_or(first, |(place, _)| place);
        let span = u64::from(last.offset) + u64::from(last.len) - start;
        let mut bytes = vec![0; span as usize];
        segment.file.read_exact_at(&mut bytes, start)?;
        let bytes = Bytes::from(bytes);
        for (place, _) in together {
            let log_id = LogId { term: place.term, index: from + entries.len() as u64 };
            let within = (place.offset - first.offset) as usize;
            let record = bytes.get(within..within + place.len as usize).unwrap_or(&[]);
            entries.push(verified(&bytes, record, place, segment, log_id, seal)?);
        }
        rest = behind;
    }
    Ok(entries)
}

/// Decodes the entry in a record, which is a part of `span` and must have the given `log_id`.
fn verified(
    span: &Bytes,
    record: &[u8],
    place: &Location,
    segment: &Segment,
    log_id: LogId,
    seal: &dyn Seal,
) -> Result<Entry, Fault> {
    let damaged = |what: String| Fault::Damaged {
        path: segment.file.path().to_path_buf(),
        offset: u64::from(place.offset),
        what,
    };
    let binding = segment.header.binding;
    let header = match record::parse(record, binding, u64::from(place.offset)) {
        Parsed::Header(header) => header,
        Parsed::Empty => {
            return Err(damaged(format!("entry {log_id} was overwritten with zeros")));
        }
        Parsed::Invalid(why) => return Err(damaged(format!("entry {log_id}: {why}"))),
    };
    if header.kind != RecordKind::Entry || header.log_id != Some(log_id) {
        return Err(damaged(format!("another record is at the offset of entry {log_id}")));
    }
    let Some(body) = record::body(record, binding, &header) else {
        return Err(damaged(format!("the checksum of the body of entry {log_id} does not match")));
    };

    // An entry must not keep the whole span in memory. Decrypting makes a copy anyway.
    let body =
        if binding.is_encrypted { span.slice_ref(body) } else { Bytes::copy_from_slice(body) };
    open(&header, body, segment, seal)
}

/// Converts a verified record to an entry.
pub fn open(
    header: &Header,
    body: Bytes,
    segment: &Segment,
    seal: &dyn Seal,
) -> Result<Entry, Fault> {
    let (Some(kind), Some(log_id)) = (Kind::of(header.entry_kind), header.log_id) else {
        return Err(Fault::Damaged {
            path: segment.file.path().to_path_buf(),
            offset: u64::from(header.offset),
            what: format!("an entry of the unknown type {}", header.entry_kind),
        });
    };
    Ok(Entry { log_id, kind, payload: segment.open_body(header, body, seal)? })
}
