//! Personal data: records of processing, retention, erasure, regions.

use super::count;
use crate::check::Check;
use crate::facts::{Environment, Facts};
use crate::reference::{Reference, ReferenceKind};

/// How long an erasure may take.
const ERASURE_DAYS: u32 = 30;

/// C51
pub(super) fn records_of_processing(_: &Facts, environment: &Environment) -> Check {
    // Whether a record is true is the statement of its authors.
    let mut check = Check { is_inconclusive: true, ..Check::new() };
    let mut complete = 0;
    for application in &environment.applications {
        let document = format!("{application}/processing-activities");
        check.refer(Reference::named(ReferenceKind::Document, &document));
        match environment.processing.get(application).map(Vec::as_slice) {
            None => check.fail(format!(
                "the application {application} has no record of processing (document processing-activities)"
            )),
            Some([]) => complete += 1,
            Some(missing) => {
                check.fail(format!("the record of processing of {application} lacks {}", missing.join(", ")));
            }
        }
    }
    check.evidence(format!(
        "{} of {}",
        count(complete, "complete record", "complete records"),
        count(environment.applications.len(), "application", "applications")
    ));
    if environment.applications.is_empty() {
        check.need(
            "that nothing is processed, because the environment gets no documents or secrets",
        );
    }
    check
}

/// C53
pub(super) fn expiry(facts: &Facts, _: &Environment) -> Check {
    let mut check = Check::new();
    check.refer(Reference::setting("retention of the configuration's history"));
    match facts.history.kept_days {
        None => check.fail("earlier versions of configuration are kept for ever"),
        Some(days) => {
            let oldest = facts.history.oldest;
            let is_late =
                oldest.is_some_and(|day| facts.today.since(day) > days.saturating_add(31));
            // Each change removes expired records, so a tenant without changes keeps them.
            check.fail_if(
                is_late,
                format!("the history still has a change that is older than {days} days"),
            );
            check.evidence(format!("earlier versions of configuration are kept for {days} days"));
        }
    }
    check.need("that personal values are erased when their purpose ends");
    check
}

/// C54
pub(super) fn erasures(facts: &Facts) -> Check {
    let mut check = Check::new();
    let erasures = &facts.outside.erasures;
    for erasure in erasures {
        check.refer(Reference::numbered(ReferenceKind::Erasure, erasure.number));
    }
    let late = erasures.iter();
    let late = late.filter(|one| !one.is_finished && facts.today.since(one.begun) > ERASURE_DAYS);
    check.fail_each(
        late.map(|one| format!("the erasure {} of {} is not finished", one.number, one.begun)),
    );
    check.evidence(count(
        erasures.len(),
        "erasure with a certificate",
        "erasures with certificates",
    ));
    check.need("that every request for erasure was carried out within a month");
    check
}

/// C55
pub(super) fn access_requests(facts: &Facts) -> Check {
    let mut check = Check::new();
    check.refer(Reference::setting("encryption.enabled"));
    match facts.outside.subjects {
        None => check
            .fail("the data of subjects cannot be exported, because the keys are not available"),
        Some(number) => check.by_design(format!(
            "the secrets of {} can be exported as JSON; documents and raw keys belong to no subject",
            count(number, "subject", "subjects")
        )),
    }
    check
}

/// C57
pub(super) fn regions(facts: &Facts) -> Check {
    let mut check = Check::new();
    let allowed = &facts.access.regions;
    check.refer(Reference::setting("access policy"));
    for member in &facts.outside.members {
        check.refer(Reference::named(ReferenceKind::Member, &member.name));
    }
    check.fail_if(allowed.is_empty(), "the tenant may be stored in all regions");
    let is_allowed = |region: &str| allowed.iter().any(|name| **name == *region);
    if !allowed.is_empty() {
        let members = facts.outside.members.iter().filter(|member| !is_allowed(&member.region));
        check.fail_each(members.map(|member| {
            format!("the member {} is in the region {:?}", member.name, &*member.region)
        }));
        match &facts.outside.backup {
            Some(backup) if backup.region.is_empty() => check.need("the region of the backups"),
            Some(backup) => check.fail_if(
                !is_allowed(&backup.region),
                format!("backups are in the region {}", backup.region),
            ),
            None => {}
        }
        for sink in facts.outside.sinks.iter().filter(|sink| sink.is_remote) {
            check.need_for(&sink.name, format!("the region of the audit sink {}", sink.name));
        }
        check.evidence(format!(
            "allowed regions: {}; operators declare those of the members",
            allowed.join(", ")
        ));
    }
    check
}

/// C58
pub(super) fn breaches(facts: &Facts) -> Check {
    let mut check = Check::new();
    for number in &facts.outside.incidents {
        let item = number.to_string();
        check.refer(Reference::numbered(ReferenceKind::Incident, u64::from(*number)));
        check.need_for(
            &item,
            format!("whether personal data was affected by the incident {number}"),
        );
    }
    check.evidence(count(
        facts.outside.incidents.len(),
        "incident in the last year",
        "incidents in the last year",
    ));
    check.need("that every breach of personal data is recorded as an incident");
    check
}

/// C59
pub(super) fn processors(facts: &Facts) -> Check {
    let mut check = Check::new();
    check.refer(Reference::access_rules(facts));
    check.evidence(count(facts.access.principals.len(), "principal", "principals"));
    check.need("the contracts with everybody who processes personal data for you and has access");
    check
}
