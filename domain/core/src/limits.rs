//! The hard limits of the product, with their reasons.
//!
//! These are constants and not settings, because two members with different limits would accept different requests.
//! Where an operator can lower a limit, the setting is checked against the constant.

/// The default of the maximum size of an encoded request, in bytes: that of etcd, 1.5 MiB.
pub const REQUEST_BYTES_DEFAULT: usize = 1_572_864;

/// The upper bound of that setting, in bytes: chunks of snapshots and frames between members must have room for a value
/// of this size.
pub const REQUEST_BYTES_MAX: usize = 6 * 1024 * 1024;

/// The bytes that the transport accepts in addition to the maximum request size (etcd: 512 KiB).
pub const REQUEST_OVERHEAD_BYTES: usize = 512 * 1024;

/// The default of the maximum number of operations in one level of a transaction (etcd's `--max-txn-ops`).
pub const TXN_OPS_DEFAULT: usize = 128;

/// The upper bound of that setting: checking so many operations takes milliseconds.
pub const TXN_OPS_MAX: usize = 16_384;

/// The maximum nesting depth of transactions. It bounds the stack of recursive functions.
pub const TXN_DEPTH_MAX: usize = 16;

/// The longest time to live of a lease, in seconds (etcd's limit, which fits into a Go duration).
pub const LEASE_TTL_SECONDS_MAX: i64 = 9_000_000_000;

/// The maximum number of leases of one tenant.
pub const LEASES_PER_TENANT_MAX: usize = 1_000_000;

/// The longest tenant name, in bytes (that of a DNS label, so that it can be part of a host name).
pub const TENANT_NAME_BYTES_MAX: usize = 63;

/// The maximum number of tenants of a cluster. Each costs a few KiB on every member.
pub const TENANTS_MAX: usize = 10_000;

/// The maximum number of keys that one swap of two tenants writes. Members write them in one step while other tenants
/// wait: this number needs less than 100 ms of processor time, and must not delay others by more than 250 ms on busy hosts.
pub const TENANT_SWAP_KEYS_MAX: usize = 10_000;

/// The maximum size of these keys and their values, in bytes.
pub const TENANT_SWAP_BYTES_MAX: usize = 16 << 20;

/// The maximum number of keys that a swap compares, whether they differ or not.
pub const TENANT_SWAP_COMPARED_MAX: usize = 250_000;

/// The highest tenant id. The two bits above it contain the kind of a row on disk (`storage/src/row.rs`). No cluster
/// creates a billion tenants in its lifetime.
pub const TENANT_ID_MAX: u32 = (1 << 30) - 1;

/// The longest request id, in bytes.
pub const REQUEST_ID_BYTES_MAX: usize = 128;

/// The number of request ids that are stored per tenant; the oldest is removed first.
pub const REQUEST_IDS_PER_TENANT: usize = 16_384;

/// The largest result that is stored with a request id, in bytes. After a larger result, a retry only receives the
/// revision.
pub const REQUEST_ANSWER_BYTES_MAX: usize = 4_096;

/// The maximum number of members (voters and learners) of a cluster.
pub const MEMBERS_MAX: usize = 64;

/// The maximum number of watches on one stream.
pub const WATCHES_PER_STREAM_MAX: usize = 65_536;

/// The maximum number of distinct revisions in one watch response while the watcher catches up (etcd's limit).
pub const WATCH_BATCH_REVISIONS_MAX: usize = 1_000;

/// The cost of a put in addition to its key and value, in bytes, as etcd counts it against the quota.
pub const PUT_OVERHEAD_BYTES: u64 = 256;

/// The size that a tenant above its quota can still use for alerts, halts and incidents, in bytes.
pub const RESERVED_BYTES: u64 = 4 * 1024 * 1024;

/// The number of keys that such a tenant can still create for them.
pub const RESERVED_KEYS: u64 = 4_096;

/// The part of [`RESERVED_BYTES`] that such a tenant can use for access rules and the records of configuration changes.
pub const OPERATOR_RESERVED_BYTES: u64 = 1024 * 1024;

