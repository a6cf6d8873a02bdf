//! The value of a secret: a role with its password, and the connections that use them.
//!
//! Tenants write these values. Their hosts only select among the addresses of the operator's
//! settings, and their files, such as `sslrootcert`, are never opened.

use meridian_domain::rotation::Cause;
use meridian_notifier::address::Address;
use meridian_notifier::targets::{PostgreSql as Settings, ValueFormat, is_loopback};
use serde_json::json;
use zeroize::Zeroizing;

use super::session::Route;
use super::syntax::{self, Connection, Field, Key, percent_encoded};
use crate::{Failure, Value, form};

const DEFAULT_PORT: u16 = 5432;
/// Each route costs two logins within the time limit of a call.
const ROUTES_MAX: usize = 8;
/// A shorter password may be a word that the value also contains for another reason.
const DISTINCT_PASSWORD_BYTES_MIN: usize = 12;

pub struct Credential<'a> {
    /// One of the `roles` of the settings, or their `owner`.
    pub role: &'a str,
    pub password: Zeroizing<String>,
    text: &'a str,
    /// Those of other users are left out, and never change.
    connections: Vec<Connection>,
    settings: &'a Settings,
}

fn unusable(problem: &str) -> Failure {
    Failure::explained(Cause::Unreadable, format!("the value of the secret {problem}"))
}

/// The value for a secret that has none yet, or for an account.
pub fn first_value(settings: &Settings, role: &str, password: &str) -> Value {
    let address = match settings.application_address.as_str() {
        "" => &settings.address,
        address => address,
    };
    let user = format!("{role}{}", settings.user_suffix);

    let text = match settings.value {
        ValueFormat::Password => password.to_owned(),
        ValueFormat::Url => {
            let [user, password, database] =
                [&user, password, &settings.database].map(percent_encoded);
            let options = &settings.url_options;
            let mark = if options.is_empty() { "" } else { "?" };
            format!("postgresql://{user}:{password}@{address}/{database}{mark}{options}")
        }
        ValueFormat::Json => {
            let address = Address::parse(address);
            json!({
                "username": user,
                "password": password,
                "host": address.as_ref().map(|address| &address.host),
                "port": address.as_ref().map(|address| address.port),
                "dbname": settings.database,
            })
            .to_string()
        }
    };
    Zeroizing::new(text.into_bytes())
}

impl<'a> Credential<'a> {
    /// Reads a value. Other roles than those of the settings are refused.
    pub fn read(value: &'a [u8], settings: &'a Settings) -> Result<Self, Failure> {
        let text = std::str::from_utf8(value).map_err(|_| unusable("is not text"))?;
        let mut connections = syntax::connections(text);
        if connections.is_empty() && form::structure(value).is_none() {
            connections.push(Connection::bare(text));
        }
        if connections.iter().all(|it| it.get(Key::Password).is_none()) {
            return Err(unusable(
                "has no password in a known form; store a PostgreSQL URL with percent-encoding, a connection string, or JSON with `username` and `password`",
            ));
        }

        // Beside a rotated role, the owner is another user, such as the one for migrations.
        let mut users = connections.iter().filter_map(|it| it.get(Key::User));
        let has_role = users.any(|user| settings.role_of(user).is_some());
        let known =
            |user: &str| settings.role_of(user).or(settings.owner_of(user).filter(|_| !has_role));
        let role_of = |connection: &Connection| known(connection.get(Key::User)?);
        let has_user = connections.iter().any(|it| it.get(Key::User).is_some());
        let role = match (connections.iter().find_map(role_of), settings.roles.as_slice()) {
            (Some(role), _) => role,
            (None, _) if has_user => {
                return Err(unusable(
                    "is for a user that is not among the `roles` of the target; ask an operator to name it as the `owner`, or to set the `user-suffix` of a pooler",
                ));
            }
            (None, [role]) => role,
            (None, _) => {
                return Err(unusable(
                    "names no user, but the target alternates between two; store user and password together, or use a target with one role",
                ));
            }
        };

        let mut own = connections.iter().filter(|it| !has_user || role_of(it).is_some());
        let password = own.find_map(|it| it.get(Key::Password));
        let password =
            password.ok_or_else(|| unusable("has no password beside its user; add it"))?;
        let password = Zeroizing::new(password.to_owned());
        connections.retain(|it| match it.get(Key::User) {
            Some(_) => role_of(it).is_some(),
            None => !has_user || it.get(Key::Password) == Some(&password),
        });

        let credential = Self { role, password, text, connections, settings };
        let agrees = |field: &Field| match field.key {
            Key::User => known(&field.text) == Some(role),
            Key::Password => field.text == credential.password,
            _ => true,
        };
        if !credential.fields().all(agrees) {
            return Err(unusable("has users or passwords that contradict each other; keep one"));
        }
        Ok(credential)
    }

    fn fields(&self) -> impl Iterator<Item = &Field> {
        self.connections.iter().flat_map(|connection| &connection.0)
    }

    pub fn is_of_owner(&self) -> bool {
        self.role == self.settings.owner
    }

    pub fn has_user(&self) -> bool {
        self.fields().any(|field| field.key == Key::User)
    }

    /// Whether the value has hosts, and the target knows none of them.
    pub fn names_other_server(&self) -> bool {
        let named: Vec<Address> = self.connections.iter().flat_map(addresses).collect();
        !named.is_empty() && !has_target(&named, self.settings)
    }

