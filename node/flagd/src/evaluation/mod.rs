//! Evaluation by the server, `flagd.evaluation.v1` and `v2`.
//!
//! The versions differ if the program uses its own default value: see
//! [`meridian_domain::flags::protocol::flagd`].

mod v1;
mod v2;

use std::sync::Arc;

use meridian_domain::flags::protocol::ErrorCode;
use meridian_domain::flags::protocol::flagd::{Resolution, ResolutionError};
use meridian_domain::flags::{Context, FlagSet, Reason};
use meridian_runtime::clock::unix_s;
use prost_types::Struct;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tonic::{Request, Status};

use crate::{Flags, Source, is_javascript, selector, structs};

/// Maximum number of requests for all flags that are evaluated at the same time. Each blocks a thread.
const EVALUATED_AT_ONCE_MAX: usize = 32;

/// Both versions of the service.
#[derive(Clone)]
pub struct Evaluation {
    source: Arc<dyn Source>,
    /// Held while all flags are evaluated.
    turns: Arc<Semaphore>,
}

impl Evaluation {
    pub fn new(source: Arc<dyn Source>) -> Self {
        Self { source, turns: Arc::new(Semaphore::new(EVALUATED_AT_ONCE_MAX)) }
    }

    /// Runs an evaluation of all flags on a thread of its own.
    async fn in_turn<T: Send + 'static>(
        &self,
        evaluate: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Status> {
        // The semaphore is never closed.
        let turn = Arc::clone(&self.turns).acquire_owned().await;
        let evaluated = spawn_blocking(move || {
            // Until the end of the evaluation, which continues if the client cancels its request.
            let _turn = turn;
            evaluate()
        });
        evaluated.await.map_err(|_| Status::internal("the evaluation has failed"))
    }

    async fn query(
        &self,
        head: &Request<()>,
        flag: String,
        context: Option<Struct>,
    ) -> Result<Query, Status> {
        Ok(Query {
            flags: self.source.flags(head, "", Some(&flag)).await?,
            flag,
            context: read_context(context)?,
            misses_changes: is_javascript(head) && head.metadata().contains_key(selector::HEADER),
        })
    }
}

fn read_context(context: Option<Struct>) -> Result<Context, Status> {
    let attributes = structs::to_json(context.unwrap_or_default());
    Context::from_json(attributes).map_err(|error| Status::invalid_argument(error.to_string()))
}

/// The evaluation of one flag.
struct Query {
    flags: Arc<Flags>,
    flag: String,
    context: Context,
    /// The client would keep a constant result although the flag changes: it follows the changes of other flags than those that
    /// it has selected.
    misses_changes: bool,
}

/// The fields of a response.
struct Answer<T> {
    /// None if the program uses its own default value.
    value: Option<T>,
    reason: &'static str,
    variant: String,
    metadata: Struct,
}

impl Query {
    fn set(&self) -> &FlagSet {
        self.flags.set()
    }

    fn boolean(&self) -> Result<Answer<bool>, Status> {
        let found = self.set().resolve_boolean(&self.flag, &self.context, unix_s());
        self.answer(found, |value| value)
    }

    fn string(&self) -> Result<Answer<String>, Status> {
        let found = self.set().resolve_string(&self.flag, &self.context, unix_s());
        self.answer(found, str::to_owned)
    }

    fn float(&self) -> Result<Answer<f64>, Status> {
        let found = self.set().resolve_float(&self.flag, &self.context, unix_s());
        self.answer(found, |value| value)
    }

    fn int(&self) -> Result<Answer<i64>, Status> {
        let found = self.set().resolve_int(&self.flag, &self.context, unix_s());
        self.answer(found, |value| value)
    }

    fn object(&self) -> Result<Answer<Struct>, Status> {
        let found = self.set().resolve_object(&self.flag, &self.context, unix_s());
        self.answer(found, structs::from_json)
    }

    fn answer<T, U>(
        &self,
        found: Result<Resolution<'_, T>, ResolutionError>,
        convert: impl FnOnce(T) -> U,
    ) -> Result<Answer<U>, Status> {
        let found = found.map_err(|error| match self.set().withheld(&self.flag) {
            Some(reason) => Status::permission_denied(reason),
            None => error_status(error),
        })?;
        let is_kept = found.reason == Reason::Static.name();
        let reason =
            if is_kept && self.misses_changes { Reason::Default.name() } else { found.reason };
        Ok(Answer {
            value: found.value.map(convert),
            reason,
            variant: found.variant.to_owned(),
            metadata: structs::from_json(found.metadata),
        })
    }
}

/// flagd's statuses. For general errors it uses `UNKNOWN`, after which clients repeat the request in vain.
fn error_status(error: ResolutionError) -> Status {
    let message = error.to_string();
    match error.code() {
        ErrorCode::FlagNotFound => Status::not_found(message),
        ErrorCode::ParseError => Status::data_loss(message),
        ErrorCode::TypeMismatch | ErrorCode::InvalidContext | ErrorCode::TargetingKeyMissing => {
            Status::invalid_argument(message)
        }
        ErrorCode::General => Status::internal(message),
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;
    use crate::FlagStream;

    struct NoFlags;

    #[tonic::async_trait]
    impl Source for NoFlags {
        async fn flags(
            &self,
            _: &Request<()>,
            _: &str,
            _: Option<&str>,
        ) -> Result<Arc<Flags>, Status> {
            Err(Status::not_found("flags"))
        }

        async fn follow(&self, _: &Request<()>, _: Option<&str>) -> Result<FlagStream, Status> {
            Err(Status::not_found("flags"))
        }
    }

    #[tokio::test]
    async fn a_cancelled_request_keeps_its_turn_until_the_evaluation_ends() {
        let service = Evaluation::new(Arc::new(NoFlags));
        let (end, ended) = std::sync::mpsc::channel::<()>();
        let request = service.in_turn(move || ended.recv());
        // The request begins, and is cancelled.
        assert!(request.now_or_never().is_none());
        assert_eq!(service.turns.available_permits(), EVALUATED_AT_ONCE_MAX - 1);
        drop(end);
        let all = service.turns.acquire_many(EVALUATED_AT_ONCE_MAX as u32).await;
        assert!(all.is_ok());
    }
}
