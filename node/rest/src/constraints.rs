//! Constraints of fields and parameters in the OpenAPI document, beyond their types. A request that satisfies them is
//! valid, and can only fail because of the current state.
//!
//! Some constraints cannot be expressed in a schema that all generators understand, and are only described in words; violations
//! return 400 or 409. For example
//! a freeze must end after it begins, and a network must have no bits set behind its prefix. Maximum sizes are not part
//! of the schema, because they are in bytes and a schema counts characters; violations return 413.

/// The pattern of a name, as defined in [`meridian_domain::config::name`], without anchors.
#[macro_export]
macro_rules! name_pattern {
    () => {
        "[A-Za-z0-9][A-Za-z0-9._-]{0,62}"
    };
}

/// The pattern of `name=value` pairs, without anchors.
macro_rules! pairs {
    () => {
        concat!(
            name_pattern!(),
            "=",
            name_pattern!(),
            "(,",
            name_pattern!(),
            "=",
            name_pattern!(),
            "){0,15}"
        )
    };
}

/// The name of an application, document, environment and the like.
pub const NAME: &str = concat!("^", name_pattern!(), "$");
/// A label: names joined by slashes.
pub const LABEL: &str = concat!("^", name_pattern!(), "(/", name_pattern!(), ")*$");
/// The name of an instance.
pub const INSTANCE: &str = "^[A-Za-z0-9][A-Za-z0-9._-]{0,252}$";
/// The state of a document on an instance, or `drift`.
pub const STATE: &str = "^(current|updating|outdated|rejected|failed|edited|silent|drift)$";
/// The name of an objective: app/name or app/name@environment.
const OBJECTIVE: &str =
    concat!("^", name_pattern!(), "/", name_pattern!(), "(@", name_pattern!(), ")?$");
/// A month.
pub const MONTH: &str = "^(19[7-9][0-9]|[2-9][0-9]{3})-(0[1-9]|1[0-2])$";
/// A condition for a label of an alert.
const MATCHER: &str = concat!(
    "^[A-Za-z0-9_]{1,100}",
    r#"(!?="[A-Za-z0-9 ._/:-]{0,100}"|[=!]~"([A-Za-z0-9 _/:|-]|[.][*+]?){0,100}")$"#
);
/// A name, or `*` for all applications.
pub const NAME_OR_ALL: &str = concat!("^([*]|", name_pattern!(), ")$");
/// The name of a tenant.
pub const TENANT: &str = "^[a-z0-9][a-z0-9._-]{0,62}$";
/// A name, or empty.
const NAME_OR_NONE: &str = concat!("^(", name_pattern!(), ")?$");
/// A secret: app/name or app/name@environment.
const SECRET: &str =
    concat!("^", name_pattern!(), "(/", name_pattern!(), ")+(@", name_pattern!(), ")?$");
/// A schema: NAME, NAME/VERSION or catalogue:NOUN.
pub const SCHEMA: &str =
    concat!("^(catalogue:", name_pattern!(), "|", name_pattern!(), "(/[1-9][0-9]{0,8})?)$");
