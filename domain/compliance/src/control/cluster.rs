//! Members: listeners, credentials from the first start, clocks, and backups.

use super::access::without_guests;
use super::{answered, count};
use crate::check::Check;
use crate::facts::Facts;
use crate::reference::{Reference, ReferenceKind};

/// How long before its end a certificate must be replaced.
const CERTIFICATE_DAYS: u32 = 30;
/// How old the newest full backup may be.
const BACKUP_DAYS: u32 = 2;
/// How old the last restore may be.
const RESTORE_DAYS: u32 = 90;

/// C14
pub(super) fn transport(facts: &Facts) -> Check {
    let mut check = Check::new();
    check.refer(Reference::setting("client.listen-urls"));
    check.refer(Reference::setting("peer.listen-urls"));
    let members = answered(facts, &mut check);
    for (member, state) in &members {
        let name = &member.name;
        let plain = state.plain_listeners.iter();
        check.fail_each(plain.map(|url| format!("the member {name} listens without TLS at {url}")));
        check.fail_if(
            !state.checks_members && state.plain_listeners.is_empty(),
            format!("the member {name} accepts other members without a certificate"),
        );
        if let Some(end) = state.certificate_ends {
            let is_soon = end <= facts.today.plus(CERTIFICATE_DAYS);
            check.fail_if(is_soon, format!("a certificate of the member {name} ends on {end}"));
        }
    }
    let plain = facts.outside.plain_connections.iter();
    check.fail_each(plain.map(|service| format!("members connect to {service} without TLS")));
    let versions = members.iter().map(|(_, state)| &*state.tls_min).min().unwrap_or("none");
    check.evidence(format!(
        "{}, lowest version {versions}",
        count(members.len(), "member", "members")
    ));
    check
}

/// C15
pub(super) fn default_credentials(facts: &Facts) -> Check {
    let mut check = without_guests(facts);
    check.fail_if(
        facts.outside.has_first_token,
        "the token of the first administrator is still valid",
    );
    check.evidence("examined authentication, the token of the first administrator, and callers without credentials");
    check
}

/// C28
pub(super) fn idle_logins(_: &Facts) -> Check {
    let mut check = Check::new();
    check.refer(Reference::setting("console.enabled"));
    check.evidence(
        "sign-ins of the console and the command line, and tokens, outlast 15 idle minutes",
    );
    check.need("that the computers of all users lock after at most 15 idle minutes");
    check
}

/// C41
pub(super) fn clocks(facts: &Facts) -> Check {
    let mut check = Check::new();
    let members = answered(facts, &mut check);
    let wrong = members.iter().filter(|(_, state)| state.clock_differs);
    check.fail_each(wrong.map(|(member, _)| {
        format!(
            "the clock of the member {} differs from the others by more than a second",
            member.name
        )
    }));
    check.evidence(format!(
        "{}, whose clocks are compared only with each other",
        count(members.len(), "member", "members")
    ));
    check.need("that the hosts of the members get their time from a trusted source");
    check
}

/// C50
pub(super) fn restores(facts: &Facts) -> Check {
    let mut check = Check::new();
    check.refer(Reference::named(ReferenceKind::Backups, ""));
    let Some(backup) = &facts.outside.backup else {
        check.fail("there are no automatic backups");
        return check;
    };
    check.fail_if(backup.is_paused, "backups are paused");
    match backup.full {
        None => check.fail("there is no full backup yet"),
        Some(day) => {
            check.fail_if(
                facts.today.since(day) > BACKUP_DAYS,
                format!("the newest full backup is of {day}"),
            );
            check.evidence(format!("full backup of {day}, encrypted"));
        }
    }
    match backup.verified {
        Some(day) if facts.today.since(day) <= RESTORE_DAYS => {
            check.evidence(format!("a backup was restored and compared on {day}"));
        }
        Some(day) => check.fail(format!("the last backup was restored and compared on {day}")),
        None => check.fail("no backup was restored and compared yet"),
    }
    check.need("that a backup was restored with the private key, which members do not have");
    check
}
