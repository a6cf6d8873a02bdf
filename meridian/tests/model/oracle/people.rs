//! Who is behind each credential, and what they may do according to docs/access-control.md.
//!
//! Only the verbs that the properties need are known. A new user with the name of a deleted one is another person.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::api::{list, text};
use crate::script::Call;

/// The subjects of the identity provider, with their groups. Each has a credential of the same name.
pub const SUBJECTS: [(&str, &str); 2] = [("idp|kim", "developers"), ("idp|lee", "leads")];

/// The built-in roles that have each verb.
const VERBS: &[(&str, &[&str])] = &[
    ("propose", &["root", "meridian:editor", "meridian:on-call"]),
    ("write", &["root", "meridian:editor", "meridian:on-call", "meridian:secret-admin"]),
    ("apply", &["root", "meridian:editor", "meridian:on-call", "meridian:operator"]),
    ("approve", &["root", "meridian:approver"]),
    ("bypass", &["meridian:on-call"]),
    ("reveal", &["root", "meridian:secret-reader"]),
    ("destroy", &["root", "meridian:secret-admin"]),
    ("rotation.run", &["root", "meridian:secret-admin", "meridian:operator"]),
    ("keys.shred", &["meridian:key-custodian"]),
    ("auth.write", &["root", "meridian:policy-admin", "meridian:tenant-admin"]),
];

/// An index of [`People::persons`].
type PersonId = usize;

#[derive(Clone)]
struct Person {
    /// `user:ann`, `jwt:idp|kim`, `group:idp|leads`, or the name of a program.
    name: String,
    is_deleted: bool,
    is_disabled: bool,
    roles: Vec<Assignment>,
}

#[derive(Clone, Debug)]
struct Assignment {
    role: String,
    /// Empty: the whole tenant.
    path: String,
}

/// A session, a JWT or a token.
#[derive(Clone, Debug)]
pub struct Credential {
    pub name: String,
    holder: PersonId,
    group: Option<PersonId>,
    token: Option<Box<Token>>,
}

#[derive(Clone, Debug)]
struct Token {
    id: String,
    issuer: Credential,
    roles: Vec<Assignment>,
    /// Whether it waits for a second administrator.
    is_unconfirmed: bool,
}

impl Credential {
    /// Everybody who has seen its secret, or that of a token with which it was issued.
    fn hands(&self) -> BTreeSet<PersonId> {
        let mut hands = self.token.as_ref().map(|token| token.issuer.hands()).unwrap_or_default();
        hands.insert(self.holder);
        hands
    }

    /// Whether nobody can use both credentials.
    pub fn is_independent_of(&self, other: &Self) -> bool {
        self.hands().is_disjoint(&other.hands())
    }

    pub fn is_token(&self) -> bool {
        self.token.is_some()
    }
}

#[derive(Clone, Default)]
pub struct People {
    persons: Vec<Person>,
    credentials: BTreeMap<String, Credential>,
    /// The IDs of revoked tokens.
    revoked: BTreeSet<String>,
    /// The grants of the tenant's own roles, all of which deny.
    denials: BTreeMap<String, Vec<Value>>,
    needs_second_person: bool,
}

impl People {
    pub fn new() -> Self {
        let mut people = Self::default();
        let root = people.person("user:root");
        people.persons[root].roles.push(Assignment { role: "root".into(), path: String::new() });
        for (name, group) in SUBJECTS {
            let holder = people.person(&format!("jwt:{name}"));
            let group = Some(people.person(&format!("group:idp|{group}")));
            people.add(Credential { name: name.into(), holder, group, token: None });
        }
        people
    }

    pub fn credential(&self, name: &str) -> Option<&Credential> {
        self.credentials.get(name)
    }

    pub fn credentials(&self) -> impl Iterator<Item = &Credential> {
        self.credentials.values()
    }

    /// The name of the person or program to whom a credential belongs.
    pub fn holder(&self, credential: &Credential) -> &str {
        &self.persons[credential.holder].name
    }

    pub fn describe(&self, credential: &Credential) -> String {
        let issuer = credential.token.as_ref().map(|token| self.holder(&token.issuer));
        let issuer = issuer.map(|name| format!(", issued by {name}")).unwrap_or_default();
        format!("{} (of {}{issuer})", credential.name, self.holder(credential))
    }

    /// Whether the holder of a credential was neither deleted nor disabled.
    pub fn is_present(&self, credential: &Credential) -> bool {
        let holder = &self.persons[credential.holder];
        !holder.is_deleted && !holder.is_disabled
    }

    pub fn is_valid(&self, credential: &Credential) -> bool {
        let is_revoked = credential.token.as_ref().is_some_and(|t| self.revoked.contains(&t.id));
        self.is_present(credential) && !is_revoked
    }

    /// Whether a role of a credential has a verb, whatever restricts it.
    pub fn has_role_with(&self, credential: &Credential, verb: &str) -> bool {
        self.roles(credential).iter().any(|assignment| has_verb(&assignment.role, verb))
    }

    /// Whether a credential may use a verb on a path of the configuration.
    pub fn may(&self, credential: &Credential, verb: &str, path: &str) -> bool {
        let allows = |held: &&Assignment| has_verb(&held.role, verb) && covers(&held.path, path);
        self.roles(credential).iter().any(allows)
            && !self.is_denied(credential, verb, path)
            && self.limit(credential, verb).is_none_or(|issuer| self.may(issuer, verb, path))
    }

    /// Whether a credential may use a verb on any path.
    pub fn may_somewhere(&self, credential: &Credential, verb: &str) -> bool {
        let mut paths = self.persons.iter().flat_map(|person| &person.roles).map(|held| &held.path);
        paths.any(|path| self.may(credential, verb, path))
    }

