//! Rollouts in the timelines of incidents: a new value is often the cause.

use meridian_domain::incident::timeline::{Event, EventSource};
use meridian_domain::rollout::rows::Transition;
use meridian_domain::rollout::{Stage, Status, StoredRollout};

/// What happened to a rollout, as far as it is known: it keeps its latest transitions.
pub fn events(stored: &StoredRollout) -> impl Iterator<Item = Event> {
    let transitions = stored.transitions.iter();
    transitions.map(move |transition| {
        let text = describe(stored.change.as_str(), transition);
        Event::new(EventSource::Rollout, transition.at_ms, &transition.by, text)
    })
}

fn describe(change: &str, transition: &Transition) -> String {
    let step = match transition.stage {
        Stage::Step(step) => format!("step {}", step + 1),
        Stage::Bake => "all instances".into(),
    };
    match &transition.status {
        Status::Running => format!("rollout of {change}: {step}"),
        Status::Completed => format!("rollout of {change}: committed"),
        Status::Paused(reason) => {
            let why = reason.explanation();
            format!("rollout of {change}: {step}, paused: {why}")
        }
        Status::Aborted(reason) => {
            let why = reason.explanation();
            format!("rollout of {change}: {step}, aborted: {why}")
        }
    }
}

#[cfg(test)]
mod tests {
    use meridian_domain::rollout::AbortReason;

    use super::*;

    #[test]
    fn a_transition_says_where_and_why() {
        let describe = |stage, status| {
            let transition = Transition { at_ms: 1, by: "system".into(), stage, status };
            describe("sale", &transition)
        };
        assert_eq!(describe(Stage::Step(0), Status::Running), "rollout of sale: step 1");
        assert_eq!(
            describe(Stage::Bake, Status::Aborted(AbortReason::Requested)),
            "rollout of sale: all instances, aborted: a person aborted it"
        );
    }
}
