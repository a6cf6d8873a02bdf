//! Records elections in the [activity](meridian_member::activity) of this member.

use std::sync::Arc;

use meridian_member::authn::unix_ms;
use meridian_member::pipeline::Pipeline;
use meridian_store_proto::api::v1::ActivityKind;

/// Runs until the task is dropped.
pub async fn record(pipeline: Arc<Pipeline>) {
    let mut leadership = pipeline.leadership.clone();
    let mut last_term = None;
    loop {
        let state = leadership.borrow_and_update().clone();
        if let Some(leader) = state.leader.filter(|_| last_term != Some(state.term)) {
            // The first leader that a member meets after its start may have been elected long ago.
            if last_term.is_some() || leader == pipeline.ids.member {
                let members = pipeline.replica.status().members;
                let found = members.iter().find(|member| member.id == leader);
                let name = found.map_or("a new member", |member| member.any_name());
                let text = format!("{name} became the leader in term {}", state.term);
                pipeline.activity.add_event(unix_ms(), ActivityKind::Election, text);
            }
            last_term = Some(state.term);
        }

        if leadership.changed().await.is_err() {
            return;
        }
    }
}
