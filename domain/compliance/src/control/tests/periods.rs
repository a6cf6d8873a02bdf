//! Controls about settings, judged by what the continuous evaluation has recorded.

use meridian_core::time::rfc3339;

use super::state::healthy;
use super::steps::{TODAY, attest, attest_item, days_ago, evaluate, status, trail};
use crate::check::Status;
use crate::facts::{AuditedAct, Facts};
use crate::record::DailyRun;
use crate::span::{EVALUATION, Span, Spans, Trouble};

/// A tenant that was evaluated for 100 days. The period begins 30 days ago.
fn evaluated(until_days_ago: u32) -> Facts {
    let mut facts = healthy();
    facts.period.until = days_ago(until_days_ago);
    facts.records.runs.insert(TODAY, DailyRun::default());
    let before = Span::unevaluated(0, Some(days_ago(100).start_ms()));
    facts.spans.insert(EVALUATION, Spans(vec![before]));
    facts
}

fn add(facts: &mut Facts, control: u8, trouble: Trouble, from: u32, until: u32) {
    let span = Span::unevaluated(days_ago(from).start_ms(), Some(days_ago(until).start_ms()));
    facts.spans.entry(control).or_default().0.push(Span { trouble, ..span });
}

#[test]
fn only_the_spans_of_a_period_decide_about_it() {
    use Trouble::{Failed, Incomplete, Unconfirmed};
    for (control, trouble, from, until, expected) in [
        (37, Failed, 40, 30, Status::Pass),
        (37, Failed, 40, 29, Status::Fail),
        (37, Failed, 10, 2, Status::Fail),
        (37, Failed, 9, 2, Status::Pass),
        (37, Incomplete, 20, 19, Status::Incomplete),
        (37, Unconfirmed, 20, 19, Status::Evidence),
        (EVALUATION, Incomplete, 20, 19, Status::Incomplete),
        (EVALUATION, Incomplete, 9, 2, Status::Pass),
    ] {
        let mut facts = evaluated(10);
        // Today's failure says nothing about the period.
        facts.outside.sinks.clear();
        add(&mut facts, control, trouble, from, until);
        assert_eq!(status(&facts, 37), expected, "{control} {trouble:?} from {from} to {until}");
    }
}

#[test]
fn a_repaired_failure_stays_in_its_period_until_it_is_accepted() {
    let mut facts = evaluated(0);
    assert_eq!(status(&facts, 37), Status::Pass);
    add(&mut facts, 37, Trouble::Failed, 20, 5);
    let result = &evaluate(&facts, 37)[0];
    assert_eq!((result.status, result.status_now), (Status::Fail, Some(Status::Evidence)));
    assert_eq!(result.trouble, None, "a span must not keep itself open");
    attest_item(&mut facts, 37, &rfc3339(days_ago(20).start_ms()), TODAY);
    assert_eq!(status(&facts, 37), Status::Excepted);
}

#[test]
fn searches_and_attestations_never_pass() {
    for until in [0, 10] {
        for control in [10, 13, 22, 32, 33, 48, 51] {
            let mut facts = evaluated(until);
            if [22, 48].contains(&control) {
                add(&mut facts, control, Trouble::Unconfirmed, 100, 0);
                assert_eq!(status(&facts, control), Status::NeedsAttestation);
            }
            attest(&mut facts, control);
            assert_eq!(status(&facts, control), Status::Evidence, "C{control} until {until}");
        }
    }
}

#[test]
fn rules_that_were_too_brief_for_an_evaluation_give_no_verdict() {
    let mut facts = evaluated(10);
    assert_eq!([36, 37].map(|control| status(&facts, control)), [Status::Pass; 2]);
    let act = AuditedAct { at_ms: days_ago(20).start_ms(), ..AuditedAct::default() };
    trail(&mut facts).callers.brief_rules = Some(act);
    assert_eq!([36, 37].map(|control| status(&facts, control)), [Status::Evidence, Status::Pass]);
}
