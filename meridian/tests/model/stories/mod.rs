//! The generator. A sequence is a random cast and a few stories, such as "propose, review, apply".
//!
//! Independent random requests would nearly all be refused. So a story usually picks somebody whose role fits, and invites
//! [trouble] at the points where it hurts: between approval and application, or while a run waits. Stories read the oracle's
//! bookkeeping, but never expect an answer.

pub mod meetings;
pub mod samples;

mod automation;
mod cast;
mod changes;
mod crew;
mod edits;
mod files;
mod identities;
mod measurements;
mod roles;
mod secrets;
mod trouble;
mod vault;
mod writers;

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use serde_json::Value;

use crate::oracle::Violation;
use crate::oracle::people::{Credential, People};
use crate::routes::tables;
use crate::script::{Call, Step};
use crate::session::Session;

const STORIES_PER_SEQUENCE: u64 = 5;

/// A story ends early if the oracle objects.
type Told<T = ()> = Result<T, Violation>;
type Story = fn(&mut Play<'_, '_>) -> Told;

/// All stories, with their weights.
const STORIES: &[(u32, Story)] = &[
    (6, changes::reviewed),
    (3, changes::direct),
    (3, changes::overtaken),
    (2, changes::import),
    (2, changes::child_environment),
    (2, changes::retention),
    (3, changes::flag),
    (2, changes::two_rules),
    (2, changes::exchange),
    (2, changes::transfer),
    (1, changes::announced),
    (2, trouble::frozen),
    (3, trouble::planned_freeze),
    (3, files::reviewed_elsewhere),
    (2, files::directory),
    (3, vault::write),
    (3, identities::second_identity),
    (2, identities::disabled),
    (2, identities::no_person),
    (1, identities::login),
    (2, roles::team),
    (2, roles::further_reader),
    (3, cast::token),
    (2, cast::own_approval),
    (2, cast::denied_approval),
    (1, cast::leaver),
    (4, secrets::write),
    (2, secrets::rotation),
    (1, secrets::keys),
    (2, secrets::pry),
    (2, secrets::notification),
    (3, automation::runbook),
    (2, automation::chaos),
    (2, automation::rollout),
    (2, automation::schedule),
    (1, automation::experiment),
];

/// Stories that wait for the leader for many seconds. Of [`FINALE_PERIOD`] sequences, one ends with each.
const FINALES: [Story; 3] = [measurements::budget, measurements::forecast, measurements::guardrail];
const FINALE_PERIOD: u64 = 8;

/// Plays the sequence of a seed.
pub fn play(session: &mut Session<'_>, seed: u64) -> Told {
    let mut play = Play::new(session, seed);
    cast::assemble(&mut play)?;
    for at in 0..STORIES_PER_SEQUENCE {
        deal(seed * STORIES_PER_SEQUENCE + at)(&mut play)?;
    }
    roles::specialist(&mut play, seed)?;
    if let Some(finale) = FINALES.get((seed % FINALE_PERIOD) as usize) {
        finale(&mut play)?;
    }
    changes::review_exception(&mut play)?;
    samples::sweep(&mut play, seed)
}

/// Stories are dealt from shuffled decks, so that a few sequences have each of them.
fn deal(position: u64) -> Story {
    let copies = |(weight, story): &(u32, Story)| std::iter::repeat_n(*story, *weight as usize);
    let mut deck: Vec<Story> = STORIES.iter().flat_map(copies).collect();
    let length = deck.len() as u64;
    deck.shuffle(&mut StdRng::seed_from_u64(position / length));
    deck[(position % length) as usize]
}

struct Play<'s, 'm> {
    session: &'s mut Session<'m>,
    random: StdRng,
    numbers: u64,
    /// Calls whose callers have not got the answer, and will repeat them.
    unanswered: Vec<Call>,
    /// Whether the member is killed during the next change of the [crew].
    is_crash_due: bool,
}

