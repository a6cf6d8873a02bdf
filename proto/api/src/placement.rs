//! Conversions between `meridian.v1.PlacementService` and the domain.

use meridian_placement::{
    Decision, FailureDomain, PlacementRejection, Shortfall, StepRecord, UncheckedPolicy, VotingRole,
};

use super::v1;

/// The maximum length of a wrong value in a rejection, in characters.
const GIVEN_CHARS_MAX: usize = 80;

/// Converts a policy from its message. What it promises is not checked.
pub fn policy(policy: Option<&v1::PlacementPolicy>) -> Result<UncheckedPolicy, PlacementRejection> {
    let policy = policy.ok_or(PlacementRejection::Missing)?;
    let survive = match policy.survive.as_str() {
        "member" => FailureDomain::Member,
        "zone" => FailureDomain::Zone,
        "region" => FailureDomain::Region,
        other => {
            let given = other.chars().take(GIVEN_CHARS_MAX).collect();
            return Err(PlacementRejection::UnknownFailure { given });
        }
    };
    let counts = |counts: &std::collections::HashMap<String, u32>| {
        let counts = counts.iter();
        counts.map(|(region, n)| (region.clone(), *n)).collect()
    };
    Ok(UncheckedPolicy {
        survive,
        leader: policy.leader.clone(),
        voters: counts(&policy.voters),
        learners: counts(&policy.learners),
        replace_after_seconds: policy.replace_after_seconds,
        calm_seconds: policy.calm_seconds,
    })
}

/// Converts a policy to its message.
pub fn policy_message(policy: &UncheckedPolicy) -> v1::PlacementPolicy {
    v1::PlacementPolicy {
        survive: policy.survive.to_string(),
        leader: policy.leader.clone(),
        voters: policy.voters.clone().into_iter().collect(),
        learners: policy.learners.clone().into_iter().collect(),
        replace_after_seconds: policy.replace_after_seconds,
        calm_seconds: policy.calm_seconds,
    }
}

/// Converts a planned step to its message.
pub fn planned(decision: &Decision) -> v1::PlannedPlacementStep {
    v1::PlannedPlacementStep {
        step: decision.step.to_string(),
        reason: decision.reason.to_string(),
    }
}

/// Converts a region with too few members to its message.
pub fn shortfall(shortfall: &Shortfall) -> v1::PlacementShortfall {
    v1::PlacementShortfall {
        region: shortfall.region.clone(),
        voters: shortfall.role == VotingRole::Voter,
        placed: shortfall.placed as u32,
        answering: shortfall.answering as u32,
    }
}

/// Converts an executed step to its message.
pub fn step(record: &StepRecord) -> v1::PlacementStep {
    v1::PlacementStep {
        unix_ms: record.unix_ms,
        leader_id: record.leader,
        leader_id_hex: format!("{:x}", record.leader),
        step: record.step.to_string(),
        reason: record.reason.to_string(),
        error: record.error.as_deref().unwrap_or_default().to_owned(),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn a_policy_keeps_every_field() {
        let message = v1::PlacementPolicy {
            survive: "region".into(),
            leader: vec!["a".into()],
            voters: ["a", "b", "c"].map(|name| (name.to_owned(), 1)).into(),
            learners: [("d".to_owned(), 2)].into(),
            replace_after_seconds: Some(60),
            calm_seconds: Some(5),
        };
        let read = policy(Some(&message)).unwrap();
        assert_eq!(policy_message(&read), message);
    }

    #[test]
    fn incomplete_policies_are_rejected() {
        assert_eq!(policy(None), Err(PlacementRejection::Missing));
        let given = String::new();
        assert_eq!(
            policy(Some(&v1::PlacementPolicy::default())),
            Err(PlacementRejection::UnknownFailure { given })
        );
    }
}
