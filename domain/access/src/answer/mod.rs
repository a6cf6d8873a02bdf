//! The reads of the access rules: the permissions they require, and their answers.

mod departure;
mod explain;
mod holders;
mod inherited_secrets;
mod managed;
mod people;
mod preview;
mod untrusted;

use bytes::Bytes;
use meridian_core::key::{KeyRange, RangeEnd};
use meridian_core::kv::{KeyValue, Order, Range};
use meridian_core::limits;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Requirement, Requirements, Target};
use meridian_core::verb::Verb;
use meridian_core::view::View;

use crate::builtin;
use crate::change::{
    AccessHint, CallerInfo, Explanation, HolderList, Preview, TokenInfo, UserInfo,
};
use crate::decide::is_allowed;
use crate::document::{self, Document, Location};
use crate::identity::{Binding, Identity, IdentityKind, Subject};
use crate::issuer_rules::RulesByIssuer;
use crate::policy::Policy;
use crate::principal::{Caller, Principal};
use crate::query::{self, AuthStatus, Page, PageStart};
use crate::request::{Call, Read, Required};
use crate::role::{Assignment, Role};
use crate::token::Token;
use crate::trust::Trust;
use crate::user::User;

/// The number of entries after which a search returns a page, even if it has found fewer than requested.
const EXAMINED_MAX: usize = 50_000;

/// Requires a permission on the whole tenant.
fn on_tenant(verb: Verb) -> Requirements {
    Requirements::from_iter([Requirement::new(verb, Target::Tenant)])
}

/// The name of the caller, if it is a user.
fn user_name(caller: Option<&Caller>) -> Option<&str> {
    let identity = caller.map(|caller| &*caller.identity);
    let user = identity.filter(|identity| identity.kind == IdentityKind::User);
    user.map(|user| &*user.name)
}

impl Read for query::Status {
    type Answer = AuthStatus;

    /// Clients ask this before they log in.
    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(Requirements::new())
    }

    fn answer(&self, call: Call<'_>) -> Result<AuthStatus, Rejection> {
        Ok(AuthStatus {
            state: document::auth_state(call.view)?,
            rules_revision: call.view.rules_revision(),
        })
    }
}

impl Read for query::Users {
    type Answer = Vec<Box<str>>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(on_tenant(Verb::AuthRead))
    }

    fn answer(&self, call: Call<'_>) -> Result<Vec<Box<str>>, Rejection> {
        let users = document::list::<User>(call.view, &Location::users())?;
        Ok(users.into_iter().map(|user| user.name).collect())
    }
}

impl Read for query::User {
    type Answer = Vec<Assignment>;

    /// Users may see their own roles.
    fn required_permissions(&self, _: &dyn View, caller: Option<&Caller>) -> Required {
        if user_name(caller) == Some(&*self.0) {
            return Ok(Requirements::new());
        }
        Ok(on_tenant(Verb::AuthRead))
    }

    fn answer(&self, call: Call<'_>) -> Result<Vec<Assignment>, Rejection> {
        let user = document::user(call.view, &self.0)?;
        Ok(user.ok_or(Rejection::UserNotFound)?.roles)
    }
}

impl Read for query::Roles {
    type Answer = Vec<Box<str>>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(on_tenant(Verb::PolicyRead))
    }

    fn answer(&self, call: Call<'_>) -> Result<Vec<Box<str>>, Rejection> {
        let roles = document::list::<Role>(call.view, &Location::roles())?;
        Ok(roles.into_iter().map(|role| role.name).collect())
    }
}

impl Read for query::Role {
    type Answer = Role;

    /// Users may see the definition of a role while they have all of it, and administrators the grants that they manage.
    fn required_permissions(&self, view: &dyn View, caller: Option<&Caller>) -> Required {
        if self.is_held(caller) {
            return Ok(Requirements::new());
        }
        if let Some(caller) = caller.filter(|caller| managed::sees_part(caller))
            && let Some(role) = document::role(view, &self.0)?
            && managed::part(view, caller, role).is_some()
        {
            return Ok(Requirements::new());
        }
        Ok(on_tenant(Verb::PolicyRead))
    }

