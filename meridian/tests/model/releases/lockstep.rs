//! Executes each step on both members, and compares the answers and the [readers](super::readers).

use std::collections::BTreeSet;
use std::fmt;
use std::time::{Duration, Instant};

use serde_json::json;
use test_support::launcher::{PATIENCE, within};

use super::corrections::Corrections;
use super::readers::{self, Readers, Reading};
use super::sequences;
use crate::api::{Answer, Api};
use crate::member::Member;
use crate::script::{self, Step};
use crate::session::{Session, unix_ms};

/// The time until a scheduled change, as a multiple of what the steps before it should take. A
/// sequence that was slower is repeated with the next number.
const MARGINS: [u32; 3] = [2, 5, 15];
/// The time between two scheduled changes.
const SCHEDULE_GAP_MS: u64 = 1000;
/// The leader looks for work once a second, and repeats a step of a run after two.
const LEADER_DELAY: Duration = Duration::from_secs(4);

pub struct Comparison {
    /// That of the release, and that of the program under test.
    pub members: [Member; 2],
    pub corrections: Corrections,
}

/// Steps whose last one has caused differences that are no corrections.
pub struct Finding {
    /// The command and the kind of reader. Shrinking keeps it.
    pub kind: String,
    /// With the answers of the program under test.
    pub steps: Vec<(Step, Answer)>,
    differences: Vec<String>,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\n{}", self.kind, script::print(&self.steps))?;
        self.differences.iter().try_for_each(|it| writeln!(f, "    # release -> now: {it}"))
    }
}

impl Comparison {
    pub fn run(&self, steps: &[Step]) -> Vec<Finding> {
        let attempt = |margin| {
            let apis = self.members.each_ref().map(|member| Api::connect(&member.urls.http));
            let mut sides = [0, 1].map(|at| Side::open(&self.members[at], &apis[at]));
            let findings = self.compare(&mut sides, steps, margin);
            for Side { session, .. } in &sides {
                session.delete_tenants(Some(&readers::copy_name(session)));
            }
            findings
        };
        MARGINS.into_iter().find_map(attempt).expect("the host is too slow for scheduled changes")
    }

