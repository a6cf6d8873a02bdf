//! What the commands say about the consequences of disabling or deleting a person.

use meridian_client::access::{Departure, Fate, TokenFate};
use meridian_domain::access::known_identity::KnownIdentity;
use meridian_domain::shell;
use serde_json::{Value, json};

use crate::out::plain;

/// One line for each token, identity and piece of work that needs attention. The same lines serve the preview and the answer.
pub(super) fn lines(departure: &Departure) -> Vec<String> {
    let mut lines = vec![];
    if departure.is_unknown {
        lines.push(
            "nobody who has used this tenant matches this name; it locks out only those who sign in with it later. \
             `meridian access user list` shows everybody"
                .to_owned(),
        );
    }
    for known in &departure.remaining {
        lines.push(format!(
            "{} is the same person, and keeps working: {}",
            name(known),
            disable(known)
        ));
    }
    for known in &departure.probable {
        lines.push(format!(
            "{} may be the same person, and keeps working; if so: {}",
            name(known),
            disable(known)
        ));
    }

    lines.extend(departure.tokens.iter().map(token));
    let more = departure.tokens_count.saturating_sub(departure.tokens.len());
    if more > 0 {
        lines.push(format!(
            "they hold or issued {more} more tokens; see `meridian access token list`"
        ));
    }
    lines.extend(departure.work.iter().cloned());
    lines.iter().map(|line| plain(line)).collect()
}

fn token(token: &TokenFate) -> String {
    let TokenFate { id, holder, fate } = token;
    let replace = format!("replace it, then `meridian access token revoke {id}`");
    let what = match fate {
        Fate::Stops => "stops working, because it has only the permissions of its issuer: give the holder a new one".to_owned(),
        Fate::Narrows => format!("loses the permissions that depend on its issuer, and keeps the others. They have seen it: {replace}"),
        Fate::Continues => format!("keeps working, and they have seen it: {replace}"),
        Fate::Ends => "ends with its holder".to_owned(),
    };
    format!("token {id} for {holder} {what}")
}

fn name(known: &KnownIdentity) -> String {
    match &*known.display_name {
        "" => known.identity.to_string(),
        shown => format!("{shown} ({})", known.identity),
    }
}

fn disable(known: &KnownIdentity) -> String {
    format!("`meridian access user disable {}`", shell::quote(&known.identity))
}

pub(super) fn to_json(departure: &Departure) -> Value {
    let identities = |all: &[KnownIdentity]| -> Vec<Value> {
        all.iter()
            .map(|known| json!({"identity": known.identity, "display_name": known.display_name}))
            .collect()
    };
    let token = |token: &TokenFate| json!({"id": token.id, "holder": token.holder, "fate": token.fate.name()});
    json!({
        "tokens": departure.tokens.iter().map(token).collect::<Vec<_>>(),
        "tokens_count": departure.tokens_count,
        "remaining_identities": identities(&departure.remaining),
        "probable_identities": identities(&departure.probable),
        "pending_work": departure.work,
        "nobody_matches": departure.is_unknown,
    })
}
