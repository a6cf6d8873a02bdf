//! The setting `--mode`: development or production. In production mode a member does not start without the required
//! settings.
//!
//! ```text
//!                                   development               production
//!   client port                     as configured             TLS
//!   peer port                       as configured             mutual TLS
//!   requests without credentials    anonymous, until the      rejected in every tenant
//!                                   tenant enables auth
//!   first administrator             --initial-admin, if set   --initial-admin, by default the owner of the
//!                                                             bootstrap token
//! ```

use meridian_store::access::principal::Subject;

use super::check::parse_address;
use super::naming::SETUP_ID;
use super::{Settings, SettingsError};

/// For development and isolated networks.
pub const DEVELOPMENT: &str = "development";
/// For all other environments.
pub const PRODUCTION: &str = "production";

/// The `--initial-cluster-token` of the members that `meridian dev` starts.
pub const DEV_CLUSTER_TOKEN: &str = "meridian-dev";

/// The first administrator. Only used while the cluster has no access rules.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Administrator {
    /// The client with this name in its certificate. `cn:NAME` is a user, as in etcd.
    Named(Subject),
    /// The owner of the token that the member writes to a file.
    Token,
}

impl Settings {
    /// Whether the mode is production.
    pub fn is_production(&self) -> bool {
        self.mode == PRODUCTION
    }

    /// Whether `meridian init` has written these settings.
    pub fn is_from_init(&self) -> bool {
        self.access.initial_admin == SETUP_ID
    }

    /// Whether `meridian dev` has started this member.
    pub fn is_started_by_dev(&self) -> bool {
        self.cluster.initial_cluster_token == DEV_CLUSTER_TOKEN && !self.is_production()
    }

    /// The first administrator; `None` if the settings do not name one in development mode.
    pub fn parse_administrator(&self) -> Option<Administrator> {
        match self.access.initial_admin.as_str() {
            "" => self.is_production().then_some(Administrator::Token),
            text => administrator(text),
        }
    }

    /// Whether clients on other hosts can reach this member.
    pub fn is_reached_from_outside(&self) -> bool {
        let urls = self.client.listen_urls.iter();
        let urls = urls.chain(&self.client.listen_http_urls);
        urls.chain(&self.flags.listen_urls).any(|url| {
            let host = parse_address(url).map(|address| address.host);
            host.is_ok_and(|host| !is_loopback(&host))
        })
    }
}

pub(super) fn is_loopback(host: &str) -> bool {
    let number: Result<std::net::IpAddr, _> = host.parse();
    number.map_or(host == "localhost", |number| number.is_loopback())
}

fn administrator(text: &str) -> Option<Administrator> {
    if text == "token" {
        return Some(Administrator::Token);
    }
    parse_subject(text).map(Administrator::Named)
}

/// Parses the name of a client: `spiffe://DOMAIN/PATH`, `dns:NAME` or `cn:NAME`.
pub fn parse_subject(text: &str) -> Option<Subject> {
    let certificate = |name: &str| Subject::Certificate(name.into());
    if let Some(rest) = text.strip_prefix("spiffe://") {
        let (domain, path) = rest.split_once('/')?;
        (!domain.is_empty() && !path.is_empty()).then(|| certificate(text))
    } else if let Some(name) = text.strip_prefix("dns:") {
        (!name.is_empty()).then(|| certificate(&name.to_ascii_lowercase()))
    } else {
        let name = text.strip_prefix("cn:")?;
        (!name.is_empty()).then(|| Subject::User(name.into()))
    }
}

