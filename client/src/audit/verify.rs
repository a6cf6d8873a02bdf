//! Offline verification of export files.
//!
//! | check | detects |
//! |---|---|
//! | each record against its leaf hash | a changed record, by its index |
//! | the order of the records | a removed, inserted, moved or duplicated record |
//! | the root at each checkpoint and at the end | leaves that were changed together with their records |
//! | signatures with the trusted keys | forged checkpoints |
//! | checkpoints from outside of the cluster | a trail that was rewritten with the signing keys of the cluster |
//! | the checksum of the file | all other changes |
//!
//! A checkpoint of an earlier cluster is accepted if the tree begins with its records: the trail of a restored cluster continues
//! under another name.
//!
//! By default the keys are taken from the file itself, so a forger could use their own keys. Pass trusted keys or a
//! checkpoint that were stored elsewhere.

use std::collections::BTreeMap;
use std::io::Read;

use aws_lc_rs::signature::{ED25519, UnparsedPublicKey};
use meridian_api::export::{ExportError, Frame, Head, Reader};
use meridian_api::record::audit::decode;
use meridian_audit::checkpoint::Checkpoint;
use meridian_audit::continuation::Continuation;
use meridian_audit::tree::Hash;
use meridian_audit::verifier_key::{VerifierKey, signers};
use meridian_audit::verify::{VerificationError, Verifier};

/// Trusted keys and checkpoints from other sources.
#[derive(Clone, Debug, Default)]
pub struct Trust {
    /// Trusted keys. If empty, the keys in the file are used.
    pub keys: Vec<VerifierKey>,
    /// Checkpoints that were stored outside of the cluster.
    pub checkpoints: Vec<Checkpoint>,
}

/// The result of a successful verification.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verified {
    /// The header of the file.
    pub head: Head,
    /// Number of records with a body.
    pub records: u64,
    /// Number of pruned records, of which only the leaf hash is left.
    pub pruned: u64,
    /// Number of valid checkpoints in the file.
    pub checkpoints: u64,
    /// Size of the largest checkpoint with a trusted signature, which covers all records before it. `None` if there is
    /// no signature.
    pub signed: Option<u64>,
    /// Names of the signing keys.
    pub signers: Vec<String>,
    /// The names in the signatures of the newest checkpoint, if no trusted key is among them. These
    /// signatures are not verified.
    pub untrusted_signers: Vec<String>,
    /// Whether the keys were taken from the file.
    pub keys_of_its_own: bool,
    /// Sizes of the outside checkpoints that match.
    pub outside: Vec<u64>,
    /// Sizes of the outside checkpoints that could not be compared, because the file does not contain their position.
    pub unreached: Vec<u64>,
    /// The earlier names of the tree, according to its records: a restored cluster has a new name.
    pub continues: Vec<String>,
    /// The earliest and latest time of a record, in milliseconds since the Unix epoch.
    pub stamps_ms: Option<(u64, u64)>,
    /// The root after the last record.
    pub root: Hash,
}

/// The former name of [`InvalidExport`].
#[deprecated(note = "renamed to `InvalidExport`")]
pub type Unverified = InvalidExport;

/// Why an export file is invalid.
#[derive(Debug, thiserror::Error)]
pub enum InvalidExport {
    /// The file is damaged.
    #[error(transparent)]
    Damaged(#[from] ExportError),
    /// A record or checkpoint does not match.
    #[error(transparent)]
    Misfit(#[from] VerificationError),
    /// The file contains an invalid key.
    #[error("{text:?} is not a verifier key")]
    Key {
        /// The invalid text.
        text: String,
    },
    /// The file contains an invalid checkpoint.
    #[error("cannot parse the checkpoint at size {at}")]
    Checkpoint {
        /// Number of records before the checkpoint.
        at: u64,
    },
    /// A signature is invalid.
    #[error("the checkpoint of size {size} has an invalid signature")]
    Signature {
        /// Size of the checkpoint.
        size: u64,
    },
    /// No trusted key has signed a checkpoint.
    #[error("the checkpoint of size {size} is not signed with a trusted key")]
    Stranger {
        /// Size of the checkpoint.
        size: u64,
    },
    /// An outside checkpoint has a different root.
    #[error(
        "the outside checkpoint of size {size} has a different root than the file: records before it were changed. The \
         trail was rewritten"
    )]
    Outside {
        /// Size of the checkpoint.
        size: u64,
    },
    /// An outside checkpoint belongs to another tree, which this one does not continue.
    #[error(
        "the outside checkpoint belongs to {found:?}, the file to {expected:?}, and no record says that this trail continues it"
    )]
    Elsewhere {
        /// The tree of the file.
        expected: String,
        /// The tree of the checkpoint.
        found: String,
    },
}

