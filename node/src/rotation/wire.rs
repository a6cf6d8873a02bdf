//! Conversions between `meridian.v1.RotationService` and the domain.

use meridian_domain::rotation::account::Account;
use meridian_domain::rotation::policy::default_grace_seconds;
use meridian_domain::rotation::{
    Alphabet, NEVER, Phase, Policy, Resolution, Rotator, StoredRotation,
};
use meridian_proto::api::v1;

/// The number of characters of a random value if the request contains none.
const RANDOM_LENGTH_DEFAULT: u32 = 40;
const ALPHABETS: [(Alphabet, &str); 3] = [
    (Alphabet::Alphanumeric, "alphanumeric"),
    (Alphabet::Hexadecimal, "hexadecimal"),
    (Alphabet::Printable, "printable"),
];

/// The kind of a target, which the settings of the members determine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TargetKind {
    PostgreSql,
    Certificate,
    Webhook,
}

/// Converts a policy from its message. `kind` is that of its target; `None` without a target. Returns the name of the
/// field that is not valid as an error.
pub fn policy(
    policy: &v1::RotationPolicy,
    kind: Option<TargetKind>,
) -> Result<Policy, &'static str> {
    let target = || policy.target.as_str().into();
    let rotator = match kind {
        None => {
            let random = policy.random.clone().unwrap_or_default();
            let length = match random.length {
                0 => RANDOM_LENGTH_DEFAULT,
                length => length,
            };
            let mut alphabets = ALPHABETS.iter();
            let found = match random.alphabet.as_str() {
                "" => Some(Alphabet::default()),
                name => alphabets.find(|(_, other)| *other == name).map(|(a, _)| *a),
            };
            let alphabet = found.ok_or("alphabet")?;
            Rotator::Random { length, alphabet }
        }
        Some(TargetKind::PostgreSql) => Rotator::PostgreSql { target: target() },
        Some(TargetKind::Webhook) => Rotator::Webhook { target: target() },
        Some(TargetKind::Certificate) => {
            let certificate = policy.certificate.as_ref().ok_or("certificate")?;
            let names = certificate.names.iter().map(|name| name.as_str().into());
            Rotator::Certificate {
                target: target(),
                names: names.collect(),
                valid_days: certificate.valid_days,
            }
        }
    };
    let interval_seconds = (policy.interval_seconds > 0).then_some(policy.interval_seconds);
    let grace_seconds = policy.grace_seconds;
    Ok(Policy {
        rotator,
        interval_seconds,
        at_minute: policy.at_minute,
        grace_seconds: grace_seconds.unwrap_or_else(|| default_grace_seconds(interval_seconds)),
    })
}

fn write_policy(policy: &Policy) -> v1::RotationPolicy {
    let (mut random, mut certificate) = (None, None);
    let kind = match &policy.rotator {
        Rotator::Random { length, alphabet } => {
            let mut alphabets = ALPHABETS.iter();
            let name = alphabets.find(|(other, _)| other == alphabet);
            random = Some(v1::RandomRotator {
                length: *length,
                alphabet: name.map_or("", |(_, name)| name).into(),
            });
            "random"
        }
        Rotator::PostgreSql { .. } => "postgresql",
        Rotator::Certificate { names, valid_days, .. } => {
            certificate = Some(v1::CertificateRotator {
                names: names.iter().map(ToString::to_string).collect(),
                valid_days: *valid_days,
            });
            "certificate"
        }
        Rotator::Webhook { .. } => "webhook",
    };
    v1::RotationPolicy {
        target: policy.rotator.target().unwrap_or_default().into(),
        random,
        certificate,
        interval_seconds: policy.interval_seconds.unwrap_or_default(),
        at_minute: policy.at_minute,
        grace_seconds: Some(policy.grace_seconds),
        kind: kind.into(),
    }
}

/// Converts a rotation to its message.
pub fn rotation(stored: &StoredRotation) -> v1::Rotation {
    let rotation = &stored.rotation;
    let (phase, grace_until_unix_ms) = match rotation.phase {
        Phase::Idle => ("idle", 0),
        Phase::Changing(_) => ("changing", 0),
        Phase::Restoring { .. } => ("restoring", 0),
        Phase::Grace { until_ms, .. } => ("grace", until_ms),
    };
    let problem = rotation.problem.map(|problem| v1::RotationProblem {
        cause: problem.cause.name().into(),
        explanation: rotation.reason.as_deref().unwrap_or(problem.cause.explanation()).into(),
        unix_ms: problem.at_ms,
    });
    v1::Rotation {
        secret: stored.secret.to_string(),
        policy: Some(write_policy(&rotation.policy)),
        paused: rotation.is_paused,
        phase: phase.into(),
        next_unix_ms: match rotation.next_rotation_ms() {
            NEVER => 0,
            next_ms => next_ms,
        },
        rotated_unix_ms: match rotation.rotations {
            0 => 0,
            _ => rotation.rotated_ms,
        },
        rotations: rotation.rotations,
        grace_until_unix_ms,
        failures: rotation.failures,
        problem,
        needs_operator: rotation.needs_operator(),
        ending_connections: rotation.revocation.is_some(),
    }
}

/// Converts a short-lived account to its message.
pub fn account(account: &Account, now_ms: u64) -> v1::ShortLivedAccount {
    v1::ShortLivedAccount {
        name: account.name.to_string(),
        target: account.target.to_string(),
        expires_unix_ms: account.expires_ms,
        ending: account.failures > 0 || account.remove_ms <= now_ms,
        needs_operator: account.needs_operator(),
    }
}

/// Parses the decision of an operator.
pub fn resolution(text: &str) -> Option<Resolution> {
    match text {
        "retry" => Some(Resolution::Retry),
        "keep-current" => Some(Resolution::KeepCurrent),
        "use-new" => Some(Resolution::UseNew),
        _ => None,
    }
}
