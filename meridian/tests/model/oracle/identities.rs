//! Which identities are one person, and which of them have ended.
//!
//! Equal names and verified addresses are one person, and so are linked identities. A new user with the name of a deleted one is
//! another identity.

use std::collections::BTreeMap;

/// Somebody with a JWT, whose credential has the same name.
pub struct Subject {
    pub name: &'static str,
    /// The claims besides the usual ones, as JSON.
    pub claims: &'static str,
    /// The groups that follow from them.
    pub groups: &'static [&'static str],
}

const fn subject(
    name: &'static str,
    claims: &'static str,
    groups: &'static [&'static str],
) -> Subject {
    Subject { name, claims, groups }
}

pub const SUBJECTS: [Subject; 9] = [
    subject("idp|kim", r#"{"name": "Kim K.", "groups": ["developers"]}"#, &["idp|developers"]),
    subject("idp|lee", r#"{"name": "Lee L.", "groups": ["leads"]}"#, &["idp|leads"]),
    subject("idp|sam", r#"{"name": "Sam S."}"#, &[]),
    subject("idp|ann", r#"{"name": "Ann A."}"#, &[]),
    subject("idp|00u2", r#"{"email": "bob@example.com", "email_verified": true}"#, &[]),
    subject("idp|00u3", r#"{"email": "eve@example.com", "email_verified": true}"#, &[]),
    subject("ci|merge", r#"{"owner": "acme", "ref": "main"}"#, &["ci|plan", "ci|apply"]),
    subject("ci|branch", r#"{"owner": "acme", "ref": "topic"}"#, &["ci|plan"]),
    subject(FOREIGN_JOB, r#"{"owner": "other", "ref": "main"}"#, &[]),
];
/// Its claims are not those that the issuer requires.
pub const FOREIGN_JOB: &str = "ci|foreign";
/// The subjects with a verified address.
pub const ADDRESSES: [(&str, &str); 2] =
    [("jwt:idp|00u2", "bob@example.com"), ("jwt:idp|00u3", "eve@example.com")];

/// The credential with a client certificate, and the name in it.
pub const CERTIFICATE: &str = "certificate";
pub const SPIFFE_ID: &str = "spiffe://people.example/max";

/// An index of [`Identities::all`].
pub type IdentityId = usize;

#[derive(Clone, Default)]
pub struct Identity {
    /// `user:ann`, `jwt:idp|kim`, `certificate:..`, `break-glass:g1`, `group:idp|leads`, or the name of a program.
    pub name: String,
    pub is_deleted: bool,
    pub is_disabled: bool,
    /// Whether the tenant does not accept its JWTs.
    pub is_distrusted: bool,
    /// Whether it has proposed or approved a change.
    pub has_acted: bool,
}

#[derive(Clone, Default)]
pub struct Identities {
    pub all: Vec<Identity>,
    /// The [short name](short_name) of each linked identity, with that of its person.
    links: BTreeMap<String, String>,
}

impl Identities {
    /// The identity that has a name now; a new one if there is none.
    pub fn named(&mut self, name: &str) -> IdentityId {
        let found = self.all.iter().position(|one| one.name == name && !one.is_deleted);
        found.unwrap_or_else(|| {
            self.all.push(Identity { name: name.to_owned(), ..Identity::default() });
            self.all.len() - 1
        })
    }

    pub fn is_present(&self, id: IdentityId) -> bool {
        let Identity { is_deleted, is_disabled, is_distrusted, .. } = self.all[id];
        !(is_deleted || is_disabled || is_distrusted)
    }

    /// The JWTs of jobs have no name for people, and a certificate is that of a program unless it is linked.
    pub fn is_human(&self, id: IdentityId) -> bool {
        let name = &self.all[id].name;
        name.starts_with("user:")
            || name.starts_with("jwt:idp|")
            || self.links.contains_key(short_name(name))
    }

    pub fn are_one_person(&self, first: IdentityId, second: IdentityId) -> bool {
        let [a, b] = [first, second].map(|id| &self.all[id]);
        first == second
            || self.is_human(first)
                && self.is_human(second)
                && a.name != b.name
                && self.person(&a.name) == self.person(&b.name)
    }

    /// The identity that a request to disable somebody names exactly.
    pub fn find(&self, name: &str) -> Option<&Identity> {
        let subject = ADDRESSES.iter().find(|(_, address)| *address == name);
        let names = [name, &format!("user:{name}"), subject.map_or("", |(subject, _)| subject)];
        self.all.iter().find(|one| names.contains(&one.name.as_str()) && !one.is_deleted)
    }

    pub fn disable(&mut self, name: &str, is_disabled: bool) {
        for id in 0..self.all.len() {
            let own = &self.all[id].name;
            if own == name || self.is_human(id) && self.person(own) == self.person(name) {
                self.all[id].is_disabled = is_disabled;
            }
        }
    }

    pub fn delete(&mut self, user: &str) {
        let id = self.named(user);
        self.all[id].is_deleted = true;
    }

    pub fn link(&mut self, person: &str, identity: &str) {
        self.links.insert(short_name(identity).to_owned(), self.person(person).to_owned());
    }

    /// Nothing is promised about an identity that was only disabled through its link.
    pub fn unlink(&mut self, identity: &str) {
        self.links.remove(short_name(identity));
        self.disable(identity, false);
    }

    fn person<'a>(&'a self, name: &'a str) -> &'a str {
        self.links.get(short_name(name)).map_or(short_name(name), String::as_str)
    }
}

/// `bob` for `user:bob`, `jwt:idp|bob`, `bob@example.com`, and a subject with this address.
fn short_name(name: &str) -> &str {
    let address = ADDRESSES.iter().find(|(subject, _)| *subject == name);
    let name = address.map_or(name, |(_, address)| address);
    name.rsplit([':', '|']).next().unwrap().trim_end_matches("@example.com")
}