/// The part of [`RESERVED_KEYS`] for them.
pub const OPERATOR_RESERVED_KEYS: u64 = 1_024;

/// The largest text of one schema, in bytes. The largest schema of the catalogue has 40 KiB.
pub const SCHEMA_BYTES_MAX: usize = 256 * 1024;

/// The maximum nesting depth of a schema, and of a document that is validated.
pub const SCHEMA_DEPTH_MAX: usize = 100;

/// The maximum number of subschemas of one schema, including those of the schemas it refers to.
pub const SUBSCHEMAS_MAX: usize = 10_000;

/// The maximum number of subschemas that apply to one value of a document: `allOf` of references to `allOf` of references grows
/// exponentially.
pub const SUBSCHEMAS_PER_VALUE_MAX: u64 = 10_000;

/// The maximum memory of one compiled pattern, in bytes. The run time of patterns is linear in the length of the text.
pub const PATTERN_BYTES_MAX: usize = 1024 * 1024;

/// The maximum number of patterns of one schema.
pub const PATTERNS_MAX: usize = 512;

/// The maximum number of violations that are reported for one document: nobody reads more at once.
pub const VIOLATIONS_MAX: usize = 64;

/// The longest value shown in a violation, in characters.
pub const VALUE_SHOWN_CHARS_MAX: usize = 80;

/// The maximum number of rules of one schema.
pub const RULES_MAX: usize = 512;

/// The longest rule, in bytes.
pub const RULE_BYTES_MAX: usize = 2_048;

/// The maximum number of nodes of a rule's syntax tree.
pub const RULE_NODES_MAX: usize = 1_024;

/// The maximum nesting depth of a rule: brackets, chains of fields and operators. Its parser and interpreter are
/// recursive; twice this depth takes 2 MiB of stack without optimisation. The deepest rule of the catalogue has 15.
pub const RULE_DEPTH_MAX: usize = 16;

/// The maximum cost of one evaluation of a rule, in steps. A step is a loop iteration, a call, or 64 bytes of input.
pub const RULE_COST_MAX: u64 = 100_000;

/// The maximum cost of all rules of one document, in the same steps.
pub const RULES_COST_MAX: u64 = 300_000;

/// The maximum number of values that defaults of a schema add to one document.
pub const DEFAULTS_MAX: usize = 10_000;

/// The longest name of a user, role or subject, in bytes. SPIFFE ids have up to 2,048.
pub const ACCESS_NAME_BYTES_MAX: usize = 2_048;

/// The maximum number of grants of one role: its document must fit one request.
pub const GRANTS_PER_ROLE_MAX: usize = 4_096;

/// The maximum number of roles of one caller, including inherited ones.
pub const ROLES_PER_SUBJECT_MAX: usize = 256;

/// The maximum depth of the inheritance between roles.
pub const ROLE_DEPTH_MAX: usize = 16;

/// The maximum number of grants of one caller. Decisions are measured with a tenth of it.
pub const GRANTS_PER_SUBJECT_MAX: usize = 100_000;

/// The maximum number of grants with globs of one caller. They are tried one after the other if no interval allows a key.
pub const GLOBS_PER_SUBJECT_MAX: usize = 256;

/// The maximum number of users of one tenant.
pub const USERS_PER_TENANT_MAX: i64 = 1_000_000;

/// Subjects of JWTs and certificates that a tenant adds to its table of people by itself. A tenth of them may be programs.
pub const KNOWN_IDENTITIES_MAX: i64 = 100_000;

/// Identities of one person.
pub const IDENTITIES_PER_PERSON_MAX: usize = 32;

/// The maximum number of roles of one tenant.
pub const ROLES_PER_TENANT_MAX: i64 = 10_000;

/// The maximum number of tokens of one tenant, including expired ones that were not removed.
pub const TOKENS_PER_TENANT_MAX: i64 = 1_000_000;

/// The maximum number of subjects for which a preview of a change of the rules lists permissions.
pub const PREVIEW_SUBJECTS_MAX: usize = 100;

/// The maximum number of gained and of lost grants that it lists for one subject.
pub const PREVIEW_GRANTS_MAX: usize = 50;

