//! Settings of the targets of rotations, `[[rotation.targets]]`.
//!
//! They can only be set in the file of a member. No flag, variable or API adds one, so that only operators decide to which
//! systems the cluster connects, and which accounts a tenant can take over. All members need the same targets, because
//! the current leader makes the calls.

use std::collections::BTreeSet;
use std::net::IpAddr;

use meridian_core::name::{TenantName, is_target_name};
use serde::{Deserialize, Serialize};

use crate::address::Address;
use crate::url::Url;

/// The maximum number of targets of a member.
const TARGETS_MAX: usize = 10_000;
/// PostgreSQL cuts longer names.
const ROLE_BYTES_MAX: usize = 63;

/// A system that accepts credentials.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Target {
    /// The name under which the tenant refers to it, unique in the tenant.
    pub name: String,
    /// The tenant that can use it.
    #[serde(default = "defaults::tenant")]
    pub tenant: String,
    /// The type of the target with its settings.
    #[serde(flatten)]
    pub kind: Kind,
}

/// The type of a target with its settings.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[expect(clippy::large_enum_variant, reason = "settings are read once")]
pub enum Kind {
    Postgresql(PostgreSql),
    CertificateAuthority(CertificateAuthority),
    Webhook(Webhook),
}

/// Roles of a PostgreSQL server.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct PostgreSql {
    /// Host and port of the server. A pooler in between must not change sessions.
    pub address: String,
    pub database: String,
    /// The role with which members change passwords. It needs `CREATEROLE`, and since PostgreSQL 16 the admin option on
    /// the roles.
    pub user: String,
    /// The file with the password of that role. Other users must not have access to it.
    pub password_file: String,
    /// One role, whose old password ends at once, or two roles that alternate. Can be empty if there is an `account-role`.
    #[serde(default)]
    pub roles: Vec<String>,
    /// The role with which the application has logged in so far; empty: none. A value can name it
    /// until the first rotation. Its password is never changed.
    #[serde(default)]
    pub owner: String,
    /// The role whose rights short-lived accounts get; empty: there are no such accounts.
    #[serde(default)]
    pub account_role: String,
    /// The form of a first value, and of accounts. An existing value keeps its form.
    #[serde(default)]
    pub value: ValueFormat,
    /// Host and port in the value, if applications use others than the members; empty: `address`.
    #[serde(default)]
    pub application_address: String,
    /// The query of the URL in a first value and in accounts, such as `sslmode=verify-full`.
    #[serde(default)]
    pub url_options: String,
    /// Poolers and standbys at which members also try a new value, if it names them.
    #[serde(default)]
    pub test_addresses: Vec<String>,
    /// The text that a pooler expects after the name of a role, such as `.project` or `@server`.
    #[serde(default)]
    pub user_suffix: String,
    #[serde(default)]
    pub send_password: SendPassword,
    /// Whether connections are encrypted and the certificate of the server is checked.
    #[serde(default = "defaults::tls")]
    pub tls: bool,
    /// Certificate authorities of the server, PEM; empty: those of the system.
    #[serde(default)]
    pub ca_file: String,
    #[serde(default)]
    pub sslmode: SslMode,
    /// A client certificate for all logins of the members, PEM.
    #[serde(default)]
    pub cert_file: String,
    /// The key of that certificate. Other users must not have access to it.
    #[serde(default)]
    pub key_file: String,
}

/// How the certificate of a server is checked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SslMode {
    /// Its authority and its name.
    #[default]
    VerifyFull,
    /// Only its authority.
    VerifyCa,
}

/// How a server gets a new password.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SendPassword {
    /// As a SCRAM-SHA-256 verifier.
    #[default]
    Verifier,
    /// As text, for services that refuse verifiers. It can appear in their logs.
    Plain,
}

/// The value of a secret with a PostgreSQL credential.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ValueFormat {
    /// `postgresql://role:password@host:port/database`
    #[default]
    Url,
    /// An object with `username`, `password`, `host`, `port` and `dbname`.
    Json,
    /// Only the password; for one role.
    Password,
}

/// An authority that issues certificates.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct CertificateAuthority {
    /// The certificate of the authority, followed by those that clients need to verify it, PEM.
    pub cert_file: String,
    /// The key of the authority, PEM. Other users must not have access to it.
    pub key_file: String,
    /// The names that certificates can have. `*.example.com` allows every name below `example.com`.
    pub names: Vec<String>,
}

