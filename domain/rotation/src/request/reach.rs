//! What a request for a rotation declares to the guard. Its settings decide the later values of a secret, so they need the approvals
//! of the environments that get this secret.

use meridian_access::reach::{DirectWrite, Exception, Reach, Setting};
use meridian_configuration::paths::secret_path;
use meridian_core::view::View;

use super::{ChangeRotation, Operation};
use crate::policy::{Policy, Rotator};
use crate::rows;

pub(super) fn of_request(view: &dyn View, request: &ChangeRotation) -> Reach {
    let secret = &request.secret;
    // If the row cannot be read, the plan fails.
    let stored = || rows::read(view, secret).ok().flatten();
    let present = || stored().map(|stored| properties(&stored.rotation.policy)).unwrap_or_default();
    let replacement = Some(Exception::SecretReplacement);
    let (verb, exception, sides) = match &request.operation {
        // The approved settings get another owner.
        Operation::Set(policy) if stored().is_some_and(|it| it.rotation.policy == *policy) => {
            ("set", None, None)
        }
        Operation::Set(policy) => ("set", None, Some((present(), properties(policy)))),
        Operation::TakeOver(policy) => {
            let mut after = properties(policy);
            after.push(("take over", "roles that Meridian has never set".into()));
            ("set", None, Some((present(), after)))
        }
        Operation::Remove => ("remove", None, Some((present(), vec![]))),
        Operation::Run { .. } => ("run", replacement, Some((vec![], vec![("run", "now".into())]))),
        Operation::Revoke { grace_seconds } => {
            let end = ("end connections", format!("after {grace_seconds} s"));
            ("run", replacement, Some((vec![], vec![("run", "now".into()), end])))
        }
        Operation::Resolve(_) => ("resolve", replacement, None),
        // The approved settings stay.
        Operation::Pause => ("pause", None, None),
        Operation::Resume => ("resume", None, None),
    };
    let setting = sides.map(|(before, after)| Setting {
        what: format!("rotation of {secret}"),
        path: secret_path(secret),
        before,
        after,
    });
    let summary = format!("{verb} the rotation of {secret}");
    Reach::Direct(DirectWrite { summary, exception, setting })
}

fn properties(policy: &Policy) -> Vec<(&'static str, String)> {
    let Policy { rotator, interval_seconds, at_minute, grace_seconds } = policy;
    let mut found = match rotator {
        Rotator::Random { length, alphabet } => {
            let alphabet = format!("{alphabet:?}").to_lowercase();
            vec![("length", length.to_string()), ("alphabet", alphabet)]
        }
        Rotator::Certificate { target, names, valid_days } => vec![
            ("target", target.to_string()),
            ("names", names.join(", ")),
            ("valid", format!("{valid_days} days")),
        ],
        Rotator::PostgreSql { target } | Rotator::Webhook { target } => {
            vec![("target", target.to_string())]
        }
    };
    found.push(("every", interval_seconds.map_or("on request".into(), |it| format!("{it} s"))));
    found.extend(at_minute.map(|at| ("at", format!("{:02}:{:02} UTC", at / 60, at % 60))));
    found.push(("grace", format!("{grace_seconds} s")));
    found
}