    fn answer(&self, call: Call<'_>) -> Result<Role, Rejection> {
        let role = document::role(call.view, &self.0)?.or_else(|| builtin_role(&self.0));
        let role = match call.principal {
            Principal::Caller(caller)
                if !self.is_held(Some(caller)) && managed::sees_part(caller) =>
            {
                role.and_then(|role| managed::part(call.view, caller, role))
            }
            _ => role,
        };
        role.ok_or(Rejection::RoleNotFound)
    }
}

impl query::Role {
    /// Whether the caller is a user with all permissions of the role.
    fn is_held(&self, caller: Option<&Caller>) -> bool {
        let has_role = caller.is_some_and(|caller| caller.rights.has_role(&self.0));
        user_name(caller).is_some() && has_role
    }
}

impl Read for query::Binding {
    type Answer = Vec<Assignment>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(on_tenant(Verb::PolicyRead))
    }

    fn answer(&self, call: Call<'_>) -> Result<Vec<Assignment>, Rejection> {
        document::assignments(call.view, &self.0)
    }
}

impl Read for query::Tokens {
    type Answer = Vec<TokenInfo>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(on_tenant(Verb::AuthRead))
    }

    fn answer(&self, call: Call<'_>) -> Result<Vec<TokenInfo>, Rejection> {
        let tokens = document::list::<Token>(call.view, &Location::tokens())?;
        Ok(tokens.into_iter().map(Into::into).collect())
    }
}

impl Read for query::Policy {
    type Answer = Policy;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(on_tenant(Verb::PolicyRead))
    }

    fn answer(&self, call: Call<'_>) -> Result<Policy, Rejection> {
        document::policy(call.view)
    }
}

impl Read for query::ChildEnvironments {
    type Answer = bool;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(on_tenant(Verb::PolicyRead))
    }

    fn answer(&self, call: Call<'_>) -> Result<bool, Rejection> {
        document::includes_child_environments(call.view)
    }
}

impl Read for query::SecondPerson {
    type Answer = bool;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(on_tenant(Verb::PolicyRead))
    }

    fn answer(&self, call: Call<'_>) -> Result<bool, Rejection> {
        document::requires_second_person(call.view)
    }
}

impl Read for query::TrustWithRules {
    type Answer = (Trust, RulesByIssuer);

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(on_tenant(Verb::AuthRead))
    }

    fn answer(&self, call: Call<'_>) -> Result<Self::Answer, Rejection> {
        Ok((document::trust(call.view)?, document::issuer_rules(call.view)?))
    }
}

impl Read for query::Trust {
    type Answer = Trust;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(on_tenant(Verb::AuthRead))
    }

    fn answer(&self, call: Call<'_>) -> Result<Trust, Rejection> {
        document::trust(call.view)
    }
}

impl Read for query::RolePage {
    type Answer = Page<Role>;

    /// Administrators of a part see the grants that they manage.
    fn required_permissions(&self, _: &dyn View, caller: Option<&Caller>) -> Required {
        if caller.is_some_and(managed::sees_part) {
            return Ok(Requirements::new());
        }
        Ok(on_tenant(Verb::PolicyRead))
    }

    fn answer(&self, call: Call<'_>) -> Result<Page<Role>, Rejection> {
        let (kvs, next) = page(call.view, &Location::roles(), &self.0, name_in_key)?;
        let mut rows = vec![];
        if self.0.after.is_empty() {
            let names = builtin::ROLES.iter();
            let names = names.map(|role| [builtin::RESERVED_PREFIX, role.name].concat());
            let names = names.filter(|name| self.0.selects(name));
            rows.extend(names.filter_map(|name| builtin::role(&name)));
        }
        let stored = decoded::<Role>(&kvs)?;
        match call.principal {
            Principal::Caller(caller) if managed::sees_part(caller) => {
                let roles = stored.into_iter();
                rows.extend(roles.filter_map(|role| managed::part(call.view, caller, role)));
            }
            _ => rows.extend(stored),
        }
        Ok(Page { rows, next })
    }
}

impl Read for query::UserPage {
    type Answer = Page<UserInfo>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(on_tenant(Verb::AuthRead))
    }

    fn answer(&self, call: Call<'_>) -> Result<Page<UserInfo>, Rejection> {
        let (kvs, next) = page(call.view, &Location::users(), &self.0, name_in_key)?;
        let users = decoded::<User>(&kvs)?;
        Ok(Page { rows: users.into_iter().map(Into::into).collect(), next })
    }
}

