//! Sequences in which [writers](super::writers) meet on the flag `basket`.
//!
//! ```text
//!   each round:  some writers begin -> `flag off` -> they finish in any order -> `flag on`, also for a child or a region
//! ```
//!
//! So each writer has seen the flag enabled, and writes while it is stopped. In between, the log is compacted, secrets are replaced,
//! lost requests are repeated, and the member is killed. Some sequences end with a launch that is
//! rolled back.

use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use serde_json::json;

use super::writers::{WRITERS, Writer};
use super::{Play, Told, crew, secrets};
use crate::script::{Call, Step};
use crate::session::Session;

const ROUNDS: usize = 3;
const WRITERS_PER_ROUND: usize = 3;

/// Whether the sequence of a seed needs a member of its own, whose start is expensive.
pub fn kills_member(seed: u64) -> bool {
    seed.is_multiple_of(4)
}

/// Plays the sequence of a seed.
pub fn play(session: &mut Session<'_>, seed: u64) -> Told {
    let play = &mut Play::new(session, seed);
    let is_protected = play.chance(50);
    crew::assemble(play, is_protected.into())?;

    for at in 0..ROUNDS {
        let first = (seed as usize * ROUNDS + at) * WRITERS_PER_ROUND;
        let writers: Vec<Writer> = (first..).take(WRITERS_PER_ROUND).map(deal).collect();
        round(play, &writers, kills_member(seed) && at == 1)?;
    }
    if seed % 4 == 2 { failed_launch(play) } else { Ok(()) }
}

/// The stopped flag is enabled, and a rollback returns to the label from before that.
fn failed_launch(play: &mut Play<'_, '_>) -> Told {
    let place = play.pick(&["defaults", "environment/prod", "environment/prod-eu", "region/eu"]);
    let everywhere = place == "defaults" && play.chance(50);
    crew::switch(play, place, &json!({"on": false, "everywhere": everywhere}))?;
    crew::write(play, &[json!({"set_label": {"name": "good"}})])?;
    crew::switch(play, place, &json!({"on": true, "everywhere": everywhere}))?;

    let to = json!({"label": "good", "application": "shop"});
    let rollback = play.pick(&[
        json!({"restore": {"label": "good"}}),
        json!({"restore_with_settings": to}),
        json!({"restore_part": {"to": to, "document": "flags"}}),
        json!({"restore_part": {"to": to, "environment": "prod"}}),
        json!({"restore_part": {"to": to, "environment": "prod-eu"}}),
    ]);
    crew::write(play, &[rollback]).map(drop)
}

/// Writers are dealt from shuffled decks, so that a few sequences have each of them.
fn deal(position: usize) -> Writer {
    let mut deck = WRITERS.to_vec();
    deck.shuffle(&mut StdRng::seed_from_u64((position / WRITERS.len()) as u64));
    deck[position % WRITERS.len()]
}

fn round(play: &mut Play<'_, '_>, writers: &[Writer], kills_member: bool) -> Told {
    let mut begun = vec![];
    for writer in writers {
        begun.push((writer, writer(play)?));
    }

    let (place, everywhere) = play.weighted(&[
        (6, ("environment/prod", false)),
        (1, ("environment/prod-eu", false)),
        (2, ("defaults", false)),
        (2, ("defaults", true)),
    ]);
    let stop = crew::switch(play, place, &json!({"on": false, "everywhere": everywhere}))?;
    play.is_crash_due |= kills_member;

    begun.shuffle(&mut play.random);
    for (writer, rest) in begun {
        // Another writer can have caused a conflict. The second attempt has none.
        if !rest.finish(play)? {
            writer(play)?.finish(play)?;
        }
    }
    disturb(play, kills_member)?;

    if !everywhere && play.chance(40) {
        let part = play.pick(&["environment/prod-eu", "region/eu", "labels/tier=canary"]);
        crew::switch(play, part, &json!({"on": true}))?;
    }
    match stop.filter(|_| play.chance(30)) {
        Some(id) if crew::write(play, &[json!({"revert": id})])?.is_some() => Ok(()),
        _ => crew::switch(play, place, &json!({"on": true, "everywhere": everywhere})).map(drop),
    }
}

fn disturb(play: &mut Play<'_, '_>, kills_member: bool) -> Told {
    if play.chance(40) {
        let value = secrets::new_value(play);
        crew::send(play, Call::new(crew::AUTHOR, "Secret.Put", value))?;
    }
    if play.chance(50) {
        play.tell("root", "KV.Compact", json!({"revision": "$revision"}))?;
    }
    if kills_member {
        play.session.step(Step::Restart)?.ok();
    }

    // They include the `flag on` of an earlier round.
    for call in std::mem::take(&mut play.unanswered) {
        play.send(call)?;
    }
    Ok(())
}
