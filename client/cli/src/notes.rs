//! Notes on standard error that accompany the result of a command.
//!
//! With `-o json`, scripts parse the standard error of a failed command as one object. So notes are
//! held until the outcome is known: a success prints them, and an error contains them.
//!
//! Prompts, and commands that run until they are stopped, use `eprintln!` instead.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Further notes are only counted.
const HELD_MAX: usize = 10_000;

/// `None` while notes are printed at once. It belongs to the process, like standard error.
static HELD: Mutex<Option<Held>> = Mutex::new(None);

#[derive(Default)]
struct Held {
    notes: Vec<String>,
    omitted: usize,
}

/// Prints a line like `eprintln!`, unless [notes](crate::notes) are held.
#[macro_export]
macro_rules! note {
    ($($text:tt)+) => {
        $crate::notes::add(format!($($text)+))
    };
}

/// Prints or holds a note. Use [`note!`].
pub fn add(note: String) {
    match &mut *held() {
        None => eprintln!("{note}"),
        Some(held) if held.notes.len() < HELD_MAX => held.notes.push(note),
        Some(held) => held.omitted += 1,
    }
}

/// Holds all notes from now on.
pub(crate) fn hold() {
    *held() = Some(Held::default());
}

/// Prints the held notes, and all later ones at once.
pub(crate) fn release() {
    for note in take() {
        eprintln!("{note}");
    }
}

/// Removes the held notes, for an error. Later ones are printed at once.
pub(crate) fn take() -> Vec<String> {
    let Held { mut notes, omitted } = held().take().unwrap_or_default();
    if omitted > 0 {
        notes.push(format!("meridian: and {omitted} more notes"));
    }
    notes
}

fn held() -> MutexGuard<'static, Option<Held>> {
    HELD.lock().unwrap_or_else(PoisonError::into_inner)
}