/// Whether an Ed25519 signature is valid.
pub fn signature_is_valid(public: &[u8; 32], text: &[u8], signature: &[u8; 64]) -> bool {
    UnparsedPublicKey::new(&ED25519, public).verify(text, signature).is_ok()
}

/// The former name of [`signature_is_valid`].
#[deprecated(note = "renamed to `signature_is_valid`")]
pub fn holds(public: &[u8; 32], text: &[u8], signature: &[u8; 64]) -> bool {
    signature_is_valid(public, text, signature)
}

/// Verifies an export file. Calls `progress` regularly with the numbers of records and bytes verified so far.
pub fn file(
    from: impl Read,
    trust: &Trust,
    progress: &mut dyn FnMut(u64, u64),
) -> Result<Verified, InvalidExport> {
    let mut reader = Reader::open(from)?;
    let Some(Frame::Head(head)) = reader.next_frame()? else {
        return Err(ExportError::NotAnExport.into());
    };
    let mut check = Check::begin(head, trust)?;
    check.outside()?;
    while let Some(frame) = reader.next_frame()? {
        check.process(frame)?;
        let done = check.walk.records() + check.walk.pruned_records();
        if done.is_multiple_of(4_096) {
            progress(done, reader.at());
        }
    }
    check.finish()
}

/// The state of a verification.
struct Check {
    head: Head,
    walk: Verifier,
    known: Vec<VerifierKey>,
    keys_of_its_own: bool,
    /// Outside checkpoints by size. There may be several of the same size.
    held: BTreeMap<u64, Vec<Checkpoint>>,
    matched: Vec<u64>,
    /// Outside checkpoints of trees with another name that have a different root. It is an error only if the tree continues one of
    /// them, or if it is of another cluster; later records say it.
    different: Vec<Checkpoint>,
    continues: Vec<Continuation>,
    signed: Option<u64>,
    signers: Vec<String>,
    untrusted_signers: Vec<String>,
}

impl Check {
    fn begin(head: Head, trust: &Trust) -> Result<Self, InvalidExport> {
        let subtrees = head.subtrees.clone();
        let walk = Verifier::start(&head.origin, head.tenant, head.from, subtrees)?;
        let mut held: BTreeMap<u64, Vec<Checkpoint>> = BTreeMap::new();
        for checkpoint in &trust.checkpoints {
            held.entry(checkpoint.size).or_default().push(checkpoint.clone());
        }
        Ok(Self {
            head,
            walk,
            known: trust.keys.clone(),
            keys_of_its_own: trust.keys.is_empty(),
            held,
            matched: vec![],
            different: vec![],
            continues: vec![],
            signed: None,
            signers: vec![],
            untrusted_signers: vec![],
        })
    }

    fn process(&mut self, frame: Frame) -> Result<(), InvalidExport> {
        match frame {
            Frame::Key(text) => {
                let key = VerifierKey::parse(&text).ok_or(InvalidExport::Key { text })?;
                if self.keys_of_its_own {
                    self.known.push(key);
                }
            }
            Frame::Record { index, leaf, bytes } => {
                self.walk.record(index, &leaf, &bytes)?;
                let record = decode(&bytes).map_err(|error| VerificationError::Unreadable {
                    index,
                    what: error.to_string(),
                })?;
                self.walk.check_content(index, &record)?;
                self.continues.extend(Continuation::of(&record));
                self.outside()?;
            }
            Frame::Pruned { index, leaf } => {
                self.walk.pruned(index, &leaf)?;
                self.outside()?;
            }
            Frame::Checkpoint(note) => self.checkpoint(&note)?,
            Frame::Head(_) | Frame::End => {}
        }
        Ok(())
    }

