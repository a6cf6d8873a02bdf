//! The stored keys of segments: uploads, searches, and downloads by programs that evaluate flags themselves.
//!
//! ```text
//!   Edit     earlier set + changes --> new set --> chunks that are not stored yet, then the set    several writes
//!   plan     how many keys a change of the definitions adds and removes                           [`difference`]
//!   leader   removes what is not used any more                                                    [`clean`]
//! ```

pub mod clean;
pub mod difference;
mod routes;
mod wire;

use std::collections::HashSet;
use std::sync::Arc;

use bytes::Bytes;
use meridian_data_plane::service::Answer;
use meridian_delivery::Programs;
use meridian_domain::config::layer::Layer;
use meridian_domain::config::query::When;
use meridian_domain::flags::hashed_keys::{Chunk, Sum};
use meridian_domain::flags::{HashedKeys, StoredKeys};
use meridian_domain::intent::Intent;
use meridian_domain::rejection::Rejection;
use meridian_domain::segment::{ReadKeys, SegmentRejection, StoreChunks, StoreKeys};
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_member::threads::at_low_priority;
use meridian_proto::api::v1::segment_service_server::{SegmentService, SegmentServiceServer};
use meridian_proto::api::v1::{
    CheckSegmentKeysRequest, CheckSegmentKeysResponse, EditSegmentKeysRequest,
    EditSegmentKeysResponse, ReadSegmentKeysRequest, ReadSegmentKeysResponse,
};
use meridian_server::add_service;
use meridian_server::feature::Setup;
use tonic::{Request, Response};

use crate::Feature;

/// The maximum size of the hashes in one write, in bytes. A third of what requests may have by default.
const WRITE_BYTES: usize = 512 * 1024;
/// How often a set is stored again if some of its chunks were removed meanwhile.
const ATTEMPTS: usize = 3;

pub const FEATURE: Feature = Feature { install, routes: routes::ROUTES };

fn install(member: &mut Setup, _: &Arc<Programs>) {
    add_service!(member, SegmentServiceServer::new(Segments::new(member.pipeline())));
    member.spawn(clean::run(member.pipeline()));
}

pub struct Segments {
    pipeline: Arc<Pipeline>,
}

impl Segments {
    pub fn new(pipeline: Arc<Pipeline>) -> Self {
        Self { pipeline }
    }

    async fn find(
        &self,
        ctx: &RequestContext,
        keys: &ReadKeys,
    ) -> Result<HashedKeys, RequestError> {
        // A set never changes, so that the leader is only asked if this member does not have it yet.
        let found = self.pipeline.read(ctx, keys, Consistency::Serializable);
        let found = match found.await {
            Err(RequestError::Rejection(rejection)) if is_missing(&rejection) => {
                let found = self.pipeline.read(ctx, keys, Consistency::Available);
                found.await
            }
            found => found,
        };
        Ok(found?.content)
    }

    /// Stores a set. `base` is already stored.
    async fn store(
        &self,
        ctx: &RequestContext,
        layer: &Layer,
        base: &HashedKeys,
        keys: &HashedKeys,
        obsolete: Option<StoredKeys>,
    ) -> Result<(), RequestError> {
        let mut known: HashSet<Sum> = base.chunks().map(|chunk| chunk.sum).collect();
        let bytes_max = write_bytes_max(&self.pipeline);
        let mut attempt = 1;
        loop {
            let new = keys.chunks().filter(|chunk| !known.contains(&chunk.sum));
            for chunks in batches(new, bytes_max) {
                let write = StoreChunks { layer: layer.clone(), chunks };
                self.pipeline.write(ctx, Intent::feature(write)).await?;
            }
            let write = StoreKeys { layer: layer.clone(), keys: keys.clone(), obsolete };
            match self.pipeline.write(ctx, Intent::feature(write)).await {
                Err(RequestError::Rejection(rejection))
                    if attempt < ATTEMPTS && is_incomplete(&rejection) =>
                {
                    attempt += 1;
                    known.clear();
                }
                stored => return stored.map(drop),
            }
        }
    }
}

/// The maximum size of the hashes in one write with the settings of this member, in bytes.
pub(super) fn write_bytes_max(pipeline: &Pipeline) -> usize {
    WRITE_BYTES.min(pipeline.settings.request_bytes() / 2)
}