impl Read for query::BindingPage {
    type Answer = Page<(Subject, Vec<Assignment>)>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(on_tenant(Verb::PolicyRead))
    }

    fn answer(&self, call: Call<'_>) -> Result<Self::Answer, Rejection> {
        let (kvs, next) = page(call.view, &Location::bindings(), &self.0, subject_name)?;
        let mut rows = vec![];
        for (kv, binding) in kvs.iter().zip(decoded::<Binding>(&kvs)?) {
            let subject = Location::subject(&kv.key).ok_or(Rejection::AccessUnreadable)?;
            rows.push((subject, binding.roles));
        }
        Ok(Page { rows, next })
    }
}

impl Read for query::TokenPage {
    type Answer = Page<TokenInfo>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(on_tenant(Verb::AuthRead))
    }

    fn answer(&self, call: Call<'_>) -> Result<Page<TokenInfo>, Rejection> {
        let (kvs, next) = page(call.view, &Location::tokens(), &self.0, holder)?;
        let tokens = decoded::<Token>(&kvs)?;
        Ok(Page { rows: tokens.into_iter().map(Into::into).collect(), next })
    }
}

impl Read for query::WhoAmI {
    type Answer = CallerInfo;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        let authenticated = Requirement::new(Verb::AuthRead, Target::Authenticated);
        Ok(Requirements::from_iter([authenticated]))
    }

    fn answer(&self, call: Call<'_>) -> Result<CallerInfo, Rejection> {
        let Principal::Caller(caller) = call.principal else {
            return Ok(CallerInfo::default());
        };
        let mut roles = vec![];
        for subject in caller.identity.subjects() {
            for assignment in document::assignments(call.view, &subject)? {
                roles.push((subject.clone(), assignment));
            }
        }
        Ok(CallerInfo {
            identity: Some((*caller.identity).clone()),
            roles,
            until_ms: caller.rights.valid_until_ms(),
        })
    }
}

impl Read for query::Explain {
    type Answer = Explanation;

    fn required_permissions(&self, _: &dyn View, caller: Option<&Caller>) -> Required {
        // A question can name groups. Those of others reveal what their members may do.
        let is_same = |identity: &Identity| {
            let mut groups = self.identity.groups.iter();
            identity.kind == self.identity.kind
                && identity.name == self.identity.name
                && groups.all(|group| identity.groups.contains(group))
        };
        // The answer names roles and grants, which only callers with `policy.read` may see.
        let target = if caller.is_some_and(|caller| is_same(&caller.identity)) {
            Target::Authenticated
        } else {
            Target::Tenant
        };
        Ok(Requirements::from_iter([Requirement::new(Verb::PolicyRead, target)]))
    }

    fn answer(&self, call: Call<'_>) -> Result<Explanation, Rejection> {
        explain::explain(call.view, self)
    }
}

impl Read for query::ExplainAll {
    type Answer = Vec<Explanation>;

    fn required_permissions(&self, view: &dyn View, caller: Option<&Caller>) -> Required {
        let mut required = Requirements::new();
        for question in &self.0 {
            for permission in Read::required_permissions(question, view, caller)? {
                if !required.contains(&permission) {
                    required.push(permission);
                }
            }
        }
        Ok(required)
    }

    fn answer(&self, call: Call<'_>) -> Result<Self::Answer, Rejection> {
        let questions = self.0.iter();
        questions.map(|question| question.answer(call)).collect()
    }
}

impl Read for query::Holders {
    type Answer = HolderList;

    /// Everybody may know whom to ask. Programs need no names.
    fn required_permissions(&self, _: &dyn View, caller: Option<&Caller>) -> Required {
        let is_program = caller.is_some_and(|caller| caller.identity.kind == IdentityKind::Token);
        let target = if is_program { Target::Tenant } else { Target::Authenticated };
        Ok(Requirements::from_iter([Requirement::new(Verb::PolicyRead, target)]))
    }

    fn takes_turn(&self, _: &dyn View) -> bool {
        true
    }

    fn answer(&self, call: Call<'_>) -> Result<HolderList, Rejection> {
        holders::holders(call.view, call.principal, self)
    }
}

impl Read for query::PreviewChange {
    type Answer = Preview;