    fn checkpoint(&mut self, note: &str) -> Result<(), InvalidExport> {
        let at = self.walk.size();
        let parsed = Checkpoint::parse(note).ok_or(InvalidExport::Checkpoint { at })?;
        self.walk.checkpoint(&parsed.0)?;
        let size = parsed.0.size;
        let (valid, invalid) = signers(&parsed, &self.known, &signature_is_valid);
        if invalid {
            return Err(InvalidExport::Signature { size });
        }
        if valid.is_empty() {
            self.untrusted_signers = parsed.1.into_iter().map(|line| line.name).collect();
            // With given keys, a checkpoint may be signed only by members whose keys are not among them. At least one
            // checkpoint must have a trusted signature, see `finish`.
            return if self.keys_of_its_own {
                Err(InvalidExport::Stranger { size })
            } else {
                Ok(())
            };
        }
        self.signed = Some(size);
        self.untrusted_signers.clear();
        for key in valid {
            if !self.signers.contains(&key.name) {
                self.signers.push(key.name.clone());
            }
        }
        Ok(())
    }

    /// Compares the outside checkpoints of the current size with the tree.
    fn outside(&mut self) -> Result<(), InvalidExport> {
        if self.held.is_empty() {
            return Ok(());
        }
        let size = self.walk.size();
        let Some(held) = self.held.remove(&size) else {
            return Ok(());
        };
        let root = self.walk.root();
        let (same, different): (Vec<_>, Vec<_>) =
            held.into_iter().partition(|checkpoint| checkpoint.root == root);
        if different.iter().any(|checkpoint| checkpoint.origin == self.head.origin) {
            return Err(InvalidExport::Outside { size });
        }
        self.different.extend(different);
        if !same.is_empty() {
            self.matched.push(size);
        }
        Ok(())
    }

    /// Checks the outside checkpoints with another name whose records are not at the beginning of this tree, as far as known.
    fn check_other_names(&self) -> Result<(), InvalidExport> {
        let unreached = self.held.values().flatten();
        let unreached = unreached.filter(|checkpoint| checkpoint.origin != self.head.origin);
        for checkpoint in self.different.iter().chain(unreached) {
            let Checkpoint { origin, size, .. } = checkpoint;
            let is_earlier =
                |earlier: &Continuation| earlier.origin == *origin && earlier.size >= *size;
            if !self.continues.iter().any(is_earlier) {
                let (expected, found) = (self.head.origin.clone(), origin.clone());
                return Err(InvalidExport::Elsewhere { expected, found });
            }
        }
        match self.different.first() {
            Some(checkpoint) => Err(InvalidExport::Outside { size: checkpoint.size }),
            None => Ok(()),
        }
    }

    fn finish(self) -> Result<Verified, InvalidExport> {
        let (size, root) = (self.walk.size(), self.walk.root());
        if size != self.head.to || root != self.head.root {
            let first = self.walk.verified_size();
            let last = self.head.to.saturating_sub(1).max(first);
            let size = self.head.to;
            return Err(VerificationError::Root { size, first, last }.into());
        }
        self.check_other_names()?;
        if self.signed.is_none() && !self.keys_of_its_own && self.walk.checkpoints() > 0 {
            let size = self.walk.verified_size();
            return Err(InvalidExport::Stranger { size });
        }
        Ok(Verified {
            records: self.walk.records(),
            pruned: self.walk.pruned_records(),
            checkpoints: self.walk.checkpoints(),
            signed: self.signed,
            signers: self.signers,
            untrusted_signers: self.untrusted_signers,
            keys_of_its_own: self.keys_of_its_own,
            outside: self.matched,
            unreached: self.held.into_keys().collect(),
            continues: self.continues.into_iter().map(|earlier| earlier.origin).collect(),
            stamps_ms: self.walk.stamps_ms(),
            root,
            head: self.head,
        })
    }
}
