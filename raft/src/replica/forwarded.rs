//! Appends the writes that other members forward to this member as the leader.

use std::sync::Arc;

use bytes::Bytes;
use meridian_record::peer::{self, RefusalCode};
use tokio::time::timeout;

use crate::pressure::{DiskPressure, WriteSpace};
use crate::propose::{FRAME_TIMEOUT, append};
use crate::replica::Core;
use crate::runtime;
use crate::state_machine::Raft;
use crate::trace;
use crate::type_config::Envelope;

/// Appends writes that another member forwarded. `refuse` is called for writes that were certainly not appended.
///
/// While this member transfers leadership or has no quorum, the writes wait in a task of their own, so that other requests
/// on the same connection do not wait for them.
pub async fn append_forwarded(
    core: &Arc<Core>,
    propose: peer::Propose,
    refuse: impl Fn(peer::ProposeRefused) + Clone + Send + 'static,
) {
    let gate = core.changes.gate();
    if let Some(_passage) = gate.try_pass().filter(|_| core.lease.is_valid()) {
        append_batch(&core.raft, &core.pressure, propose, refuse).await;
        return;
    }
    let bytes = propose.payloads.iter().map(Bytes::len).sum();
    let Some(permit) = gate.reserve(bytes) else {
        refuse(refuse_all(&propose, RefusalCode::NotLeader));
        return;
    };
    let core = core.clone();
    runtime::spawn(async move {
        let _permit = permit;
        let ready = async {
            core.lease.until_valid().await;
            core.changes.gate().pass().await
        };
        match timeout(FRAME_TIMEOUT, ready).await {
            Ok(_passage) if core.raft.is_leader() => {
                append_batch(&core.raft, &core.pressure, propose, refuse).await;
            }
            _ => refuse(refuse_all(&propose, RefusalCode::NotLeader)),
        }
    });
}

/// The message that none of the writes was appended.
pub(super) fn refuse_all(propose: &peer::Propose, code: RefusalCode) -> peer::ProposeRefused {
    let envelopes = propose.payloads.iter().cloned();
    let envelopes = envelopes.filter_map(Envelope::from_bytes);
    peer::ProposeRefused {
        seqs: envelopes.map(|envelope| envelope.seq()).collect(),
        code: code.into(),
        term: propose.term,
    }
}

async fn append_batch(
    raft: &Raft,
    pressure: &DiskPressure,
    propose: peer::Propose,
    refuse: impl Fn(peer::ProposeRefused) + Clone + Send + 'static,
) {
    let space = if propose.urgent { WriteSpace::Sufficient } else { pressure.write_space() };
    let rejection = match space {
        WriteSpace::Sufficient => None,
        // The member sends the writes again, soon to another leader.
        WriteSpace::HandingOver => Some(RefusalCode::NotLeader),
        WriteSpace::Exhausted => Some(RefusalCode::DiskFull),
    };
    if let Some(code) = rejection {
        refuse(refuse_all(&propose, code));
        return;
    }
    let term = propose.term;
    for (index, bytes) in propose.payloads.into_iter().enumerate() {
        let Some(envelope) = Envelope::from_bytes(bytes) else {
            continue;
        };
        let span = trace::forwarded_append(&propose.traces, index);
        let (seq, refuse) = (envelope.seq(), refuse.clone());
        let on_rejected = move || {
            refuse(peer::ProposeRefused {
                seqs: vec![seq],
                code: RefusalCode::NotLeader.into(),
                term,
            });
        };
        if !append(raft, envelope, term, span, on_rejected).await {
            return;
        }
    }
}