fn is_missing(rejection: &Rejection) -> bool {
    let rejection = rejection.feature::<SegmentRejection>();
    matches!(rejection, Some(SegmentRejection::NotFound(_)))
}

fn is_incomplete(rejection: &Rejection) -> bool {
    rejection.feature::<SegmentRejection>() == Some(&SegmentRejection::Incomplete)
}

/// Divides chunks among writes.
fn batches<'c>(chunks: impl Iterator<Item = &'c Chunk>, bytes_max: usize) -> Vec<Vec<Chunk>> {
    let mut batches: Vec<Vec<Chunk>> = vec![];
    let mut room = 0;
    for chunk in chunks {
        let bytes = chunk.hashes.len();
        match batches.last_mut() {
            Some(last) if bytes <= room => last.push(chunk.clone()),
            _ => {
                batches.push(vec![chunk.clone()]);
                room = bytes_max;
            }
        }
        room = room.saturating_sub(bytes);
    }
    batches
}

/// The hashes of all keys of a batch.
fn hashes(set: &HashedKeys, batch: wire::KeyBatch) -> Vec<u64> {
    let mut hashes = batch.hashes;
    hashes.extend(batch.keys.iter().map(|key| set.hash(key)));
    hashes
}

#[meridian_macros::async_service]
impl SegmentService for Segments {
    async fn edit(
        &self,
        request: Request<EditSegmentKeysRequest>,
    ) -> Answer<EditSegmentKeysResponse> {
        let mut ctx = self.pipeline.context(&request)?;
        // The request makes several writes, and repeating them has the same result.
        ctx.request_id = None;
        let request = wire::edit(request.into_inner())?;
        let layer = request.layer;
        let base = match request.base {
            Some(keys) => {
                let read = ReadKeys { layer: layer.clone(), keys, when: When::Now };
                self.find(&ctx, &read).await?
            }
            None => HashedKeys::empty(request.salt.unwrap_or_else(rand::random), request.expected),
        };
        let (add, remove) = (request.add, request.remove);
        let edited = at_low_priority(|| base.edit(hashes(&base, add), hashes(&base, remove)));
        let edited = edited.map_err(|error| {
            let rejection = Rejection::from(SegmentRejection::from(error));
            RequestError::from(rejection)
        })?;
        let stored = edited.keys.stored();
        self.store(&ctx, &layer, &base, &edited.keys, request.obsolete).await?;
        Ok(Response::new(EditSegmentKeysResponse {
            keys: stored.to_string(),
            count: stored.count,
            added: edited.added,
            removed: edited.removed,
            revision: self.pipeline.applied_revision(&ctx),
        }))
    }

    async fn check(
        &self,
        request: Request<CheckSegmentKeysRequest>,
    ) -> Answer<CheckSegmentKeysResponse> {
        let ctx = self.pipeline.context(&request)?;
        let request = request.into_inner();
        let keys = wire::check(&request)?;
        let keys = self.find(&ctx, &keys).await?;
        let search = request.search.iter();
        let contained = search.map(|key| keys.contains(key)).collect();
        Ok(Response::new(CheckSegmentKeysResponse { contained }))
    }

    async fn read(
        &self,
        request: Request<ReadSegmentKeysRequest>,
    ) -> Answer<ReadSegmentKeysResponse> {
        let ctx = self.pipeline.context(&request)?;
        let request = request.into_inner();
        let (keys, sums) = wire::read(&request)?;
        let keys = self.find(&ctx, &keys).await?;
        if sums.is_empty() {
            return Ok(Response::new(ReadSegmentKeysResponse {
                head: keys.head().clone(),
                chunks: vec![],
            }));
        }
        let find = |sum: &Sum| keys.chunks().find(|chunk| chunk.sum == *sum);
        let chunks = sums.iter().map(|sum| Some(find(sum)?.hashes.clone()));
        let chunks = chunks.collect::<Option<Vec<_>>>().ok_or_else(|| {
            let what = "the set has no chunk with this sum".to_owned();
            RequestError::from(SegmentRejection::Invalid { what })
        })?;
        Ok(Response::new(ReadSegmentKeysResponse { head: Bytes::new(), chunks }))
    }
}