/// Checks the settings that the mode requires. The error names all missing settings.
pub(super) fn check(settings: &Settings) -> Result<(), SettingsError> {
    let invalid = |text: String| Err(SettingsError::Invalid(text));
    let (access, client, peer) = (&settings.access, &settings.client, &settings.peer);
    if ![DEVELOPMENT, PRODUCTION].contains(&settings.mode.as_str()) {
        let mode = &settings.mode;
        return invalid(format!("--mode: {mode:?} is not one of {DEVELOPMENT}, {PRODUCTION}"));
    }
    let admin = &access.initial_admin;
    if !admin.is_empty() && administrator(admin).is_none() {
        return invalid(format!(
            "--initial-admin: {admin:?} is not one of spiffe://DOMAIN/PATH, dns:NAME, cn:NAME, token"
        ));
    }
    let wanted = match settings.parse_administrator() {
        Some(Administrator::Named(Subject::User(_))) => Some("cn"),
        Some(Administrator::Named(_)) if admin.starts_with("dns:") => Some("dns"),
        Some(Administrator::Named(_)) => Some("spiffe"),
        _ => None,
    };
    if let Some(wanted) = wanted
        && wanted != client.cert_identity
        && admin != SETUP_ID
    {
        let identity = &client.cert_identity;
        return invalid(format!(
            "--initial-admin {admin} could never log in: clients are identified by --client-cert-identity {identity}"
        ));
    }
    if !access.acting_as.is_empty() && settings.is_reached_from_outside() {
        return invalid(
            "--acting-as gives every client the permissions of its user: it is only allowed with --listen-client-urls on this host"
                .into(),
        );
    }
    if !settings.is_production() {
        return Ok(());
    }
    let missing = [
        (
            !client.tls.is_on() || client.plain_urls().next().is_some(),
            "TLS for clients (--cert-file, --key-file, and only https:// URLs)",
        ),
        (!peer.tls.is_on(), "TLS between members (--peer-cert-file, --peer-key-file)"),
        (
            peer.tls.trusted_ca_file.is_empty(),
            "verification of members' certificates (--peer-trusted-ca-file)",
        ),
    ];
    let missing: Vec<_> =
        missing.into_iter().filter_map(|(lacks, what)| lacks.then_some(what)).collect();
    if !missing.is_empty() {
        let missing = missing.join("; ");
        return invalid(format!("--mode production needs {missing}"));
    }
    if !access.acting_as.is_empty() {
        return invalid("--acting-as is not allowed with --mode production".into());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn load(given: &[(&'static str, &str)]) -> Result<Settings, String> {
        let given = given.iter().map(|(flag, value)| (*flag, (*value).to_owned()));
        let given: Vec<_> = given.collect();
        Settings::load(None, &given).map_err(|error| error.to_string())
    }

    const CLIENT: [(&str, &str); 3] =
        [("listen-client-urls", "https://0.0.0.0:2379"), ("cert-file", "c"), ("key-file", "k")];
    const PEER: [(&str, &str); 4] = [
        ("listen-peer-urls", "https://127.0.0.1:2380"),
        ("peer-cert-file", "c"),
        ("peer-key-file", "k"),
        ("peer-trusted-ca-file", "a"),
    ];

    fn production(more: &[(&'static str, &'static str)]) -> Result<Settings, String> {
        let mut given = vec![("mode", "production"), ("advertise-client-urls", "https://a:1")];
        given.extend(more);
        load(&given)
    }

    #[test]
    fn production_mode_reports_all_missing_settings() {
        let bare = load(&[("mode", "production")]).unwrap_err();
        for flag in ["--cert-file", "--peer-cert-file", "--peer-trusted-ca-file"] {
            assert!(bare.contains(flag), "{bare}");
        }
        let half = production(&CLIENT).unwrap_err();
        assert!(!half.contains("--cert-file, --key-file,") && half.contains("--peer-cert-file"));
        let whole = [&CLIENT[..], &PEER[..]].concat();
        let settings = production(&whole).unwrap();
        assert_eq!(settings.parse_administrator(), Some(Administrator::Token));
        let acting = [&whole[..], &[("acting-as", "ann")]].concat();
        assert!(production(&acting).unwrap_err().contains("--acting-as"));
        assert!(load(&[("mode", "prod")]).unwrap_err().contains("development"));
    }

    #[test]
    fn the_kubernetes_manifests_use_production_mode_and_existing_settings() {
        let kubernetes = include_str!("../../../deploy/kubernetes/meridian.yaml");
        let lines: Vec<_> = kubernetes.lines().map(str::trim).collect();
        let mut given = vec![];
        for pair in lines.windows(2) {
            let [name, value] = pair else { continue };
            let Some(name) = name.strip_prefix("- name: MERIDIAN_") else {
                continue;
            };
            // Variables for client commands in the container, and two that refer to ConfigMaps.
            if ["ENDPOINTS", "CACERT", "CONFIG", "JOIN"].contains(&name) {
                continue;
            }
            let flag = name.to_lowercase().replace('_', "-");
            let rows = crate::settings::table::SETTINGS;
            let row = rows.iter().find(|row| row.flag == flag);
            // Region and zone come from labels of the pod.
            let value = value.strip_prefix("value: ").unwrap_or_else(|| {
                assert_eq!(*value, "valueFrom:");
                "from-a-label"
            });
            let value = value.trim_matches('\'').replace("$(POD_NAME)", "meridian-0");
            given.push((row.map(|row| row.flag).unwrap(), value));
        }
        let settings = Settings::load(None, &given).unwrap();
        assert!(settings.is_production());
        assert!(matches!(settings.parse_administrator(), Some(Administrator::Named(_))));
        let unit = include_str!("../../../deploy/systemd/meridian.service");
        assert!(unit.contains("server --mode production "));
        let image = include_str!("../../../deploy/Dockerfile");
        assert!(image.contains("ENV MERIDIAN_MODE=production"));
    }

    #[test]
    fn the_initial_administrator_must_be_able_to_log_in() {
        let named = |text| load(&[("initial-admin", text)]).map(|all| all.parse_administrator());
        let id = "spiffe://prod.example/ops/ann";
        let subject = Subject::Certificate(id.into());
        assert_eq!(named(id), Ok(Some(Administrator::Named(subject))));
        assert_eq!(named("token"), Ok(Some(Administrator::Token)));
        assert_eq!(load(&[]).unwrap().parse_administrator(), None);
        for bad in ["ann", "spiffe://prod.example", "spiffe:///x", "dns:", "cn:"] {
            assert!(named(bad).unwrap_err().contains("--initial-admin"), "{bad}");
        }
        assert!(named("cn:root").unwrap_err().contains("never log in"));
        let cn = load(&[("initial-admin", "cn:root"), ("client-cert-identity", "cn")]);
        let root = Administrator::Named(Subject::User("root".into()));
        assert_eq!(cn.unwrap().parse_administrator(), Some(root));
    }

    #[test]
    fn acting_as_is_rejected_if_other_hosts_can_connect() {
        assert!(load(&[("acting-as", "ann")]).is_ok());
        let outside = [
            ("acting-as", "ann"),
            ("listen-client-urls", "http://0.0.0.0:2379"),
            ("advertise-client-urls", "http://a:2379"),
        ];
        assert!(load(&outside).unwrap_err().contains("--acting-as"));
    }
}