/// An HTTP service that accepts credentials.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Webhook {
    /// `https://` or `http://`, host, port and path.
    pub url: String,
    /// The file with the secret that signs requests. Other users must not have access to it.
    pub secret_file: String,
    /// Certificate authorities of the service, PEM; empty: those of the system.
    #[serde(default)]
    pub ca_file: String,
}

mod defaults {
    pub(super) fn tenant() -> String {
        meridian_core::name::TenantName::DEFAULT.into()
    }

    pub(super) fn tls() -> bool {
        true
    }
}

/// Validates the targets. An error names the target and the reason.
pub fn check(targets: &[Target]) -> Result<(), String> {
    if targets.len() > TARGETS_MAX {
        return Err(format!("rotation.targets: the maximum is {TARGETS_MAX}"));
    }
    let mut names = BTreeSet::new();
    for target in targets {
        let Target { name, tenant, kind } = target;
        if !is_target_name(name) {
            return Err(format!(
                "rotation.targets: {name:?} is not a name of 1 to 63 characters a-z 0-9 - _ ."
            ));
        }
        let fail = |what: &str| Err(format!("rotation.targets {name}: {what}"));
        if TenantName::new(tenant).is_err() {
            return fail(&format!("{tenant:?} is not a tenant name"));
        }
        if !names.insert((tenant, name)) {
            return fail("the tenant has two targets of this name");
        }
        if let Err(what) = kind.check() {
            return fail(&what);
        }
    }
    check_roles(targets)
}

/// Two targets that change the password of the same role would lock out the applications of both.
fn check_roles(targets: &[Target]) -> Result<(), String> {
    let mut roles = BTreeSet::new();
    for target in targets {
        let Kind::Postgresql(settings) = &target.kind else {
            continue;
        };
        for role in &settings.roles {
            if !roles.insert((&settings.address, role)) {
                let name = &target.name;
                return Err(format!(
                    "rotation.targets {name}: the role {role} belongs to two targets"
                ));
            }
        }
    }
    Ok(())
}

impl Kind {
    fn check(&self) -> Result<(), String> {
        match self {
            Self::Postgresql(settings) => settings.check(),
            Self::CertificateAuthority(settings) => {
                if settings.cert_file.is_empty() || settings.key_file.is_empty() {
                    return Err("it needs a cert-file and a key-file".into());
                }
                if settings.names.is_empty() {
                    return Err("it needs the names that certificates can have".into());
                }
                Ok(())
            }
            Self::Webhook(settings) => {
                if Url::parse(&settings.url).is_none() {
                    let url = &settings.url;
                    return Err(format!(
                        "{url:?} is not an http:// or https:// URL without a user"
                    ));
                }
                if settings.secret_file.is_empty() {
                    return Err("it needs a secret-file to sign requests".into());
                }
                Ok(())
            }
        }
    }
}