/// The maximum number of pairs of grants that a preview compares, about a tenth of a second.
pub const PREVIEW_COMPARISONS_MAX: usize = 10_000_000;

/// The maximum number of sign-ins of browsers of one tenant that users ended early and that are still remembered. A sign-in
/// lasts 12 hours.
pub const ENDED_SIGN_INS_MAX: usize = 20_000;

/// The maximum number of them of one holder, so that nobody uses up the limit of the tenant.
pub const ENDED_SIGN_INS_PER_HOLDER_MAX: usize = 1_000;

/// The maximum number of holders from which a deleted role is revoked automatically. With more, revoke the role from some
/// holders first.
pub const ROLE_HOLDERS_MAX: usize = 4_096;
/// The issuers that a token names, if tokens issue tokens. Every record of its holder contains them.
pub const TOKEN_ISSUERS_MAX: usize = 8;

/// The largest key set of an issuer, inline or fetched, in bytes. The largest sets of public providers have a third of
/// it.
pub const ISSUER_KEYS_BYTES_MAX: usize = 64 * 1024;

/// The maximum number of networks in one condition, token or policy.
pub const NETWORKS_MAX: usize = 64;

/// The longest lifetime of a token, in seconds: 90 days.
pub const TOKEN_TTL_SECONDS_MAX: u64 = 90 * 24 * 60 * 60;

/// The maximum number of audit records in one batch of a member's journal. Applying a batch takes milliseconds.
pub const AUDIT_BATCH_RECORDS_MAX: usize = 1_000;

/// The largest record of a member's audit journal, in bytes. The record of a write can be as large as the keys of the
/// write.
pub const AUDIT_RECORD_BYTES_MAX: usize = 64 * 1024;

/// The maximum number of incarnations of audit journals: one per member, and lost ones that are not accounted for.
pub const AUDIT_JOURNALS_MAX: usize = 1_024;

/// The maximum number of keys that have signed checkpoints: those of all present and former members.
pub const AUDIT_SIGNERS_MAX: usize = 4_096;

/// The maximum number of sinks of one audit trail.
pub const AUDIT_SINKS_MAX: usize = 16;

/// The longest name of a sink, in bytes.
pub const AUDIT_SINK_NAME_BYTES_MAX: usize = 64;

/// The maximum number of entries in one list of a policy: issuers, audiences, trust domains, regions.
pub const POLICY_LIST_MAX: usize = 256;

/// The maximum number of users, roles, bindings or tokens on one page of a list.
pub const ACCESS_PAGE_MAX: usize = 1_000;

/// The maximum number of subjects in the answer to the question who may do something.
pub const HOLDERS_MAX: usize = 100;

/// The maximum number of questions about permissions in one request.
pub const ACCESS_QUESTIONS_MAX: usize = 256;

/// The maximum number of keys and folders on one page.
pub const KEYS_PAGE_MAX: usize = 1_000;

/// The maximum number of keys whose names are searched for one page. This takes a few milliseconds.
pub const KEYS_SEARCHED_MAX: usize = 50_000;

/// The maximum number of words of a search.
pub const SEARCH_WORDS_MAX: usize = 16;

/// The maximum number of results of each kind that a search of configuration returns.
pub const SEARCH_RESULTS_MAX: usize = 100;

/// A search of configuration ends after the document with this value, and can continue there. This takes about a tenth of a
/// second.
pub const VALUES_SEARCHED_MAX: usize = 100_000;

/// The number of characters of a value that are searched.
pub const VALUE_SEARCHED_CHARS: usize = 1_000;

/// The longest name of an environment, application and so on, in bytes (that of a DNS label, as in Kubernetes).
pub const CONFIG_NAME_BYTES_MAX: usize = 63;

/// The maximum nesting depth of a configuration document: more than people write, and safe for the stack.
pub const CONFIG_DEPTH_MAX: usize = 64;

/// The longest literal of a number, in bytes. The largest `f64` without an exponent has 309 digits; ids have 39.
pub const NUMBER_BYTES_MAX: usize = 512;