    /// Returns nothing if a scheduled change was due before the step that waits for it.
    fn compare(
        &self,
        sides: &mut [Side<'_>; 2],
        steps: &[Step],
        margin: u32,
    ) -> Option<Vec<Finding>> {
        let (mut findings, mut executed, mut known) = (vec![], vec![], BTreeSet::new());
        let start = Instant::now();
        for side in &mut *sides {
            side.readers.read(&side.session, &Step::Wait);
        }
        let mut clock = Clock { margin, pace: start.elapsed(), due_ms: None };

        for (at, step) in steps.iter().enumerate() {
            let (due_ms, start) = (clock.schedule(&steps[at..]), Instant::now());
            let [earlier, present] = sides.each_mut().map(|side| side.execute(step, due_ms));
            let mut differences = read_differences(sides, step);
            if !clock.is_in_time(step, start.elapsed()) {
                return None;
            }

            // Only the step that causes a difference is judged, however long the difference lasts.
            let answers = [&earlier, &present].map(result_of);
            if answers[0] != answers[1] {
                differences.insert(0, (Reading::ANSWER, answers.join(" -> ")));
            }
            let differing: BTreeSet<_> = differences.iter().map(|it| it.0.clone()).collect();
            differences.retain(|(reading, _)| !known.contains(reading));
            known = differing;

            executed.push((step.clone(), present));
            findings.extend(self.judge(&executed, &differences));
            // From different states, all later results would differ, too.
            if known.iter().any(Reading::is_of_current_state) {
                break;
            }
        }
        Some(findings)
    }

    fn judge(&self, steps: &[(Step, Answer)], found: &[(Reading, String)]) -> Option<Finding> {
        let described = found.iter().map(|(it, values)| (it.kind, format!("{it}: {values}")));
        let unlisted = described.filter(|(_, text)| !self.corrections.cover(steps, text));
        let (kinds, differences): (BTreeSet<_>, Vec<_>) = unlisted.unzip();

        let command = match &steps.last()?.0 {
            Step::Command { arguments, .. } => {
                arguments.split(' ').take(2).collect::<Vec<_>>().join(" ")
            }
            Step::Call(call) => call.method.clone(),
            _ => "wait".into(),
        };
        let kind = format!("{:?} differs after `{command}`", kinds.first()?);
        Some(Finding { kind, steps: steps.to_vec(), differences })
    }
}

/// A step can start work of the leader, in which one member is ahead for a while. A call can start a runbook, for example, and
/// any write can end a rollout.
fn read_differences(sides: &mut [Side<'_>; 2], step: &Step) -> Vec<(Reading, String)> {
    let mut read = || {
        readers::differences(&sides.each_mut().map(|side| side.readers.read(&side.session, step)))
    };
    let found = read();
    let may_follow = |reading: &Reading| match step {
        Step::Command { .. } => reading.kind == readers::Kind::Rollout,
        _ => reading.is_of_current_state(),
    };
    if !found.iter().any(|it| may_follow(&it.0)) {
        return found;
    }
    std::thread::sleep(LEADER_DELAY);
    read()
}

/// Chooses the times of scheduled changes, so that they are due while the sequence waits.
struct Clock {
    margin: u32,
    /// How long recent steps have taken.
    pace: Duration,
    /// The times of the first and the last scheduled change that no step has waited for.
    due_ms: Option<(u64, u64)>,
}

impl Clock {
    /// The value of `$soon` for the first of the remaining steps.
    fn schedule(&mut self, remaining: &[Step]) -> Option<u64> {
        if sequences::has_schedule(&remaining[..1]) {
            let steps = remaining.iter().take_while(|it| **it != Step::Wait).count() as u32;
            let delay = self.pace * steps * self.margin + Duration::from_secs(2);
            let first = unix_ms() + delay.as_millis() as u64;
            let next = |(first, last)| (first, last + SCHEDULE_GAP_MS);
            self.due_ms = Some(self.due_ms.map_or((first, first), next));
        }
        self.due_ms.map(|(_, last)| last)
    }

    /// Whether a step has ended before the first scheduled change is due.
    fn is_in_time(&mut self, step: &Step, duration: Duration) -> bool {
        match step {
            Step::Wait => self.due_ms = None,
            Step::Command { .. } | Step::Call(_) => self.pace = (3 * self.pace + duration) / 4,
            _ => {}
        }
        self.due_ms.is_none_or(|(first, _)| unix_ms() + SCHEDULE_GAP_MS < first)
    }
}

/// What a script can tell from an answer without parsing its text.
fn result_of(answer: &Answer) -> &str {
    match answer {
        Ok(_) => "success",
        Err(error) if error.starts_with("exit code ") => error.split(':').next().unwrap(),
        Err(_) => "refusal",
    }
}

/// The tenant of a sequence on one of the members.
struct Side<'a> {
    session: Session<'a>,
    readers: Readers,
}

impl<'a> Side<'a> {
    fn open(member: &'a Member, api: &'a Api) -> Self {
        let mut session = Session::open(member, api);
        for name in sequences::ACTORS {
            let claims = json!({"email": format!("{name}@example.org"), "email_verified": true});
            let token = member.provider.sign(&format!("test|{name}"), claims);
            session.secrets.insert(name.into(), token);
        }

        let mut side = Self { session, readers: Readers::default() };
        for step in sequences::setup() {
            side.execute(&step, None).unwrap_or_else(|error| panic!("{step:?}: {error}"));
        }
        side
    }

    fn execute(&mut self, step: &Step, due_ms: Option<u64>) -> Answer {
        if let (Step::Wait, Some(due_ms)) = (step, due_ms) {
            self.wait_for_schedules(due_ms);
            return Ok(().into());
        }
        self.session.due_ms = due_ms;
        let step = self.session.expand_step(step);
        self.session.execute(&step)
    }

    /// A blocked change looks like one that the leader has not reached yet. So this schedules a
    /// later change, of a document that nobody reads, and waits until that one has run.
    fn wait_for_schedules(&self, due_ms: u64) {
        let (tenant, id) = (&self.session.tenant, format!("after-{due_ms}"));
        let layer = json!({"application": "pay", "document": id, "place": "environment/clock"});
        let edit = json!({"set_content": {"layer": layer, "body": "{\"passed\": true}"}});
        let due_ms = due_ms + SCHEDULE_GAP_MS;
        let change = json!({"id": id, "edits": [edit], "not_before_unix_ms": due_ms});
        let is_scheduled = tenant.call("Change.Propose", &json!({"change": change})).is_ok();

        std::thread::sleep(Duration::from_millis(due_ms.saturating_sub(unix_ms())));
        within(PATIENCE, "the scheduled changes have run", || {
            (!is_scheduled || !readers::pending(tenant).contains(&id)).then_some(())
        });
    }
}
