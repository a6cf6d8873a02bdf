//! Traces that follow a write over several members.
//!
//! ```text
//!   receiving member          call > propose ----------------------------------- apply
//!                                      \ Propose frame: traceparent             /
//!   leader                              append (until it is committed and applied there)
//! ```
//!
//! This crate does not know the tracing backend: `node` installs the functions that encode and decode a span's context
//! ([`install`]). Until then no context is sent, and spans cost as much as disabled ones.

use std::sync::OnceLock;

use meridian_record::peer;
use tracing::Span;

/// The maximum length of a `traceparent` from another member, in bytes: longer than W3C's format.
const TRACEPARENT_BYTES_MAX: usize = 64;

/// Encodes and decodes the context of spans.
#[derive(Clone, Copy, Debug)]
pub struct Propagator {
    /// Returns the W3C `traceparent` of a span; `None` if the span is not recorded.
    pub traceparent: fn(&Span) -> Option<String>,
    /// Makes a span the child of the span with this `traceparent`.
    pub set_parent: fn(&Span, &str),
}

static PROPAGATOR: OnceLock<Propagator> = OnceLock::new();

/// Enables traces over several members. Only the first call in a process has an effect.
pub fn install(wire: Propagator) {
    let _ = PROPAGATOR.set(wire);
}

/// Returns the `traceparent`s of the recorded spans, with their positions in `spans`.
pub fn traceparents<'a>(spans: impl Iterator<Item = &'a Span>) -> Vec<peer::Trace> {
    let Some(wire) = PROPAGATOR.get() else {
        return vec![];
    };
    let trace = |(place, span)| {
        let traceparent = (wire.traceparent)(span)?;
        let place = u32::try_from(place).ok()?;
        Some(peer::Trace { place, traceparent })
    };
    spans.enumerate().filter_map(trace).collect()
}

/// The leader's span for a write that another member forwarded; disabled if the write is not traced.
pub fn forwarded_append(traces: &[peer::Trace], place: usize) -> Span {
    let found = traces.binary_search_by_key(&place, |trace| trace.place as usize);
    let trace = found.ok().and_then(|at| traces.get(at));
    let (Some(trace), Some(wire)) = (trace, PROPAGATOR.get()) else {
        return Span::none();
    };
    let span = tracing::debug_span!(parent: None, "append");
    if trace.traceparent.len() <= TRACEPARENT_BYTES_MAX {
        (wire.set_parent)(&span, &trace.traceparent);
    }
    span
}

/// The leader's span for a write of its own.
pub fn local_append(write: &Span) -> Span {
    tracing::debug_span!(parent: write, "append")
}

/// Records that a write was applied and published, as a span without duration.
pub fn applied(write: &Span, index: u64) {
    drop(tracing::debug_span!(parent: write, "apply", index));
}