    /// The answer names users and their permissions, as the lists of both do.
    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        let verbs = [Verb::PolicyRead, Verb::AuthRead];
        let required = verbs.map(|verb| Requirement::new(verb, Target::Tenant));
        Ok(Requirements::from_iter(required))
    }

    fn answer(&self, call: Call<'_>) -> Result<Preview, Rejection> {
        preview::preview(call.view, call.principal.caller(), &self.0, call.now_ms)
    }

    /// It checks the permissions of every caller before and after the change.
    fn takes_turn(&self, _: &dyn View) -> bool {
        true
    }
}

impl Read for query::Hints {
    type Answer = Vec<AccessHint>;

    /// As for the trust. Hints that name the holders of roles need the permissions of a preview.
    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(on_tenant(Verb::AuthRead))
    }

    fn answer(&self, call: Call<'_>) -> Result<Vec<AccessHint>, Rejection> {
        let caller = call.principal.caller();
        if caller.is_none_or(|it| is_allowed(&it.rights, &on_tenant(Verb::PolicyRead)))
            && inherited_secrets::are_possible(call.view, &self.0)?
        {
            return Ok(preview::preview(call.view, caller, &self.0, call.now_ms)?.hints);
        }
        Ok(Vec::from_iter(untrusted::hint(call.view, &self.0)?))
    }

    fn takes_turn(&self, view: &dyn View) -> bool {
        inherited_secrets::are_possible(view, &self.0).unwrap_or(false)
    }
}

/// Returns a built-in role with a reserved name. `root` is excluded: etcd's clients see it only after it was added.
fn builtin_role(name: &str) -> Option<Role> {
    name.starts_with(builtin::RESERVED_PREFIX).then(|| builtin::role(name)).flatten()
}

impl PageStart {
    /// Whether the list contains an entry with this name.
    fn selects(&self, name: &str) -> bool {
        self.text.is_empty() || name.to_lowercase().contains(&self.text.to_lowercase())
    }
}

/// The name at the end of the key of a document.
fn name_in_key(kv: &KeyValue) -> Result<String, Rejection> {
    let key = String::from_utf8_lossy(&kv.key);
    let name = key.split_once('/').map(|(_, name)| name.to_owned());
    name.ok_or(Rejection::AccessUnreadable)
}

/// The subject of a binding, such as `group:idp|team`.
fn subject_name(kv: &KeyValue) -> Result<String, Rejection> {
    let subject = Location::subject(&kv.key).ok_or(Rejection::AccessUnreadable)?;
    Ok(subject.to_string())
}

/// The holder of a token.
fn holder(kv: &KeyValue) -> Result<String, Rejection> {
    Ok(document::decode::<Token>(&kv.value)?.holder.into())
}

/// Returns the documents of one page, and the start of the next page: the key of the last document that was examined, or empty.
fn page(
    view: &dyn View,
    all_documents: &Range,
    start: &PageStart,
    name: fn(&KeyValue) -> Result<String, Rejection>,
) -> Result<(Vec<KeyValue>, Bytes), Rejection> {
    let limit = match start.limit {
        0 => limits::ACCESS_PAGE_MAX,
        limit => limit.min(limits::ACCESS_PAGE_MAX),
    };
    let (mut found, mut last, mut examined) = (vec![], start.after.clone(), 0);
    loop {
        let count = if start.text.is_empty() { limit } else { limits::ACCESS_PAGE_MAX };
        let reply = view.range(&Range {
            range: range_after(all_documents.range.clone(), &last),
            limit: i64::try_from(count).unwrap_or(i64::MAX),
            order: Order::Ascend,
            ..*all_documents
        })?;
        examined += reply.kvs.len();
        for kv in reply.kvs {
            if found.len() == limit {
                return Ok((found, last));
            }
            last = kv.key.clone();
            if start.text.is_empty() || start.selects(&name(&kv)?) {
                found.push(kv);
            }
        }
        if !reply.more {
            return Ok((found, Bytes::new()));
        }
        if found.len() == limit || examined >= EXAMINED_MAX {
            return Ok((found, last));
        }
    }
}

fn decoded<D: Document>(kvs: &[KeyValue]) -> Result<Vec<D>, Rejection> {
    kvs.iter().map(|kv| document::decode(&kv.value)).collect()
}

/// The part of a range after a key; the whole range if the key is empty.
fn range_after(range: KeyRange, after: &Bytes) -> KeyRange {
    if after.is_empty() || *after < range.start {
        return range;
    }
    let mut start = after.to_vec();
    start.push(0);
    match range.end {
        RangeEnd::Single => range,
        end => KeyRange { start: start.into(), end },
    }
}