impl<'s, 'm> Play<'s, 'm> {
    fn new(session: &'s mut Session<'m>, seed: u64) -> Self {
        let random = StdRng::seed_from_u64(seed);
        Self { session, random, numbers: 10, unanswered: vec![], is_crash_due: false }
    }

    /// Calls a method, and returns the response if there is one.
    fn call(&mut self, actor: &str, method: &str, request: Value) -> Told<Option<Value>> {
        self.create(actor, method, "", request)
    }

    /// Calls a method that creates a credential or a waiting change with this name.
    fn create(
        &mut self,
        actor: &str,
        method: &str,
        name: &str,
        request: Value,
    ) -> Told<Option<Value>> {
        self.send(Call { creates: name.into(), ..Call::new(actor, method, request) })
    }

    /// Some calls take an HTTP route.
    fn send(&mut self, mut call: Call) -> Told<Option<Value>> {
        // Over HTTP, the edits of flags have another form than the one that stories send back.
        if self.chance(30) && !call.method.contains(' ') && call.method != "Flag.Edits" {
            call.via = tables::ANY.into();
        }
        Ok(self.session.step(Step::Call(call))?.ok())
    }

    fn tell(&mut self, actor: &str, method: &str, request: Value) -> Told {
        self.call(actor, method, request).map(drop)
    }

    /// Returns whether the answer has contained the text in time.
    fn wait_for(&mut self, text: &str, method: &str, request: Value) -> Told<bool> {
        let step = Step::WaitFor { text: text.into(), method: method.into(), request };
        Ok(self.session.step(step)?.is_ok())
    }

    fn wait(&mut self) -> Told {
        self.session.step(Step::Wait).map(drop)
    }

    fn chance(&mut self, percent: u32) -> bool {
        self.random.random_ratio(percent, 100)
    }

    fn pick<T: Clone>(&mut self, all: &[T]) -> T {
        all.choose(&mut self.random).unwrap().clone()
    }

    fn weighted<T: Clone>(&mut self, all: &[(u32, T)]) -> T {
        all.choose_weighted(&mut self.random, |(weight, _)| *weight).unwrap().1.clone()
    }

    /// A number that the sequence has not used yet.
    fn number(&mut self) -> u64 {
        self.numbers += 1;
        self.numbers
    }

    fn name(&mut self, prefix: &str) -> String {
        format!("{prefix}{}", self.number())
    }

    fn people(&self) -> &People {
        &self.session.oracle.people
    }

    /// A credential that fits, or any if there is none.
    fn somebody(&mut self, fits: impl Fn(&People, &Credential) -> bool) -> String {
        let people = &self.session.oracle.people;
        let all: Vec<&Credential> = people.credentials().collect();
        let fitting: Vec<_> = all.iter().copied().filter(|one| fits(people, one)).collect();
        let candidates = if fitting.is_empty() { all } else { fitting };
        candidates.choose(&mut self.random).unwrap().name.clone()
    }

    fn anybody(&mut self) -> String {
        let needs_role = self.chance(80);
        self.somebody(|people, one| !needs_role || !people.roles(one).is_empty())
    }

    /// Usually a valid credential with a role that has this verb. A deny grant or a scope may still prevent its use.
    fn who(&mut self, verb: &str) -> String {
        if self.chance(8) {
            return self.anybody();
        }
        self.somebody(|people, one| is_fit(people, one, verb))
    }

    /// A credential that may use a verb in `prod`, for stories that take too long to be wasted.
    fn entitled(&mut self, verb: &str) -> String {
        let may = |people: &People, one: &Credential| people.may(one, verb, "environment/prod");
        self.somebody(|people, one| is_fit(people, one, verb) && may(people, one))
    }
}

/// Whether a credential is valid and has a role with a verb. Emergency tokens have all verbs, and a story of their own.
fn is_fit(people: &People, one: &Credential, verb: &str) -> bool {
    people.is_valid(one) && people.has_role_with(one, verb) && people.kind(one) != "break-glass"
}
