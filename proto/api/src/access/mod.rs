//! Conversions between `meridian.v1.AccessService` and the domain. Functions with the suffix `_of` convert from
//! messages and may return an error; the others convert to messages.

mod grant;
mod issuer_rules;
mod people;
mod policy;
mod preview;
mod scope;

pub use grant::{
    assignment, assignment_of, assignments, assignments_of, conditions, conditions_of, grant,
    granted_of, role, role_of, verb_of,
};
pub use issuer_rules::{trust_with_rules, trust_with_rules_of};
pub use people::{departure, departure_of, person};
pub use policy::{policy, policy_of, trust, trust_of};
pub use preview::{hints, hints_of, preview, preview_of, previewed};
pub use scope::{network, network_of, networks, networks_of, scope, scope_of};

use meridian_access::change::{Explanation, Holder, HolderList, TokenInfo, UserInfo};
use meridian_access::identity::Subject;
use meridian_access::public::{Public, REQUESTS_PER_SECOND};
use meridian_core::rejection::Rejection;

use super::v1;

/// The maximum number of characters of an invalid value in an error.
const GIVEN_CHARS_MAX: usize = 80;

/// The error for a value that is not a valid `what`.
pub fn malformed(what: &'static str, given: &str) -> Rejection {
    Rejection::AccessMalformed { what, given: given.chars().take(GIVEN_CHARS_MAX).collect() }
}

/// Converts a subject from its message.
pub fn subject_of(subject: Option<v1::Subject>) -> Result<Subject, Rejection> {
    let v1::Subject { kind, name } = subject.ok_or_else(|| malformed("subject", ""))?;
    if name.is_empty() {
        return Err(malformed("name of a subject", &name));
    }
    let name = name.into_boxed_str();
    match v1::SubjectKind::try_from(kind) {
        Ok(v1::SubjectKind::User) => Ok(Subject::User(name)),
        Ok(v1::SubjectKind::Certificate) => Ok(Subject::Certificate(name)),
        Ok(v1::SubjectKind::Jwt) => Ok(Subject::Jwt(name)),
        Ok(v1::SubjectKind::Group) => Ok(Subject::Group(name)),
        Ok(v1::SubjectKind::Token) => Ok(Subject::Token(name)),
        Ok(v1::SubjectKind::Unspecified) | Err(_) => Err(malformed("kind of subject", &name)),
    }
}

/// Converts a subject to its message.
pub fn subject(subject: &Subject) -> v1::Subject {
    let kind = match subject {
        Subject::User(_) => v1::SubjectKind::User,
        Subject::Certificate(_) => v1::SubjectKind::Certificate,
        Subject::Jwt(_) => v1::SubjectKind::Jwt,
        Subject::Group(_) => v1::SubjectKind::Group,
        Subject::Token(_) => v1::SubjectKind::Token,
    };
    v1::Subject { kind: kind.into(), name: subject.name().to_owned() }
}

/// Converts a user to its message.
pub fn user(user: UserInfo) -> v1::User {
    v1::User {
        name: user.name.into(),
        has_password: user.has_password,
        disabled: user.disabled,
        roles: assignments(&user.roles),
    }
}

/// Converts a user from its message.
pub fn user_of(user: v1::User) -> Result<UserInfo, Rejection> {
    Ok(UserInfo {
        name: user.name.into(),
        has_password: user.has_password,
        disabled: user.disabled,
        roles: assignments_of(user.roles)?,
    })
}

/// Converts a token to its message.
pub fn token(token: TokenInfo) -> v1::Token {
    v1::Token {
        id: token.id.into(),
        holder: token.holder.into(),
        roles: assignments(&token.roles),
        issued_unix_ms: token.issued_ms,
        expires_unix_ms: token.expires_ms,
        networks: networks(&token.networks),
        bound_to: token.bound_to.map(String::from).unwrap_or_default(),
        person: token.person.into(),
        issued_by: token.issued_by.into_iter().map(Into::into).collect(),
        unconfirmed: token.is_unconfirmed,
        public: token.public.as_ref().map(public),
    }
}

