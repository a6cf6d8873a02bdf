//! Sends a large document as the difference from the text that its observer has (the base).
//!
//! ```text
//!   observer --> base --difference, computed by the first observer--> next base
//!                 '-- one for each text, as long as an observer has that text
//! ```
//!
//! A base contains no secrets: their bytes are overwritten with one that no text contains. Each
//! difference therefore repeats the secrets of its document. Such a difference is computed for
//! each observer, as the document itself is, and is not kept.

use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use meridian_domain::delta::{Delta, Piece};
use meridian_domain::drift::ContentDigest;
use meridian_member::threads::block_in_place;
use meridian_proto::api::v1::{ConfigDifference, ConfigPiece, WatchConfigResponse};
use parking_lot::Mutex;

/// Shorter documents are sent whole. Clients keep texts from 1,024 bytes on, without line feeds.
const BODY_BYTES_MIN: usize = 2_048;
/// Work on longer documents would delay the other tasks of the thread.
const INLINE_BYTES_MAX: usize = 64 << 10;
/// The approximate size of a piece in an event, without its new bytes.
const PIECE_BYTES: usize = 16;
/// The maximum number of differences that a base keeps: a rollout gives it several successors.
const SUCCESSORS_MAX: usize = 4;
/// Never occurs in UTF-8.
const BLANK: u8 = 0xff;

/// How the body of a response reaches the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    Unchanged,
    /// Without line feeds, as JSON in a server-sent event.
    OneLine,
}

/// The bases of all observers of a document.
#[derive(Default)]
pub struct Bases(Mutex<Vec<Weak<Base>>>);

/// Converts the responses for one observer.
pub struct DifferenceEncoder {
    layout: Layout,
    base: Option<Arc<Base>>,
}

struct Base {
    layout: Layout,
    body: Bytes,
    digest: OnceLock<ContentDigest>,
    /// By the digest of the later text. `None` if that text is sent whole.
    successors: tokio::sync::Mutex<Vec<(ContentDigest, Option<ConfigDifference>)>>,
}

impl DifferenceEncoder {
    pub fn new(layout: Layout) -> Self {
        Self { layout, base: None }
    }

    /// The next document is sent whole.
    pub fn forget(&mut self) {
        self.base = None;
    }

    /// Replaces the body by a difference if that is much shorter. `masked` is the same body with
    /// masks in place of secrets.
    pub async fn encode(&mut self, answer: &mut WatchConfigResponse, masked: &[u8], bases: &Bases) {
        let layout = self.layout;
        let mut next = None;
        if let Some(body) = answer.body.as_ref().filter(|body| body.len() >= BODY_BYTES_MIN) {
            let kept = if answer.has_secrets {
                block_if_large(body, || without_secrets(body, masked))
            } else {
                body.clone()
            };
            let kept = next.insert(bases.share(layout, kept));
            answer.difference = match &self.base {
                Some(base) if answer.has_secrets => block_if_large(body, || base.difference(body)),
                Some(base) => base.shared_difference(kept).await,
                None => None,
            };
        }

        if answer.difference.is_some() {
            answer.body = None;
        }
        // A client names its document in use when it resumes, so prepared values are no base.
        if !answer.rollout.as_ref().is_some_and(|rollout| rollout.prepare) {
            self.base = next;
        }
    }
}

impl Layout {
    fn text(self, body: &Bytes) -> Bytes {
        match self {
            Self::Unchanged => body.clone(),
            Self::OneLine => body.iter().copied().filter(|byte| *byte != b'\n').collect(),
        }
    }
}

impl Bases {
    fn share(&self, layout: Layout, body: Bytes) -> Arc<Base> {
        let mut all = self.0.lock();
        let is_same = |base: &Arc<Base>| {
            base.layout == layout
                && base.body.len() == body.len()
                && (base.body.as_ptr() == body.as_ptr() || base.body == body)
        };
        if let Some(base) = all.iter().rev().filter_map(Weak::upgrade).find(is_same) {
            return base;
        }

        let (digest, successors) = Default::default();
        let base = Arc::new(Base { layout, body, digest, successors });
        all.retain(|base| base.strong_count() > 0);
        all.push(Arc::downgrade(&base));
        base
    }
}

impl Base {
    async fn shared_difference(&self, next: &Self) -> Option<ConfigDifference> {
        let mut successors = self.successors.lock().await;
        let digest = *next.digest.get_or_init(|| ContentDigest::of(&next.body));
        if let Some((_, known)) = successors.iter().find(|(known, _)| *known == digest) {
            return known.clone();
        }

        let difference = block_in_place(|| self.difference(&next.body));
        successors.insert(0, (digest, difference.clone()));
        successors.truncate(SUCCESSORS_MAX);
        difference
    }

    /// `None` if it would not save half of the bytes.
    fn difference(&self, body: &Bytes) -> Option<ConfigDifference> {
        let text = self.layout.text(body);
        let delta = Delta::between(&self.layout.text(&self.body), &text);
        let pieces = delta.pieces.into_iter().map(|piece| match piece {
            Piece::Copy { from, length } => {
                ConfigPiece { start: from, length, added: Bytes::new() }
            }
            Piece::New(added) => ConfigPiece { start: 0, length: 0, added },
        });
        let pieces: Vec<_> = pieces.collect();

        let bytes: usize = pieces.iter().map(|piece| PIECE_BYTES + piece.added.len()).sum();
        (bytes < text.len() / 2)
            .then(|| ConfigDifference { pieces, sha256: ContentDigest::of(&text).to_string() })
    }
}

fn block_if_large<T>(body: &[u8], work: impl FnOnce() -> T) -> T {
    if body.len() > INLINE_BYTES_MAX { block_in_place(work) } else { work() }
}

/// Overwrites all that is not in the masked body. Line feeds stay, so that positions do not move
/// in any layout.
fn without_secrets(body: &[u8], masked: &[u8]) -> Bytes {
    let mut delta = Delta::between(masked, body);
    for piece in &mut delta.pieces {
        if let Piece::New(bytes) = piece {
            *bytes = bytes.iter().map(|byte| if *byte == b'\n' { b'\n' } else { BLANK }).collect();
        }
    }
    // Cannot fail, and nothing would be copied from an empty base.
    delta.apply(masked, body.len()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_base_has_no_secrets() {
        let kept = without_secrets(b"a: canary\nb: 1", b"a: ***\nb: 1");
        assert_eq!(kept, b"a: \xff\xff\xff\xff\xff\xff\nb: 1".as_slice());
    }

    #[test]
    fn observers_of_equal_texts_share_their_base() {
        let bases = Bases::default();
        let [one, same, other] =
            ["a", "a", "b"].map(|text| bases.share(Layout::OneLine, text.to_owned().into()));
        assert!(Arc::ptr_eq(&one, &same) && !Arc::ptr_eq(&one, &other));
    }
}