/// The largest content of one layer, in bytes of its canonical form. A change writes it up to three times (in the layer, and
/// before and after in the history), and must fit into one request.
pub const CONFIG_CONTENT_BYTES_MAX: usize = 256 * 1024;

/// The maximum number of values of one document, with merged layers and resolved references. It bounds the expansion of small
/// texts with YAML anchors or references to objects.
pub const CONFIG_NODES_MAX: usize = 100_000;

/// The same two limits for the document of flags, which programs need as a whole: 10,000 flags with a few rules each.
pub const FLAG_LAYER_BYTES_MAX: usize = 4 * 1024 * 1024;
pub const FLAG_NODES_MAX: usize = 500_000;

/// The maximum size of a request to change configuration, in bytes. It can contain such a layer.
pub const CHANGE_MESSAGE_BYTES_MAX: usize = REQUEST_BYTES_MAX + REQUEST_OVERHEAD_BYTES;

/// The maximum length of a chain of references.
pub const REFERENCE_DEPTH_MAX: usize = 16;

/// The maximum number of environments of one tenant.
pub const ENVIRONMENTS_MAX: usize = 256;

/// The maximum depth of the environment tree.
pub const ENVIRONMENT_DEPTH_MAX: usize = 16;

/// The maximum number of profiles that one application or environment includes.
pub const PROFILES_INCLUDED_MAX: usize = 16;

/// The maximum number of applications of one tenant.
pub const APPLICATIONS_MAX: usize = 10_000;

/// The maximum number of labels of one selector, and of one instance.
pub const LABEL_PAIRS_MAX: usize = 16;

/// The maximum number of label combinations of one document: every consistent union of its selectors is checked.
pub const LABEL_SETS_MAX: usize = 256;

/// The maximum number of effective documents that one change reaches, including equal ones.
pub const EFFECTIVE_REACHED_MAX: usize = 500_000;

/// The maximum number of effective documents that are checked for one change. An environment that gets the document of its parent
/// does not count.
pub const EFFECTIVE_CHECKED_MAX: usize = 20_000;

/// The maximum number of edits in one change. A directory of files is applied as one change.
pub const CHANGE_EDITS_MAX: usize = 4_096;

/// The maximum number of comparisons that guard one change in apply. Documents and applications do not count beyond it: a change that
/// depends on more of them is guarded by ranges.
pub const CHANGE_GUARDS_MAX: usize = 16_384;

/// The maximum number of expired history entries that one change removes; the next changes remove the rest.
pub const HISTORY_REMOVED_MAX: usize = 64;

/// The maximum number of scheduled changes of one tenant that are tried at once when they are due.
pub const DUE_CHANGES_TRIED_MAX: usize = 16;

/// The maximum number of transactions that become visible together.
pub const SEQUENCE_STEPS_MAX: usize = 64;

/// The longest reason or ticket of a change, in bytes.
pub const REASON_BYTES_MAX: usize = 4_096;

/// The maximum number of approvals that an environment can require.
pub const APPROVALS_MAX: u32 = 16;

/// The maximum number of violations that are reported for one change.
pub const VIOLATIONS_SHOWN_MAX: usize = 50;

/// The maximum number of schemas of one tenant.
pub const SCHEMAS_MAX: usize = 1_000;

/// The maximum number of versions of one schema.
pub const SCHEMA_VERSIONS_MAX: u32 = 1_000;

/// The maximum number of schemas that one schema refers to, directly or indirectly.
pub const SCHEMA_REFERENCES_MAX: usize = 64;

/// The maximum number of bindings of raw keys of one tenant. If a tenant has such bindings, each put reads all of them.
pub const KEY_BINDINGS_MAX: usize = 256;

/// The maximum number of stored values of raw keys that are validated for one change.
pub const KEYS_CHECKED_MAX: usize = 10_000;

/// The number of compiled schemas that a process caches. One takes some ten kilobytes.
pub const COMPILED_SCHEMAS_MAX: usize = 512;

/// The longest name of a rotation target, in bytes.
pub const TARGET_NAME_BYTES_MAX: usize = 63;
