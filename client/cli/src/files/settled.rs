//! `.meridian-overwrite`: the changes and commits against which the files win a conflict.
//!
//! ```text
//!   c-5d1e0a77b2c4    # the emergency of 3 May
//! ```
//!
//! It is `--overwrite` for one change, in a form that a pull request can contain. An entry needs no
//! removal: a later edit of the same value is another change.

use std::collections::BTreeSet;
use std::path::Path;

use crate::failure::Failure;
use crate::terminal::input;

pub(super) const NAME: &str = ".meridian-overwrite";

pub(super) fn read(folder: &Path) -> Result<BTreeSet<String>, Failure> {
    let path = folder.join(NAME);
    if !path.exists() {
        return Ok(BTreeSet::new());
    }
    let text = input::read_text(&path, input::FILE_BYTES_MAX)?;
    let lines = text.lines().filter_map(|line| line.split('#').next());
    Ok(lines.flat_map(str::split_whitespace).map(str::to_owned).collect())
}
