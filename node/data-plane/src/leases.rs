//! The lessor of the server; see [`meridian_tasks::leases`].

use std::sync::Arc;

use futures::future::BoxFuture;
use meridian_member::pipeline::Pipeline;

pub type Lessor = meridian_tasks::leases::Lessor<Pipeline>;

/// The task of the lessor. It visits every lease while renewals wait, so its generic code must be
/// compiled in this crate, which is optimised.
#[inline(never)]
pub fn run(lessor: Arc<Lessor>) -> BoxFuture<'static, ()> {
    Box::pin(lessor.run())
}
