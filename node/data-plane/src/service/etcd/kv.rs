//! The service KV: range, put, delete, transaction, compaction.
//!
//! Each request is converted to an intent or a read for the pipeline, and the result to a response. Read-only
//! transactions are reads and do not go through the log.

use std::sync::Arc;

use meridian_member::context::{add_staleness, consistency, is_filtered, page_bytes};
use meridian_member::pipeline::{DatedAnswer, Pipeline};
use meridian_member::status::RequestError;
use meridian_member::{metrics, named_tenant};
use meridian_store::command::Reply;
use meridian_store::intent::Intent;
use meridian_store::query;
use meridian_store::rejection::Rejection;
use meridian_store::txn::Txn;
use meridian_store_proto::etcd;
use meridian_store_proto::etcdserverpb::{
    CompactionRequest, CompactionResponse, DeleteRangeRequest, DeleteRangeResponse, PutRequest,
    PutResponse, RangeRequest, RangeResponse, TxnRequest, TxnResponse, kv_server,
};
use tonic::{Request, Response};

use crate::service::Answer;
use crate::service::etcd::range_stream::{self, RangeStream};

pub struct Kv {
    pipeline: Arc<Pipeline>,
}

impl Kv {
    pub fn new(pipeline: Arc<Pipeline>) -> Self {
        Self { pipeline }
    }

    /// Executes a write, and returns the result of its transaction with the revision.
    async fn transact<T, R: TryFrom<Reply>>(
        &self,
        request: &Request<T>,
        intent: Intent,
    ) -> Result<(R, i64), RequestError> {
        let ctx = self.pipeline.context(request)?;
        let applied = self.pipeline.write(&ctx, intent).await?;
        let revision = applied.revision;
        Ok((applied.reply_as()?, revision))
    }

    fn parse_txn(&self, request: TxnRequest) -> Result<Txn, Rejection> {
        etcd::txn::txn_within(request, self.pipeline.settings.txn_ops())
    }
}

#[meridian_macros::async_service]
impl kv_server::Kv for Kv {
    async fn range(&self, request: Request<RangeRequest>) -> Answer<RangeResponse> {
        metrics::RANGES.inc();
        let ctx = self.pipeline.context(&request)?;
        let is_filtered = is_filtered(request.metadata().as_ref());
        let headers = request.metadata().as_ref();
        let consistency = consistency(headers, request.get_ref().serializable)?;
        let page_bytes = page_bytes(headers)?;
        let mut range = etcd::kv::range(request.into_inner())?;
        range.page_bytes = page_bytes;
        let pipeline = &self.pipeline;
        let DatedAnswer { answer, current_at } = if is_filtered {
            let query = query::Filtered(range);
            pipeline.read_with_date(&ctx, &query, consistency).await?
        } else {
            let query = query::Range(range);
            pipeline.read_with_date(&ctx, &query, consistency).await?
        };
        let header = pipeline.header(answer.revision);
        let mut response = Response::new(etcd::kv::range_response(header, answer.content));
        add_staleness(response.metadata_mut(), consistency, current_at);
        named_tenant::set(&ctx.tenant);
        Ok(response)
    }

    type RangeStreamStream = RangeStream;

    async fn range_stream(&self, request: Request<RangeRequest>) -> Answer<RangeStream> {
        let ctx = self.pipeline.context(&request)?;
        let is_filtered = is_filtered(request.metadata().as_ref());
        let headers = request.metadata().as_ref();
        let consistency = consistency(headers, request.get_ref().serializable)?;
        let (stream, current_at) = if is_filtered {
            range_stream::open(
                &self.pipeline,
                ctx,
                request.into_inner(),
                consistency,
                query::Filtered,
            )
            .await?
        } else {
            range_stream::open(&self.pipeline, ctx, request.into_inner(), consistency, query::Range)
                .await?
        };
        let mut response = Response::new(stream);
        add_staleness(response.metadata_mut(), consistency, current_at);
        Ok(response)
    }

    async fn put(&self, mut request: Request<PutRequest>) -> Answer<PutResponse> {
        let put = std::mem::take(request.get_mut());
        let intent = Intent::Put(etcd::kv::put(put)?);
        let (reply, revision) = self.transact(&request, intent).await?;
        let header = self.pipeline.header(revision);
        Ok(Response::new(etcd::kv::put_response(header, reply)))
    }

    async fn delete_range(
        &self,
        mut request: Request<DeleteRangeRequest>,
    ) -> Answer<DeleteRangeResponse> {
        let delete = std::mem::take(request.get_mut());
        let intent = Intent::Delete(etcd::kv::delete(delete)?);
        let (reply, revision) = self.transact(&request, intent).await?;
        let header = self.pipeline.header(revision);
        Ok(Response::new(etcd::kv::delete_response(header, reply)))
    }

    async fn txn(&self, mut request: Request<TxnRequest>) -> Answer<TxnResponse> {
        metrics::TXNS.inc();
        let txn = std::mem::take(request.get_mut());
        let is_serializable = etcd::txn::is_serializable(&txn);
        let txn = self.parse_txn(txn)?;
        if !txn.is_read_only() {
            let (reply, revision) = self.transact(&request, Intent::Txn(txn)).await?;
            let header = self.pipeline.header(revision);
            return Ok(Response::new(etcd::txn::txn_response(header, reply)));
        }
        let ctx = self.pipeline.context(&request)?;
        let consistency = consistency(request.metadata().as_ref(), is_serializable)?;
        let query = query::Txn(txn);
        let dated = self.pipeline.read_with_date(&ctx, &query, consistency);
        let DatedAnswer { answer, current_at } = dated.await?;
        let header = self.pipeline.header(answer.revision);
        let mut response = Response::new(etcd::txn::txn_response(header, answer.content));
        add_staleness(response.metadata_mut(), consistency, current_at);
        Ok(response)
    }

    async fn compact(&self, request: Request<CompactionRequest>) -> Answer<CompactionResponse> {
        let ctx = self.pipeline.context(&request)?;
        let CompactionRequest { revision, physical } = request.into_inner();
        let receipt = self.pipeline.write(&ctx, Intent::Compact { revision }).await?;
        if physical {
            self.pipeline.until_reclaimed(&ctx).await?;
        }
        let header = Some(self.pipeline.header(receipt.revision));
        Ok(Response::new(CompactionResponse { header }))
    }
}