pub fn is_loopback(address: &Address) -> bool {
    address.host == "localhost" || address.host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

impl PostgreSql {
    /// The one of the `roles` for which a user name stands.
    pub fn role_of(&self, user: &str) -> Option<&str> {
        let names = [Some(user), user.strip_suffix(&self.user_suffix)];
        self.roles.iter().map(String::as_str).find(|role| names.contains(&Some(role)))
    }

    /// The `owner`, if a user name stands for it.
    pub fn owner_of(&self, user: &str) -> Option<&str> {
        let names = [Some(user), user.strip_suffix(&self.user_suffix)];
        Some(self.owner.as_str()).filter(|owner| !owner.is_empty() && names.contains(&Some(owner)))
    }

    fn check_tls(&self) -> Result<(), &'static str> {
        let ignores_name = self.sslmode == SslMode::VerifyCa;
        if ignores_name && self.ca_file.is_empty() {
            return Err("`verify-ca` needs a ca-file, because public authorities sign for anybody");
        }
        if self.cert_file.is_empty() != self.key_file.is_empty() {
            return Err("a client certificate needs a cert-file and a key-file");
        }
        if !self.tls && (ignores_name || !self.cert_file.is_empty()) {
            return Err("sslmode and cert-file have no effect with `tls = false`");
        }

        let is_local = Address::parse(&self.address).is_some_and(|it| is_loopback(&it));
        if self.send_password == SendPassword::Plain && !self.tls && !is_local {
            return Err("plain passwords need TLS, or a proxy on this host");
        }
        Ok(())
    }

    fn check(&self) -> Result<(), String> {
        self.check_tls()?;
        if let Some(address) = self.test_addresses.iter().find(|it| Address::parse(it).is_none()) {
            return Err(format!("{address:?} is not a host with a port"));
        }
        if !self.url_options.is_empty() && self.value != ValueFormat::Url {
            return Err("url-options need the value `url`".into());
        }

        if Address::parse(&self.address).is_none() {
            return Err("it needs the address of the server, as host:port".into());
        }
        let published = &self.application_address;
        if !published.is_empty() && Address::parse(published).is_none() {
            return Err(format!("{published:?} is not a host with a port"));
        }
        if self.database.is_empty() || self.user.is_empty() || self.password_file.is_empty() {
            return Err("it needs a database, a user and a password-file".into());
        }
        let roles_min = usize::from(self.account_role.is_empty());
        let is_role = |role: &String| !role.is_empty() && role.len() <= ROLE_BYTES_MAX;
        let is_named = self.roles.iter().all(is_role) && self.account_role.len() <= ROLE_BYTES_MAX;
        if !(roles_min..=2).contains(&self.roles.len()) || !is_named {
            return Err("it needs one or two roles with names of up to 63 bytes".into());
        }
        if self.role_of(&self.user).is_some() {
            return Err("the user cannot change its own password this way; use another role".into());
        }
        if !self.owner.is_empty() && (self.roles.len() != 2 || self.roles.contains(&self.owner)) {
            return Err("an owner needs two other `roles`, which log in for it".into());
        }
        let has_one_role = self.roles.len() == 1 && self.account_role.is_empty();
        if self.value == ValueFormat::Password && !has_one_role {
            return Err(
                "applications need the name of the role as well: use the value `url` or `json`"
                    .into(),
            );
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    const ORDERS: &str = r#"
        [[targets]]
        name = "orders"
        tenant = "shop"
        postgresql = { address = "db:5432", database = "orders", user = "meridian", password-file = "p", roles = ["a", "b"] }
    "#;

    #[derive(Deserialize)]
    struct Rotation {
        targets: Vec<Target>,
    }

    fn read(text: &str) -> Result<Vec<Target>, String> {
        let read: Rotation = toml::from_str(text).map_err(|error| error.to_string())?;
        check(&read.targets)?;
        Ok(read.targets)
    }

    #[test]
    fn a_target_needs_few_settings() {
        let targets = read(ORDERS).unwrap();
        let [target] = targets.as_slice() else {
            return assert_eq!(targets.len(), 1);
        };
        assert_eq!((&*target.name, &*target.tenant), ("orders", "shop"));
        assert!(matches!(&target.kind, Kind::Postgresql(settings) if settings.tls));
    }

    #[test]
    fn a_wrong_setting_is_named() {
        let hook = "[[targets]]\nname = \"a\"\nwebhook = { url = \"URL\", secret-file = \"s\" }";
        let cases = [
            (ORDERS.replace("\"orders\"\n", "\"or ders\"\n"), "or ders"),
            (ORDERS.replace("shop", "a/b"), "tenant"),
            (ORDERS.replace("db:5432", "db"), "address"),
            (ORDERS.replace("\"a\", \"b\"", ""), "roles"),
            (ORDERS.replace("\"a\", \"b\"", "\"meridian\""), "own password"),
            (ORDERS.replace("\"b\"]", "\"b\"], value = \"password\""), "role"),
            (ORDERS.replace("\"b\"]", "\"b\"], port = 1"), "port"),
            (ORDERS.replace("roles", "sslmode = 'verify-ca', roles"), "ca-file"),
            (ORDERS.replace("roles", "tls = false, send-password = 'plain', roles"), "need TLS"),
            (ORDERS.replace("roles", "cert-file = 'c', roles"), "key-file"),
            (ORDERS.replace("roles", "test-addresses = ['pool'], roles"), "pool"),
            ([ORDERS, ORDERS].concat(), "two targets"),
            ([ORDERS, &ORDERS.replace("shop", "store")].concat(), "belongs to two targets"),
            (hook.replace("URL", "ftp://h"), "ftp"),
            (hook.replace("URL", "https://u:p@h/x"), "user"),
        ];
        for (text, named) in cases {
            let error = read(&text).unwrap_err();
            assert!(error.contains(named), "{named}: {error}");
        }
        assert!(read(&hook.replace("URL", "https://h/x?y")).is_ok());
    }
}
