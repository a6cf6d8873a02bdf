//! Documents that arrive as the difference from the last one (the base).
//!
//! A difference that does not give the announced hash ends its stream. The following streams ask
//! for whole documents, because the cause may last.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use meridian_core::delta::{Delta, Piece};
use meridian_instance::ContentDigest;
use tonic::Status;
use tonic::metadata::{MetadataMap, MetadataValue};

use crate::config::api;
use crate::config::watch::is_prepared;

/// Members limit documents to less.
const BODY_BYTES_MAX: usize = 128 << 20;

/// Decodes the differences in the successive streams of a watch. Clones share their state.
#[derive(Clone, Debug)]
pub(super) struct Differences {
    is_disabled: Arc<AtomicBool>,
    omits_changed: bool,
}

impl Differences {
    /// `omits_changed` is for live values, which do not use the list of changed leaves.
    pub(super) fn new(omits_changed: bool) -> Self {
        Self { is_disabled: Arc::default(), omits_changed }
    }

    /// Never asks for differences.
    pub(super) fn disabled() -> Self {
        Self { is_disabled: Arc::new(AtomicBool::new(true)), omits_changed: false }
    }

    /// Asks for differences, unless one has failed.
    pub(super) fn request(&self, metadata: &mut MetadataMap) {
        if !self.is_disabled.load(Ordering::Relaxed) {
            metadata.insert("meridian-differences", MetadataValue::from_static("true"));
            if self.omits_changed {
                metadata.insert("meridian-omit-changed", MetadataValue::from_static("true"));
            }
        }
    }

    /// Gives a response its whole body, and keeps that as the next base.
    pub(super) fn decode(
        &self,
        state: &mut api::WatchConfigResponse,
        base: &mut Bytes,
    ) -> Result<(), Status> {
        if let Some(difference) = state.difference.take() {
            state.body = apply(difference, base);
            if state.body.is_none() {
                let text = "a difference does not fit its document; asking for whole documents";
                tracing::info!("{text}");
                self.is_disabled.store(true, Ordering::Relaxed);
                return Err(Status::unavailable(text));
            }
        }

        if !is_prepared(state) {
            *base = state.body.clone().unwrap_or_default();
        }
        Ok(())
    }
}

fn apply(difference: api::ConfigDifference, base: &[u8]) -> Option<Bytes> {
    let pieces = difference.pieces.into_iter().map(|api::ConfigPiece { start, length, added }| {
        if added.is_empty() { Piece::Copy { from: start, length } } else { Piece::New(added) }
    });
    let body = Delta { pieces: pieces.collect() }.apply(base, BODY_BYTES_MAX)?;
    (ContentDigest::of(&body).to_string() == difference.sha256).then_some(body)
}
