//! The audit trail of a cluster, compared with the responses that clients received.
mod audited_requests;
mod journals;
mod storm;
