//! The service Lock: mutual exclusion by name.
//!
//! The first key of the queue holds the lock. Its `create_revision` is a fencing token: it increases with every holder,
//! so a resource that stores the highest one can reject delayed requests of earlier holders.

use bytes::Bytes;
use meridian_member::status::{EtcdError, Failure, RequestError};
use meridian_store_proto::v3lockpb::{
    LockRequest, LockResponse, UnlockRequest, UnlockResponse, lock_server,
};
use tonic::{Request, Response};

use crate::service::Answer;
use crate::service::etcd::lock_queue::LockQueue;

pub struct Lock {
    lock_queue: LockQueue,
}

impl Lock {
    /// Creates the service from the shared implementation of locks and elections.
    pub fn new(lock_queue: LockQueue) -> Self {
        Self { lock_queue }
    }

    async fn acquire(&self, request: Request<LockRequest>) -> Result<LockResponse, RequestError> {
        let mut call = self.lock_queue.start_call(&request)?;
        let LockRequest { name, lease } = request.into_inner();
        let lease = call.lease(lease).await?;
        let entry = call.join(&name, lease, Bytes::new()).await?;
        let waited = call.wait(&name, &entry, EtcdError::LockSessionExpired);
        let revision = waited.await?.unwrap_or(entry.revision);
        let header = Some(self.lock_queue.pipeline.header(revision));
        Ok(LockResponse { header, key: entry.key })
    }

    async fn release(
        &self,
        request: Request<UnlockRequest>,
    ) -> Result<UnlockResponse, RequestError> {
        let call = self.lock_queue.start_call(&request)?;
        let revision = call.delete(request.into_inner().key).await?;
        Ok(UnlockResponse { header: Some(self.lock_queue.pipeline.header(revision)) })
    }
}

#[meridian_macros::async_service]
impl lock_server::Lock for Lock {
    async fn lock(&self, request: Request<LockRequest>) -> Answer<LockResponse> {
        self.acquire(request).await.map(Response::new).map_err(Failure::unknown)
    }

    async fn unlock(&self, request: Request<UnlockRequest>) -> Answer<UnlockResponse> {
        self.release(request).await.map(Response::new).map_err(Failure::unknown)
    }
}
