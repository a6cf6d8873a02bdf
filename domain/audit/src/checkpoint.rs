//! Checkpoints: signed statements about the size and root of a tree, in the format C2SP `tlog-checkpoint`.
//!
//! ```text
//!   meridian/7f3a/tenant/1          origin: cluster and tree
//!   20852163                        the number of leaves
//!   CsUYapGGPo4dkMgIAUqom/Xajj7h2fB2MPA3j2jxq2I=
//!                                   an empty line ends the text
//!   — meridian/7f3a Az3grl..        signatures, which are created and checked elsewhere
//! ```
//!
//! The signature covers the text before the empty line.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::note::{self, is_name};
use crate::tree::Hash;

pub use crate::note::{SIGNATURES_MAX, Signature};

/// The maximum length of a checkpoint, in bytes.
pub const BYTES_MAX: usize = 16 * 1024;

/// A statement about a tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    /// The name of the tree.
    pub origin: String,
    /// The number of leaves.
    pub size: u64,
    /// The root hash.
    pub root: Hash,
}

impl Checkpoint {
    /// The text that is signed.
    pub fn text(&self) -> String {
        format!("{}\n{}\n{}\n", self.origin, self.size, STANDARD.encode(self.root))
    }

    /// The whole note.
    pub fn note(&self, signatures: &[Signature]) -> String {
        note::write(&self.text(), signatures)
    }

    /// Parses a note; `None` if it is not exact. The caller verifies the signatures.
    pub fn parse(note: &str) -> Option<(Self, Vec<Signature>)> {
        if note.len() > BYTES_MAX {
            return None;
        }
        let (text, signatures) = note::parse(note)?;
        let mut lines = text.strip_suffix('\n')?.split('\n');
        let origin = lines.next().filter(|line| is_name(line, true))?.to_owned();
        let size_text = lines.next()?;
        let size: u64 = size_text.parse().ok()?;
        let root: Hash = STANDARD.decode(lines.next()?).ok()?.try_into().ok()?;
        // The standard allows further lines, but Meridian writes none and rejects them.
        if lines.next().is_some() || size.to_string() != size_text {
            return None;
        }
        Some((Self { origin, size, root }, signatures))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    /// The example of the standard, without its last line, which is of another kind.
    const EXAMPLE: &str = "example.com/behind-the-sofa\n\
        20852163\n\
        CsUYapGGPo4dkMgIAUqom/Xajj7h2fB2MPA3j2jxq2I=\n\
        \n\
        \u{2014} example.com/behind-the-sofa Az3grlgtzPICa5OS8npVmf1Myq/5IZniMp+ZJurmRDeOoRDe4URYN7u5/Zhcyv2q1gGzGku9nTo+zyWE+xeMcTOAYQ8=\n";

    #[test]
    fn the_example_of_the_standard_is_parsed_and_written() {
        let (checkpoint, signatures) = Checkpoint::parse(EXAMPLE).unwrap();
        assert_eq!(checkpoint.origin, "example.com/behind-the-sofa");
        assert_eq!(checkpoint.size, 20_852_163);
        assert_eq!(signatures.len(), 1);
        assert_eq!(checkpoint.note(&signatures), EXAMPLE);
        assert!(EXAMPLE.starts_with(&checkpoint.text()));
    }

    #[test]
    fn malformed_checkpoints_are_rejected() {
        let text = Checkpoint { origin: "o".into(), size: 7, root: [0; 32] }.note(&[]);
        assert!(Checkpoint::parse(&text).is_some());
        let bad = [
            text.replace("7\n", "07\n"),
            text.replace("7\n", "+7\n"),
            text.replace("7\n", "-7\n"),
            text.replace("o\n", "\n"),
            text.replace('=', ""),
            text.replace("AAA=", "AAB="),
            text.replace("\n\n", "\n"),
            text.replace("\n\n", "\nmore\n\n"),
            format!("{text}\u{2014} name\n"),
            format!("{text}\u{2014} name AAAA"),
            format!("{text}-- name AAAA\n"),
            format!("{text}\n"),
        ];
        for bad in bad {
            assert_eq!(Checkpoint::parse(&bad), None, "{bad:?}");
        }
    }

    proptest! {
        #[test]
        fn a_checkpoint_is_unchanged_after_writing_and_parsing(
            size in any::<u64>(),
            root in any::<[u8; 32]>(),
            values in vec(vec(any::<u8>(), 1..80), 0..4),
        ) {
            let checkpoint = Checkpoint { origin: "meridian/1/tenant/2".into(), size, root };
            let signature = |value| Signature { name: "meridian/1".into(), value };
            let signatures: Vec<_> = values.into_iter().map(signature).collect();
            let note = checkpoint.note(&signatures);
            prop_assert_eq!(Checkpoint::parse(&note), Some((checkpoint, signatures)));
        }

        #[test]
        fn invalid_data_never_causes_a_panic(text in "\\PC{0,200}") {
            let _ = Checkpoint::parse(&text);
        }
    }
}