    /// Whether a grant denies a verb on a path.
    pub fn is_denied(&self, credential: &Credential, verb: &str, path: &str) -> bool {
        let roles = self.roles(credential);
        let mut denials = roles.iter().filter_map(|held| self.denials.get(&held.role)).flatten();
        let denies = |grant: &Value| {
            list(&grant["verbs"]).contains(&verb.into())
                && covers(text(&grant["scope"]["path"]), path)
        };
        denials.any(denies)
            || self.limit(credential, verb).is_some_and(|issuer| self.is_denied(issuer, verb, path))
    }

    /// The issuer of a token, if the token has this verb only as far as the issuer has it.
    fn limit<'a>(&self, credential: &'a Credential, verb: &str) -> Option<&'a Credential> {
        let Token { issuer, is_unconfirmed, .. } = credential.token.as_deref()?;
        // They could assign any role to themselves.
        let is_root = self.persons[issuer.holder].roles.iter().any(|held| held.role == "root");
        // Administrators may give programs more than they have, whatever the name of the program.
        let is_program = !self.holder(credential).contains(':');
        let is_own = !is_program && issuer.hands().contains(&credential.holder);
        let is_limited = is_own || *is_unconfirmed || ["approve", "bypass"].contains(&verb);
        (is_limited && !is_root).then_some(issuer)
    }

    fn roles<'a>(&'a self, credential: &'a Credential) -> Vec<&'a Assignment> {
        if let Some(token) = &credential.token {
            return token.roles.iter().collect();
        }
        let subjects = [Some(credential.holder), credential.group].into_iter().flatten();
        subjects.flat_map(|subject| &self.persons[subject].roles).collect()
    }

    /// Takes note of a call that has succeeded.
    pub fn note(&mut self, call: &Call, response: &Value) {
        let Call { creates, request, .. } = call;
        let user = format!("user:{}", text(&request["name"]));
        match call.method.as_str() {
            "Access.DeleteUser" | "Auth.UserDelete" => self.edit(&user).is_deleted = true,
            "Access.DisableUser" => self.edit(&user).is_disabled = request["enable"] != true,
            "Auth.Authenticate" => {
                let holder = self.person(&user);
                self.add(Credential { name: creates.clone(), holder, group: None, token: None });
            }
            "Access.IssueToken" if !creates.is_empty() => {
                let roles = list(&request["roles"]).iter().map(assignment).collect();
                let id = text(&response["token"]["id"]).into();
                let token = Token {
                    id,
                    issuer: self.credentials[&call.actor].clone(),
                    roles,
                    is_unconfirmed: self.needs_second_person,
                };
                let (holder, token) = (self.person(text(&request["holder"])), Some(token.into()));
                self.add(Credential { name: creates.clone(), holder, group: None, token });
            }
            "Access.RevokeToken" => self.revoked.extend([text(&request["id"]).to_owned()]),
            "Access.SetSecondPerson" => self.needs_second_person = request["required"] == true,
            "Access.ConfirmToken" => self.confirm(&call.actor, text(&request["id"])),
            "Access.Bind" => {
                let roles = &mut self.edit(&subject(&request["subject"])).roles;
                roles.push(assignment(&request["assignment"]));
            }
            "Access.Unbind" => {
                let roles = &mut self.edit(&subject(&request["subject"])).roles;
                roles.retain(|held| held.role != request["role"]);
            }
            "Access.PutRole" => {
                let role = &request["role"];
                self.denials.insert(text(&role["name"]).into(), list(&role["grants"]).to_vec());
            }
            "Access.SetTrust" => {
                let is_trusted =
                    list(&request["trust"]["issuers"]).iter().any(|i| i["name"] == "idp");
                for (name, _) in SUBJECTS {
                    self.edit(&format!("jwt:{name}")).is_disabled = !is_trusted;
                }
            }
            _ => {}
        }
    }

    /// A confirmation only counts from somebody who cannot use the token.
    fn confirm(&mut self, actor: &str, id: &str) {
        let confirmer = self.credentials[actor].clone();
        for credential in self.credentials.values_mut() {
            let counts = credential.is_independent_of(&confirmer);
            if let Some(token) = credential.token.as_mut().filter(|token| token.id == id) {
                token.is_unconfirmed &= !counts;
            }
        }
    }

    fn add(&mut self, credential: Credential) {
        self.credentials.insert(credential.name.clone(), credential);
    }

    /// The person who has a name now; a new one if there is none.
    fn person(&mut self, name: &str) -> PersonId {
        let found =
            self.persons.iter().position(|person| person.name == name && !person.is_deleted);
        found.unwrap_or_else(|| {
            let name = name.to_owned();
            self.persons.push(Person {
                name,
                is_deleted: false,
                is_disabled: false,
                roles: vec![],
            });
            self.persons.len() - 1
        })
    }

    fn edit(&mut self, name: &str) -> &mut Person {
        let id = self.person(name);
        &mut self.persons[id]
    }
}

fn has_verb(role: &str, verb: &str) -> bool {
    VERBS.iter().find(|(known, _)| *known == verb).unwrap().1.contains(&role)
}

/// Whether a scope contains a path.
fn covers(scope: &str, path: &str) -> bool {
    scope.is_empty() || format!("{path}/").starts_with(&format!("{scope}/"))
}

fn assignment(message: &Value) -> Assignment {
    Assignment { role: text(&message["role"]).into(), path: text(&message["scope"]["path"]).into() }
}

fn subject(message: &Value) -> String {
    let kind = text(&message["kind"]).trim_start_matches("SUBJECT_KIND_").to_lowercase();
    format!("{kind}:{}", text(&message["name"]))
}
