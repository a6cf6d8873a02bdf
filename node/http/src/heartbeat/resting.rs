//! A body that is only polled after it has been woken.
//!
//! hyper polls a response twice for each heartbeat. The body of an idle stream has many layers, whose memory is in no cache.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use axum::body::Body;
use futures::task::AtomicWaker;
use hyper::body::{Body as _, Bytes, Frame};

pub(super) struct RestingBody {
    body: Body,
    alarm: Arc<Alarm>,
}

/// The waker of the body.
#[derive(Default)]
struct Alarm {
    /// Set before the body is polled, and cleared if it wakes or returns a frame.
    is_resting: AtomicBool,
    task: AtomicWaker,
}

impl Wake for Alarm {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.is_resting.store(false, Ordering::SeqCst);
        self.task.wake();
    }
}

impl RestingBody {
    pub(super) fn new(body: Body) -> Self {
        Self { body, alarm: Arc::default() }
    }

    pub(super) fn poll_frame(
        &mut self,
        cx: &Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        // First, so that a wake-up after the check reaches the task.
        self.alarm.task.register(cx.waker());
        if self.alarm.is_resting.swap(true, Ordering::SeqCst) {
            return Poll::Pending;
        }

        let waker = Waker::from(Arc::clone(&self.alarm));
        let polled = Pin::new(&mut self.body).poll_frame(&mut Context::from_waker(&waker));
        if polled.is_ready() {
            self.alarm.is_resting.store(false, Ordering::SeqCst);
        }
        polled
    }
}