/// A schema without a version, which is a separate part of the path.
pub const SCHEMA_ALONE: &str = concat!("^(catalogue:)?", name_pattern!(), "$");
/// A JSON pointer into a document.
pub const POINTER: &str = "^(/([^~/]|~0|~1)*){1,64}$";
/// A layer of a document.
pub const PLACE: &str = concat!(
    "^(defaults|(profile|environment|region)/",
    name_pattern!(),
    "|labels/",
    pairs!(),
    ")$"
);
const PLACE_OR_NONE: &str = concat!(
    "^(|defaults|(profile|environment|region)/",
    name_pattern!(),
    "|labels/",
    pairs!(),
    ")$"
);
/// Labels of an instance.
pub const LABELS: &str = concat!("^", pairs!(), "$");
/// A point in the past: a time, a revision or a label. The pattern omits February 29, which is only valid in leap
/// years.
pub const WHEN: &str = concat!(
    "^((19[7-9][0-9]|2[0-9]{3})-",
    "((0[13578]|1[02])-(0[1-9]|[12][0-9]|3[01])|(0[469]|11)-(0[1-9]|[12][0-9]|30)|02-(0[1-9]|1[0-9]|2[0-8]))",
    "T([01][0-9]|2[0-3]):[0-5][0-9]:[0-5][0-9]([.][0-9]{1,9})?Z|",
    name_pattern!(),
    ")$"
);
/// The pattern of an IPv4 address, without anchors.
macro_rules! v4 {
    () => {
        "((25[0-5]|2[0-4][0-9]|1[0-9]{2}|[1-9]?[0-9])[.]){3}(25[0-5]|2[0-4][0-9]|1[0-9]{2}|[1-9]?[0-9])"
    };
}

/// The pattern of an IPv6 address, without anchors.
macro_rules! v6 {
    () => {
        concat!(
            "(([0-9a-fA-F]{1,4}:){7}[0-9a-fA-F]{1,4}|([0-9a-fA-F]{1,4}:){1,7}:",
            "|([0-9a-fA-F]{1,4}:){1,6}:[0-9a-fA-F]{1,4}|([0-9a-fA-F]{1,4}:){1,5}(:[0-9a-fA-F]{1,4}){1,2}",
            "|([0-9a-fA-F]{1,4}:){1,4}(:[0-9a-fA-F]{1,4}){1,3}|([0-9a-fA-F]{1,4}:){1,3}(:[0-9a-fA-F]{1,4}){1,4}",
            "|([0-9a-fA-F]{1,4}:){1,2}(:[0-9a-fA-F]{1,4}){1,5}|[0-9a-fA-F]{1,4}:(:[0-9a-fA-F]{1,4}){1,6}",
            "|:((:[0-9a-fA-F]{1,4}){1,7}|:))"
        )
    };
}

/// An IP address, or empty.
const ADDRESS_OR_NONE: &str = concat!("^(|", v4!(), "|", v6!(), ")$");
/// An IP address or network.
const NETWORK: &str = concat!(
    "^(",
    v4!(),
    "(/(3[0-2]|[12]?[0-9]))?|",
    v6!(),
    "(/(12[0-8]|1[01][0-9]|[1-9]?[0-9]))?)$"
);

/// The hash of a change.
pub const HASH: &str = "^[0-9a-f]{64}$";
/// A version of a schema.
pub const VERSION: &str = "^[1-9][0-9]{0,8}$";

