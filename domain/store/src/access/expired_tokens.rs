//! Removes tokens some time after they have expired.
//!
//! A token that does not exist counts as revoked. So an expired one stays while an answer can
//! depend on it:
//!
//! | it stays if | because |
//! |---|---|
//! | a row of any feature names it | approvals and automatic work continue with its permissions |
//! | it has issued a token that stays | its permissions limit that token |
//! | it has no [`Origin`](super::token::Origin) | records of its time do not name its holder |
//!
//! Rows are searched as bytes, so a new feature needs no entry here unless it compresses its
//! actors. An expired token cannot act, so the result of a search stays true without a guard.

use std::collections::BTreeSet;

use meridian_access::description::Description;
use meridian_access::document::{self, Location};
use meridian_access::identity::Subject;
use meridian_access::request::{Call, LeaderWrite};
use meridian_access::token::Token;
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::Range;
use meridian_core::limits;
use meridian_core::rejection::Rejection;
use meridian_core::time::DAY_MS;
use meridian_core::txn::Txn;
use meridian_core::verb::Verb;
use meridian_core::view::View;

/// How long an expired token is listed, so that an operator finds out why a program is locked out.
pub const KEPT_MS: u64 = 30 * DAY_MS;

/// The most tokens in one write: its audit record names so many rows.
const REMOVED_MAX: usize = 32;
/// The number of rows that are read at once.
const PAGE_ROWS: i64 = 256;
/// What precedes the id in the text of an actor.
const ACTOR_PREFIX: &[u8] = b"token:";

type Ids = BTreeSet<Box<str>>;

/// Removes some of the tokens that [`removals`] has found.
#[derive(Clone, Debug)]
pub struct RemoveTokens(Vec<Box<str>>);

impl LeaderWrite for RemoveTokens {
    const VERB: Verb = Verb::AuthWrite;

    fn describe(&self) -> Description {
        Description::new("remove expired tokens")
    }

    fn is_heavy(&self) -> bool {
        false
    }

    fn plan(&self, _: Call<'_>) -> Result<Txn, Rejection> {
        let rows = self.0.iter().map(|id| Location::token(id));
        Ok(Txn { success: rows.map(|row| row.space.delete(row.key)).collect(), ..Txn::default() })
    }
}

/// The writes that are due in a tenant. This can read all its rows except raw keys.
pub fn removals(view: &dyn View, now_ms: u64) -> Result<Vec<RemoveTokens>, Rejection> {
    let mut unused = Ids::new();
    document::each(view, Location::tokens(), |_, token: Token| {
        if token.origin.is_some() && !token.is_alive(now_ms.saturating_sub(KEPT_MS)) {
            unused.insert(token.id);
        }
        Ok(())
    })?;
    if unused.is_empty() {
        return Ok(vec![]);
    }

    let spaces = (0..=u8::MAX).map(Space).filter(|space| space.kind().is_some());
    for space in spaces.filter(|space| !matches!(*space, Space::RAW | Space::CREDENTIALS)) {
        keep_named(view, space, &mut unused)?;
    }
    keep_issuers(view, &mut unused)?;

    let unused = Vec::from_iter(unused);
    Ok(unused.chunks(REMOVED_MAX).map(|ids| RemoveTokens(ids.to_vec())).collect())
}

/// Takes the tokens that the rows of a space name out of `unused`.
fn keep_named(view: &dyn View, space: Space, unused: &mut Ids) -> Result<(), Rejection> {
    // Nothing marks the end of an id in a row.
    let lengths: BTreeSet<usize> = unused.iter().map(|id| id.len()).collect();

    let mut page = Range { limit: PAGE_ROWS, ..Range::of(space, KeyRange::all()) };
    while !unused.is_empty() {
        let found = view.range(&page)?;
        for rest in found.kvs.iter().flat_map(|row| after_prefixes(&row.value)) {
            let ids = lengths.iter().filter_map(|length| str::from_utf8(rest.get(..*length)?).ok());
            for id in ids {
                unused.remove(id);
            }
        }

        let Some(last) = found.kvs.last().filter(|_| found.more) else { break };
        page.range.start = [&last.key[..], b"\0"].concat().into();
    }
    Ok(())
}

/// The rest of a value after each [`ACTOR_PREFIX`].
fn after_prefixes(value: &[u8]) -> impl Iterator<Item = &[u8]> {
    (0..value.len()).filter_map(|at| value.get(at..)?.strip_prefix(ACTOR_PREFIX))
}

/// Takes the tokens out of `unused` whose permissions limit a remaining one.
fn keep_issuers(view: &dyn View, unused: &mut Ids) -> Result<(), Rejection> {
    let mut needed = Ids::new();
    document::each(view, Location::tokens(), |_, token: Token| {
        if !unused.contains(&token.id) {
            needed.extend(issuing_tokens(&token));
        }
        Ok(())
    })?;

    // A program that replaces its own token makes an endless chain. Permissions follow it this far.
    for _ in 0..limits::TOKEN_ISSUERS_MAX {
        for id in std::mem::take(&mut needed) {
            if unused.remove(&id) {
                needed.extend(document::token(view, &id)?.iter().flat_map(issuing_tokens));
            }
        }
    }
    Ok(())
}

fn issuing_tokens(token: &Token) -> impl Iterator<Item = Box<str>> {
    let subjects = token.limit().into_iter().flat_map(|limit| &limit.subjects);
    subjects.filter_map(|subject| match subject {
        Subject::Token(id) => Some(id.clone()),
        _ => None,
    })
}