    /// Whether a value of an unknown form contains the password.
    pub fn is_copied_in(&self, value: &[u8]) -> bool {
        let password = self.password.as_bytes();
        password.len() >= DISTINCT_PASSWORD_BYTES_MIN
            && value.windows(password.len()).any(|part| part == password)
    }

    /// Checks that the value keeps its meaning with another user and password.
    pub fn check(&self) -> Result<(), Failure> {
        let settings = self.settings;
        if self.names_other_server() {
            return Err(unusable(
                "names another host or port than the target; correct it, or ask an operator to add it as `application-address` or to `test-addresses`",
            ));
        }

        let has_database = self.fields().any(|it| it.key == Key::Database || it.is_in_json);
        if settings.roles.len() > 1 && !has_database {
            return Err(unusable(
                "names no database, so drivers would take the name of the user, which changes; add the database",
            ));
        }

        let password = self.password.as_str();
        let known = self.fields().filter_map(|field| self.text.get(field.span.clone()));
        let known: usize = known.map(|text| text.matches(password).count()).sum();
        let is_distinct = password.len() >= DISTINCT_PASSWORD_BYTES_MIN;
        let is_copied = self.text.matches(password).count() > known;
        let quoted = Zeroizing::new(format!("\"{password}\""));
        let is_field = |at| self.fields().any(|field| field.span.contains(&(at + 1)));
        let is_member = self.text.match_indices(&*quoted).any(|(at, _)| !is_field(at));
        if is_copied && (is_distinct || is_member) {
            return Err(unusable(
                "repeats its password in a place that a rotation would not update; remove that copy",
            ));
        }

        if self.routes().len() > ROUTES_MAX {
            return Err(unusable(&format!(
                "has more than {ROUTES_MAX} different connections; remove some"
            )));
        }
        Ok(())
    }

    /// The same value, byte for byte, with another role and password.
    pub fn replaced(&self, role: &str, password: &str) -> Value {
        let mut fields: Vec<&Field> = self.fields().collect();
        fields.sort_by_key(|field| field.span.start);

        let (mut value, mut copied) = (Value::default(), 0);
        let original = self.text.as_bytes();
        for field in fields {
            let text = match field.key {
                Key::User if role != self.role => {
                    field.encode(&field.text.replacen(self.role, role, 1))
                }
                Key::Password => field.encode(password),
                _ => continue,
            };
            value.extend(original.get(copied..field.span.start).unwrap_or_default());
            value.extend(text.as_bytes());
            copied = field.span.end;
        }
        value.extend(original.get(copied..).unwrap_or_default());
        value
    }

    /// The logins that stand for those of programs. The first is at the target's `address`.
    pub fn routes(&self) -> Vec<Route<'_>> {
        let settings = self.settings;
        // The members' own user shows whether their address is that of the pooler.
        let suffix = Some(settings.user_suffix.as_str()).filter(|it| settings.user.ends_with(it));
        let mut routes = vec![];

        for connection in &self.connections {
            let main = Route {
                address: &settings.address,
                user: format!("{}{}", self.role, suffix.unwrap_or_default()),
                database: connection.get(Key::Database).unwrap_or(&settings.database),
                options: connection.get(Key::Options),
                search_path: connection.get(Key::SearchPath),
            };
            let (named, user) = (addresses(connection), connection.get(Key::User));
            let further = settings.test_addresses.iter().filter(|it| contains(&named, it));
            let further = further.map(|address| Route {
                address,
                user: user.unwrap_or(self.role).to_owned(),
                ..main
            });
            for route in std::iter::once(main.clone()).chain(further) {
                if routes.len() <= ROUTES_MAX && !routes.contains(&route) {
                    routes.push(route);
                }
            }
        }
        routes
    }
}

/// Whether a value has a connection to the server of the target.
pub fn names_target(value: &[u8], settings: &Settings) -> bool {
    let connections = std::str::from_utf8(value).map(syntax::connections).unwrap_or_default();
    let named: Vec<Address> = connections.iter().flat_map(addresses).collect();
    has_target(&named, settings)
}

fn has_target(named: &[Address], settings: &Settings) -> bool {
    let known = [&settings.address, &settings.application_address];
    known.into_iter().chain(&settings.test_addresses).any(|address| contains(named, address))
}

/// The hosts of a connection with their ports, except Unix sockets.
fn addresses(connection: &Connection) -> Vec<Address> {
    let hosts = connection.0.iter().filter(|field| field.key == Key::Hosts);
    let hosts = hosts.flat_map(|field| field.text.split(',')).map(str::trim);
    let ports = connection.get(Key::Ports).unwrap_or_default().split(',').cycle();
    let remote = hosts.zip(ports).filter(|(host, _)| !host.is_empty() && !host.starts_with('/'));
    let address = |(host, port): (&str, &str)| {
        Address::parse(host).unwrap_or_else(|| Address {
            host: host.trim_matches(['[', ']']).to_owned(),
            port: port.trim().parse().unwrap_or(DEFAULT_PORT),
        })
    };
    remote.map(address).collect()
}

fn contains(named: &[Address], address: &str) -> bool {
    Address::parse(address).is_some_and(|address| {
        named.iter().filter(|it| it.port == address.port).any(|it| {
            it.host.eq_ignore_ascii_case(&address.host) || is_loopback(it) && is_loopback(&address)
        })
    })
}
