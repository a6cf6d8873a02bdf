//! Rotations as pending work, and the short-lived accounts that the leader cannot remove.

use meridian_access::request::{Call, Read as _};
use meridian_configuration::change::impact::touched::Touched;
use meridian_configuration::change::permissions::ownership::Work;
use meridian_core::rejection::Rejection;
use meridian_core::time::MINUTE_MS;
use meridian_core::verb::Verb;
use meridian_rotation::account::{Account, ListAccounts};
use meridian_rotation::{NEVER, StoredRotation, rows};

use super::{Alert, Due, Kind, Piece, Scope, Trouble};

pub const NEEDS_OPERATOR: Alert = Alert::new("RotationNeedsOperator", b"rotation-stuck..", 1);
pub const OVERDUE: Alert = Alert::new("RotationOverdue", b"rotation-late...", 15);
pub const PAUSED: Alert = Alert::new("RotationPaused", b"rotation-paused.", 60);

pub static KIND: Kind = Kind {
    name: "rotation",
    alerts: &[NEEDS_OPERATOR, OVERDUE, PAUSED],
    label: Some("rotation"),
    pieces,
    title: "the rotation of",
    is_listed: |visibility, _, key| visibility.allows_row(Verb::List, key),
    secret_verb: Verb::List,
    makes: |_, _| false,
    effect: None,
    without_owner: |Piece { command, .. }| {
        format!(
            "continues, but needs another owner, who runs `meridian rotation set`; see `{command}`"
        )
    },
    // The pieces lack the ends of grace periods, so `find_overdue` reads the rotations itself.
    overdue: None,
    restate: None,
};

/// A rotation that is later than this is overdue.
const DELAY_MS_MAX: u64 = 5 * MINUTE_MS;

fn pieces(call: Call<'_>, scope: Scope<'_>) -> Result<Vec<Piece>, Rejection> {
    let view = call.view;
    let all = match scope {
        Scope::Near(touched) => {
            let each = touched.secrets.iter().filter_map(|name| rows::read(view, name).transpose());
            each.collect::<Result<_, _>>()?
        }
        Scope::All | Scope::Stuck => rows::read_all(view, |_| true)?,
    };

    let mut found = vec![];
    for stored in &all {
        let StoredRotation { secret, rotation, .. } = stored;
        let place =
            secret.environment.as_ref().map(|it| format!(" --env {it}")).unwrap_or_default();
        let arguments = format!("{}{place}", secret.at(None));
        let trouble = scope.is_stuck().then(|| trouble(stored, &arguments, call.now_ms)).flatten();
        let due = match rotation.next_rotation_ms() {
            // It runs only on request.
            NEVER if trouble.is_none() => continue,
            _ if rotation.is_paused => Due::Held,
            at_ms => Due::At(at_ms),
        };

        let touched = Touched { secrets: vec![secret.clone()], ..Touched::default() };
        let command = format!("meridian rotation show {arguments}");
        let piece = Piece::new(&KIND, secret, touched, command);
        found.push(Piece { owner: Work::Rotation(secret).owned_by(view)?, due, trouble, ..piece });
    }
    if scope.is_stuck() {
        let accounts = ListAccounts.answer(call)?;
        found.extend(accounts.iter().filter(|it| it.needs_operator()).map(stuck_account));
    }
    Ok(found)
}

/// The most urgent trouble. `arguments` select the rotation in its commands.
fn trouble(stored: &StoredRotation, arguments: &str, now_ms: u64) -> Option<Trouble> {
    let StoredRotation { secret, rotation, .. } = stored;
    let is_late = |since_ms: u64| since_ms.saturating_add(DELAY_MS_MAX) < now_ms;
    let reason = || format!("`meridian rotation show {arguments}` has the reason.");

    let (alert, state, advice) = if rotation.needs_operator() {
        (NEEDS_OPERATOR, "keeps failing", reason())
    } else if rotation.overdue_since_ms(now_ms).is_some_and(is_late) {
        (OVERDUE, "is overdue", reason())
    } else if rotation.held_since_ms(now_ms).is_some() {
        let advice = format!("Continue it with `meridian rotation resume {arguments}`.");
        (PAUSED, "is paused although a new credential is due", advice)
    } else {
        return None;
    };
    Some(Trouble::new(alert, format!("The rotation of {secret} {state}"), advice))
}

fn stuck_account(Account { name, target, .. }: &Account) -> Piece {
    let summary = format!("The account {name} cannot be removed from {target}");
    let advice = "Its credential may still work. The log of the leader has the reason.";
    Piece {
        trouble: Some(Trouble::new(NEEDS_OPERATOR, summary, advice)),
        ..Piece::new(&KIND, name, Touched::default(), String::new())
    }
}

#[cfg(test)]
mod tests {
    use meridian_rotation::{Alphabet, Labels, Phase, Policy, Rotation, Rotator, Run};

    use super::*;

    #[test]
    fn a_rotation_is_overdue_five_minutes_after_its_grace_period() {
        let rotator = Rotator::Random { length: 40, alphabet: Alphabet::default() };
        let policy = Policy { rotator, interval_seconds: None, at_minute: None, grace_seconds: 60 };
        let mut rotation = Rotation::new(policy, 0);
        rotation.phase = Phase::Grace { run: Run { new: 2, former: Some(1) }, until_ms: MINUTE_MS };
        let stored = StoredRotation {
            secret: "shop/db".parse().unwrap(),
            rotation,
            labels: Labels::default(),
            revision: Default::default(),
            secret_revision: Default::default(),
        };

        let alert_at = |now_ms| trouble(&stored, "shop/db", now_ms).map(|trouble| trouble.alert);
        assert_eq!(alert_at(2 * MINUTE_MS), None);
        assert_eq!(alert_at(6 * MINUTE_MS), None);
        assert_eq!(alert_at(6 * MINUTE_MS + 1), Some(OVERDUE));
    }
}
