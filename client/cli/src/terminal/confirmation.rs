//! Asks before something is deleted or approved.

use std::io::IsTerminal as _;

use crate::failure::Failure;

/// Asks the user to enter a name again, before something is deleted that cannot be restored. `what` is a sentence without its end.
/// Fails if standard input is not a terminal.
pub(crate) fn confirm(what: &str, name: &str) -> Result<(), Failure> {
    require_terminal(what)?;
    ask(&format!("{what}, which cannot be undone. Enter its name to continue: "));
    if answer()? == name { Ok(()) } else { Err(not_confirmed()) }
}

/// Asks before something is deleted that can be restored. `what` is a sentence without its end. Scripts are not asked: there is
/// nobody to answer, and a mistake can be undone.
pub(crate) fn confirm_undoable(what: &str) -> Result<(), Failure> {
    if !can_ask() {
        return Ok(());
    }
    ask(&format!("{what}. Continue? [y/N] "));
    if is_yes()? { Ok(()) } else { Err(not_confirmed()) }
}

/// As [`confirm`], for a step that cannot be undone and has no name.
pub(crate) fn confirm_final(what: &str) -> Result<(), Failure> {
    require_terminal(what)?;
    ask(&format!("{what}, which cannot be undone. Continue? [y/N] "));
    if is_yes()? { Ok(()) } else { Err(Failure::general("not confirmed; nothing was changed")) }
}

/// Asks whether to act on what the terminal has just shown. `question` has no question mark.
pub(crate) fn confirm_reading(question: &str) -> Result<(), Failure> {
    ask(&format!("{question}? [y/N] "));
    if is_yes()? { Ok(()) } else { Err(Failure::general("not confirmed; nothing was changed")) }
}

/// Whether a person can answer.
pub(crate) fn can_ask() -> bool {
    std::io::stdin().is_terminal()
}

fn require_terminal(what: &str) -> Result<(), Failure> {
    if can_ask() {
        return Ok(());
    }
    Err(Failure::usage(format!("{what}, which cannot be undone")).hint("add --yes to confirm"))
}

/// The answer can depend on the notes so far.
fn ask(question: &str) {
    crate::notes::release();
    eprint!("{question}");
}

fn is_yes() -> Result<bool, Failure> {
    Ok(matches!(answer()?.to_ascii_lowercase().as_str(), "y" | "yes"))
}

fn answer() -> Result<String, Failure> {
    let mut typed = String::new();
    let read = std::io::stdin().read_line(&mut typed);
    read.map_err(|error| Failure::io("cannot read the answer", &error))?;
    Ok(typed.trim().to_owned())
}

fn not_confirmed() -> Failure {
    Failure::general("not confirmed; nothing was deleted")
}