/// Converts a token from its message.
pub fn token_of(token: v1::Token) -> Result<TokenInfo, Rejection> {
    Ok(TokenInfo {
        id: token.id.into(),
        holder: token.holder.into(),
        roles: assignments_of(token.roles)?,
        issued_ms: token.issued_unix_ms,
        expires_ms: token.expires_unix_ms,
        networks: networks_of(&token.networks)?,
        bound_to: (!token.bound_to.is_empty()).then(|| token.bound_to.into()),
        person: token.person.into(),
        issued_by: token.issued_by.into_iter().map(Into::into).collect(),
        is_unconfirmed: token.unconfirmed,
        public: token.public.map(public_of),
    })
}

/// Converts the purpose of a public token to its message.
pub fn public(public: &Public) -> v1::PublicToken {
    v1::PublicToken {
        application: public.application.to_string(),
        environment: public.environment.to_string(),
        origins: public.origins.iter().map(ToString::to_string).collect(),
        requests_per_second: public.requests_per_second,
    }
}

/// Converts the purpose of a public token from its message.
pub fn public_of(public: v1::PublicToken) -> Public {
    Public {
        application: public.application.into(),
        environment: public.environment.into(),
        origins: public.origins.into_iter().map(Into::into).collect(),
        requests_per_second: match public.requests_per_second {
            0 => REQUESTS_PER_SECOND,
            chosen => chosen,
        },
    }
}

/// Converts the subjects who may do something to their message.
pub fn holder_list(list: HolderList) -> v1::ListHoldersResponse {
    let holders_total = u32::try_from(list.count).unwrap_or(u32::MAX);
    v1::ListHoldersResponse {
        holders: list.holders.into_iter().map(holder).collect(),
        holders_total,
        everybody: list.everybody,
    }
}

fn holder(holder: Holder) -> v1::Holder {
    let verbs = holder.verbs.into_iter().map(|(verb, role)| v1::HeldVerb {
        verb: verb.name().to_owned(),
        role: role.map(String::from).unwrap_or_default(),
    });
    v1::Holder {
        subject: Some(subject(&holder.subject)),
        verbs: verbs.collect(),
        issued_to: holder.issued_to.map(String::from).unwrap_or_default(),
    }
}

/// Converts the subjects who may do something from their message.
pub fn holder_list_of(answer: v1::ListHoldersResponse) -> Result<HolderList, Rejection> {
    let holders = answer.holders.into_iter().map(|holder| {
        let verbs = holder.verbs.into_iter().map(|held| {
            let role = (!held.role.is_empty()).then(|| held.role.into());
            Ok((verb_of(&held.verb)?, role))
        });
        Ok(Holder {
            subject: subject_of(holder.subject)?,
            verbs: verbs.collect::<Result<_, Rejection>>()?,
            issued_to: (!holder.issued_to.is_empty()).then(|| holder.issued_to.into()),
        })
    });
    let holders = holders.collect::<Result<_, Rejection>>()?;
    let (count, everybody) = (answer.holders_total as usize, answer.everybody);
    Ok(HolderList { holders, count, everybody })
}

/// Converts an explained decision to its message.
pub fn explained(explained: &Explanation) -> v1::CanResponse {
    let (role, grant) = match &explained.grant {
        Some((role, grant)) => (String::from(&**role), Some(grant::grant(grant))),
        None => (String::new(), None),
    };
    let through = explained.through.as_ref();
    v1::CanResponse {
        allowed: explained.allowed,
        enforced: explained.enforced,
        why: explained.why.clone(),
        role,
        grant,
        through: through.map(|(holder, _)| subject(holder)),
        assignment: through.map(|(_, held)| assignment(held)),
    }
}

/// Converts an explained decision from its message.
pub fn explained_of(answer: v1::CanResponse) -> Result<Explanation, Rejection> {
    let number = answer.grant.as_ref().map_or(0, |grant| grant.number);
    let grant = match answer.grant {
        Some(grant) => Some((answer.role.into(), granted_of(grant)?.into_grant(number))),
        None => None,
    };
    let through = match (answer.through, answer.assignment) {
        (Some(who), Some(held)) => Some((subject_of(Some(who))?, assignment_of(held)?)),
        _ => None,
    };
    Ok(Explanation {
        allowed: answer.allowed,
        enforced: answer.enforced,
        why: answer.why,
        grant,
        through,
    })
}

#[cfg(test)]
mod tests;