/// A constraint of a field.
#[derive(Clone, Copy, Debug)]
pub enum Constraint {
    /// A text that matches the pattern.
    Pattern(&'static str),
    /// A list of texts that match the pattern, with its maximum length.
    Patterns(&'static str, u32),
    /// One of these texts.
    OneOf(&'static [&'static str]),
    /// Only `true`, because an absent field means false.
    OnlyTrue,
    /// A verb of a permission.
    Verb,
    /// At least one verb.
    Verbs,
    /// Authentication methods.
    AuthMethods,
    /// A number with its minimum and maximum.
    Between(u64, u64),
    /// A non-empty list with its maximum length.
    NonEmptyList(u32),
}

use Constraint::{Between, OneOf, Pattern, Patterns};

const FORMATS: &[&str] = &["", "json", "yaml", "toml", "properties"];
const REPORTED: &[&str] = &["", "applied", "rejected", "failed", "edited"];
const APPROVALS: u64 = meridian_domain::limits::APPROVALS_MAX as u64;
const PROFILES: u32 = meridian_domain::limits::PROFILES_INCLUDED_MAX as u32;
const NETWORKS: u32 = meridian_domain::limits::NETWORKS_MAX as u32;
const QUESTIONS: u32 = meridian_domain::limits::ACCESS_QUESTIONS_MAX as u32;
const EDITS: u32 = meridian_domain::limits::CHANGE_EDITS_MAX as u32;

/// What a run executes.
pub const RUN_KINDS: &[&str] = &["runbook", "chaos"];
const STATUSES: &[&str] = &["", "open", "acknowledged", "mitigated", "resolved"];
const ROLES: &[&str] = &[
    "incident-commander",
    "deputy",
    "scribe",
    "subject-matter-expert",
    "customer-liaison",
    "internal-liaison",
];
/// A document of an application.
const DOCUMENT: &str = concat!("^", name_pattern!(), "/", name_pattern!(), "$");
const DOCUMENT_OR_NONE: &str = concat!("^(", name_pattern!(), "/", name_pattern!(), ")?$");

/// Spaces for which permissions on keys can be granted.
pub const SPACES: &[&str] = &["", "raw", "config"];

/// Authentication methods.
pub const AUTH_METHODS: &[&str] = &["certificate", "token", "jwt", "password", "shares"];
const TOKEN_TTL: Constraint = Between(1, meridian_domain::limits::TOKEN_TTL_SECONDS_MAX);
const KINDS: &[&str] = &[
    "SUBJECT_KIND_USER",
    "SUBJECT_KIND_CERTIFICATE",
    "SUBJECT_KIND_JWT",
    "SUBJECT_KIND_GROUP",
    "SUBJECT_KIND_TOKEN",
];

/// Message, field and constraint. A [required](REQUIRED) text must not be empty.
pub const CONSTRAINTS: &[(&str, &str, Constraint)] = &[
    ("ApplicationState", "profiles", Patterns(NAME, PROFILES)),
    ("BindKeys", "format", OneOf(FORMATS)),
    ("BindKeys", "schema", Pattern(SCHEMA)),
    ("BindSchema", "schema", Pattern(SCHEMA)),
    ("CanManyRequest", "questions", Constraint::NonEmptyList(QUESTIONS)),
    ("CanRequest", "from", Pattern(ADDRESS_OR_NONE)),
    ("CanRequest", "verb", Constraint::Verb),
    ("ChangeSet", "edits", Constraint::NonEmptyList(EDITS)),
    ("ChangeSet", "id", Pattern(NAME_OR_NONE)),
    ("Conditions", "networks", Patterns(NETWORK, NETWORKS)),
    ("Conditions", "proofs", Constraint::AuthMethods),
    ("ConfirmStepRequest", "confirmation", OneOf(&["approve", "done", "failed"])),
    ("ConfigEdit", "remove_application", Pattern(NAME)),
    ("ConfigEdit", "remove_environment", Pattern(NAME)),
    ("ConfigEdit", "remove_freeze", Pattern(NAME)),
    ("ConfigEdit", "remove_label", Pattern(LABEL)),
    ("ConfigEdit", "remove_schema", Pattern(NAME)),
    ("ConfigEdit", "revert", Pattern(NAME)),
    ("ConfigEdit", "revert_with_settings", Pattern(NAME)),
    ("ConfigLayer", "application", Pattern(NAME_OR_NONE)),
    ("ConfigLayer", "document", Pattern(NAME)),
    ("ConfigLayer", "place", Pattern(PLACE_OR_NONE)),
    ("CountRequestsRequest", "client", Pattern("^[0-9a-f]{1,32}$")),
    ("CreateTenantRequest", "administrator", Pattern("^(|spiffe://[^/]+/.+|dns:.+|cn:.+)$")),
    ("CreateSilenceRequest", "application", Pattern(NAME)),
    ("CreateSilenceRequest", "comment", Pattern("[A-Za-z0-9]")),
    ("CreateSilenceRequest", "duration_seconds", Between(1, 7_776_000)),
    ("CreateSilenceRequest", "matchers", Patterns(MATCHER, 32)),
    ("CreateSilenceRequest", "starts_unix_ms", Between(0, i64::MAX as u64)),
    ("CreateTenantRequest", "name", Pattern(TENANT)),
    ("EmergencyFreezeRequest", "environment", Pattern(NAME_OR_NONE)),
    ("EmergencyFreezeRequest", "seconds", Between(0, 604_800)),
    ("EnvironmentState", "approvals", Between(0, APPROVALS)),
    ("EnvironmentState", "parent", Pattern(NAME_OR_NONE)),
    ("EnvironmentState", "profiles", Patterns(NAME, PROFILES)),
    ("FreezeState", "environment", Pattern(NAME_OR_NONE)),
    ("FreezeState", "until_unix_ms", Between(1, i64::MAX as u64)),
    ("Grant", "verbs", Constraint::Verbs),
    ("IncidentRole", "role", OneOf(ROLES)),
    ("IssueTokenRequest", "networks", Patterns(NETWORK, NETWORKS)),
    ("IssueTokenRequest", "ttl_seconds", TOKEN_TTL),
    ("ListHoldersRequest", "verbs", Constraint::Verbs),
    ("OpenIncidentRequest", "environment", Pattern(NAME_OR_NONE)),
    ("OpenIncidentRequest", "policy", Pattern(DOCUMENT_OR_NONE)),
    ("OpenIncidentRequest", "severity", Between(1, 5)),
    ("PutSchema", "name", Pattern(NAME)),
    ("ReportInstanceRequest", "number", Between(0, i64::MAX as u64)),
    ("ReportedDocument", "document", Pattern(NAME)),
    ("ReportedDocument", "sha256", Pattern("^([0-9a-fA-F]{32,64})?$")),
    ("ReportedDocument", "status", OneOf(REPORTED)),
    ("Restore", "application", Pattern(NAME_OR_NONE)),
    ("Restore", "label", Pattern(LABEL)),
    ("Restore", "revision", Between(1, i64::MAX as u64)),
    ("Restore", "unix_ms", Between(1, i64::MAX as u64)),
    ("RestorePart", "document", Pattern(NAME_OR_NONE)),
    ("RestorePart", "environment", Pattern(NAME_OR_NONE)),
    ("SchemaCompatibility", "mode", OneOf(&["", "none", "backward", "forward", "full"])),
    ("Scope", "cluster", Constraint::OnlyTrue),
    ("Scope", "space", OneOf(SPACES)),
    ("Scope", "tenant", Constraint::OnlyTrue),
    ("SecurityPolicy", "methods", Constraint::AuthMethods),
    ("SecurityPolicy", "networks", Patterns(NETWORK, NETWORKS)),
    ("SecurityPolicy", "token_ttl_seconds_max", TOKEN_TTL),
    ("SetApplication", "name", Pattern(NAME)),
    ("SetEnvironment", "name", Pattern(NAME)),
    ("SetFreeze", "name", Pattern(NAME)),
    ("SetLabel", "name", Pattern(LABEL)),
    ("SetPath", "path", Pattern(POINTER)),
    ("SetSecret", "name", Pattern(SECRET)),
    ("ShowServiceLevelRequest", "name", Pattern(OBJECTIVE)),
    ("StartRunRequest", "document", Pattern(DOCUMENT)),
    ("StartRunRequest", "environment", Pattern(NAME_OR_NONE)),
    ("StartRunRequest", "kind", OneOf(RUN_KINDS)),
    ("Subject", "kind", OneOf(KINDS)),
    ("UnsetPath", "path", Pattern(POINTER)),
    ("UpdateIncidentRequest", "policy", Pattern(DOCUMENT_OR_NONE)),
    ("UpdateIncidentRequest", "severity", Between(0, 5)),
    ("UpdateIncidentRequest", "status", OneOf(STATUSES)),
];

/// Required fields of messages.
pub const REQUIRED: &[(&str, &[&str])] = &[
    ("AccessRole", &["name"]),
    ("AddGrantRequest", &["role", "grant"]),
    ("Assignment", &["role"]),
    ("AuditedReads", &["scope"]),
    ("BindKeys", &["keys", "schema"]),
    ("BindRequest", &["subject", "assignment"]),
    ("BindSchema", &["layer", "schema"]),
    ("CanManyRequest", &["questions"]),
    ("CanRequest", &["verb"]),
    ("ChangePasswordRequest", &["old_password", "new_password"]),
    ("ChangeSet", &["edits"]),
    ("ConfigLayer", &["document"]),
    ("ConfirmStepRequest", &["step", "confirmation"]),
    ("CountRequestsRequest", &["client"]),
    ("CreateSilenceRequest", &["application", "duration_seconds", "comment"]),
    ("CreateTenantRequest", &["name"]),
    ("CreateUserRequest", &["name"]),
    ("DeleteRoleRequest", &["name"]),
    ("DeleteUserRequest", &["name"]),
    ("DisableUserRequest", &["name"]),
    ("KeyHistoryRequest", &["key"]),
    ("LinkIdentityRequest", &["person", "identity"]),
    ("UnlinkIdentityRequest", &["person", "identity"]),
    ("FreezeState", &["until_unix_ms"]),
    ("GetRoleRequest", &["name"]),
    ("Grant", &["verbs", "scope"]),
    ("GrantForecastRequest", &["max"]),
    ("IncidentAction", &["text"]),
    ("IncidentRole", &["role"]),
    ("IssueTokenRequest", &["ttl_seconds"]),
    ("JwtIssuer", &["name", "issuer", "audiences", "algorithms"]),
    ("ListHoldersRequest", &["verbs"]),
    ("OpenIncidentRequest", &["title", "severity"]),
    ("PutRoleRequest", &["role"]),
    ("PutSchema", &["name"]),
    ("RawKeys", &["key"]),
    ("RemoveContent", &["layer"]),
    ("ReportedDocument", &["document"]),
    ("RemoveGrantRequest", &["role", "number"]),
    ("RestoreKeysRequest", &["to_revision"]),
    ("RestorePart", &["to"]),
    ("ResumeRequest", &["reason"]),
    ("ConfirmTokenRequest", &["id"]),
    ("RevokeTokenRequest", &["id"]),
    ("SecurityPolicy", &["token_ttl_seconds_max"]),
    ("SetApplication", &["name", "state"]),
    ("SetContent", &["layer"]),
    ("SetEnvironment", &["name", "state"]),
    ("SetFreeze", &["name", "state"]),
    ("SetLabel", &["name"]),
    ("SetPasswordRequest", &["name"]),
    ("SetPath", &["layer", "path", "value"]),
    ("SetSecret", &["name", "value"]),
    ("SetPolicyRequest", &["policy"]),
    ("SetTrustRequest", &["trust"]),
    ("ShowServiceLevelRequest", &["name"]),
    ("StartRunRequest", &["kind", "document", "name"]),
    ("Subject", &["kind", "name"]),
    ("UnbindRequest", &["subject", "role"]),
    ("UnsetPath", &["layer", "path"]),
];

/// Rules of whole messages, in words. As alternatives in the schema, many generators would lose the fields beside them.
pub const MESSAGE_RULES: &[(&str, &str)] = &[
    ("ChangeSet", "With `break_glass`, `reason` is required."),
    ("DiffKeysRequest", "With `prefix`, `from_revision` is required; without it, `key`."),
    ("PreviewChangeRequest", "Exactly one field is required."),
    ("PutSchema", "Either `document` or `yaml` is required."),
    ("RawKeys", "An empty `key` is only valid with `prefix`."),
    ("RestoreKeysRequest", "An empty `key` is only valid with `prefix`."),
    ("Restore", "One of `revision`, `unix_ms` and `label` is required."),
    (
        "SetContent",
        "One of `document`, `yaml`, `toml`, `properties`, `env`, `json` and `text` is required.",
    ),
];
