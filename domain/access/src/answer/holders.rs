//! Who may do something: the subjects with a permission, for people who look for somebody to ask.
//!
//! ```text
//!   users, bindings, tokens --their assignments--> compiled permissions --verbs on the target--> holders
//! ```
//!
//! Most subjects share a few sets of roles, so each set is compiled once.

use meridian_core::caller::AuthMethod;
use meridian_core::limits::HOLDERS_MAX;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Requirement, Target};
use meridian_core::verb::Verb;
use meridian_core::view::View;

use crate::change::{Holder, HolderList};
use crate::compile::compile_assignments;
use crate::decide::{Decision, decide, is_allowed};
use crate::document::{self, Location};
use crate::identity::{Binding, Identity, IdentityKind, Subject};
use crate::principal::Principal;
use crate::query;
use crate::role::Assignment;
use crate::token::Token;
use crate::user::User;

/// The number of sets of roles whose permissions are remembered.
const REMEMBERED_MAX: usize = 256;

/// Each verb that is allowed, with the role that contains it.
type Held = Vec<(Verb, Option<Box<str>>)>;

/// The subjects with at least one of the verbs.
pub(super) fn holders(
    view: &dyn View,
    principal: &Principal,
    question: &query::Holders,
) -> Result<HolderList, Rejection> {
    let sees_roles = match principal {
        Principal::Anonymous | Principal::System => true,
        Principal::Caller(caller) => {
            let all = Requirement::new(Verb::PolicyRead, Target::Tenant);
            is_allowed(&caller.rights, &[all])
        }
    };
    let everybody = !document::auth_state(view)?.enabled;
    let found = HolderList { everybody, ..HolderList::default() };
    let mut search = Search { view, question, sees_roles, remembered: vec![], found };
    document::each(view, Location::users(), |_, user: User| {
        let roles = if user.disabled { vec![] } else { user.roles };
        search.add(Subject::User(user.name), None, roles)
    })?;
    document::each(view, Location::bindings(), |key, binding: Binding| {
        let subject = Location::subject(key).ok_or(Rejection::AccessUnreadable)?;
        search.add(subject, None, binding.roles)
    })?;
    document::each(view, Location::tokens(), |_, token: Token| {
        let is_alive = question.at.now_ms.is_some_and(|now| token.is_alive(now));
        let is_alive = is_alive && crate::person::lapse_of_holder(view, &token)?.is_none();
        let roles = if is_alive { token.roles } else { vec![] };
        search.add(Subject::Token(token.id), Some(token.holder), roles)
    })?;
    Ok(search.found)
}

struct Search<'a> {
    view: &'a dyn View,
    question: &'a query::Holders,
    sees_roles: bool,
    remembered: Vec<(AuthMethod, Vec<Assignment>, Held)>,
    found: HolderList,
}

impl Search<'_> {
    fn add(
        &mut self,
        subject: Subject,
        issued_to: Option<Box<str>>,
        roles: Vec<Assignment>,
    ) -> Result<(), Rejection> {
        if roles.is_empty() {
            return Ok(());
        }
        let verbs = self.held(&subject, roles)?;
        if verbs.is_empty() {
            return Ok(());
        }
        self.found.count += 1;
        if self.found.holders.len() < HOLDERS_MAX {
            self.found.holders.push(Holder { subject, issued_to, verbs });
        }
        Ok(())
    }

    /// The verbs that a subject has with these roles.
    fn held(&mut self, subject: &Subject, roles: Vec<Assignment>) -> Result<Held, Rejection> {
        let (kind, method) = match subject {
            Subject::User(_) => (IdentityKind::User, AuthMethod::Password),
            Subject::Certificate(_) => (IdentityKind::Certificate, AuthMethod::Certificate),
            Subject::Jwt(_) | Subject::Group(_) => (IdentityKind::Jwt, AuthMethod::Jwt),
            Subject::Token(_) => (IdentityKind::Token, AuthMethod::Token),
        };
        let mut remembered = self.remembered.iter();
        if let Some((.., held)) = remembered.find(|(by, same, _)| *by == method && *same == roles) {
            return Ok(held.clone());
        }
        let named = Identity::user(self.view.tenant().id, subject.name());
        let identity = Identity { kind, auth_method: method, ..named };
        let held = match compile_assignments(self.view, &identity, &roles, &self.question.at) {
            Ok(rights) => {
                let verbs = self.question.verbs.iter();
                let held = verbs.filter_map(|verb| {
                    let others = self.question.revealed_at.iter().filter(|_| *verb == Verb::Reveal);
                    let by = [&self.question.on].into_iter().chain(others).find_map(|target| {
                        let required = [Requirement::new(*verb, target.clone())];
                        match decide(&rights, &required, Some(self.view)) {
                            Decision::Allowed { by } => Some(by),
                            Decision::Denied { .. } => None,
                        }
                    })?;
                    let role = by.filter(|_| self.sees_roles).map(|by| Box::<str>::from(&*by.role));
                    Some((*verb, role))
                });
                held.collect()
            }
            // The subject cannot sign in, or all of its requests are rejected.
            Err(Rejection::PermissionDenied | Rejection::AccessTooLarge { .. }) => vec![],
            Err(error) => return Err(error),
        };
        if self.remembered.len() < REMEMBERED_MAX {
            self.remembered.push((method, roles, held.clone()));
        }
        Ok(held)
    }
}
