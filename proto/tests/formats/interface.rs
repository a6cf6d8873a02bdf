//! The rules of `docs/interface-rules.md` hold for all messages of Meridian's API.
//!
//! `interface-exceptions.txt` lists what was released before the rules. It must not grow: a new name follows the rules, and a new readable
//! field can stand beside an old one.

use std::collections::BTreeSet;

use prost_reflect::{EnumDescriptor, FieldDescriptor, Kind, MessageDescriptor, MethodDescriptor};

const EXCEPTIONS: &str = include_str!("../interface-exceptions.txt");

/// Methods with these first words change nothing.
const READS: [&str; 54] = [
    "Answer",
    "Applications",
    "Bindings",
    "Can",
    "Certificate",
    "Check",
    "Checkpoints",
    "Compare",
    "Consistency",
    "Convert",
    "Count",
    "Describe",
    "Detection",
    "Detokenize",
    "Diff",
    "Documents",
    "Edits",
    "Environments",
    "Erasures",
    "Evaluate",
    "Exceptions",
    "Explain",
    "Export",
    "Find",
    "Freezes",
    "Gaps",
    "Get",
    "Halts",
    "History",
    "Keys",
    "Labels",
    "List",
    "Masks",
    "OnCall",
    "Overview",
    "Plan",
    "Preview",
    "Procedures",
    "Prove",
    "Read",
    "Records",
    "Retokenize",
    "ScheduledShred",
    "Search",
    "Show",
    "States",
    "Status",
    "Tail",
    "Timeline",
    "Tokenize",
    "Undelivered",
    "Waiting",
    "Watch",
    "WhoAmI",
];

/// Methods that change something outside of the tenants' data, which therefore has no revision.
const WITHOUT_REVISION: [&str; 7] = [
    // An audit record.
    "BreakGlassService.Open",
    // The membership.
    "ClusterService.AddMember",
    // The level of the record formats.
    "ClusterService.FinishUpgrade",
    // The memory of a member.
    "ExperimentService.Track",
    "FlagUsageService.Report",
    "InstanceService.Report",
    "SecretService.UnlockKeys",
];

#[test]
fn new_messages_follow_the_rules_of_the_interface() {
    let pool = meridian_proto::descriptors_with_comments();
    let mut broken = BTreeSet::new();
    let is_ours = |name: &str| name.starts_with("meridian.v1.");
    for message in pool.all_messages().filter(|message| is_ours(message.full_name())) {
        for field in message.fields() {
            broken.extend(field_problem(&message, &field));
        }
    }
    for each in pool.all_enums().filter(|each| is_ours(each.full_name())) {
        broken.extend(enum_problem(&each));
    }
    for service in pool.services().filter(|service| is_ours(service.full_name())) {
        broken.extend(service.methods().filter_map(|method| method_problem(&method)));
    }
    let known: BTreeSet<String> = EXCEPTIONS.lines().map(str::to_owned).collect();
    let new: Vec<&String> = broken.difference(&known).collect();
    assert!(new.is_empty(), "these names break the rules of the interface:\n{new:#?}");
    let repaired: Vec<&String> = known.difference(&broken).collect();
    assert!(repaired.is_empty(), "remove these lines from the exceptions:\n{repaired:#?}");
}

fn field_problem(message: &MessageDescriptor, field: &FieldDescriptor) -> Option<String> {
    let name = field.name();
    let has_text = message.get_field_by_name(&format!("{name}_hex")).is_some();
    let is_number = matches!(
        field.kind(),
        Kind::Int32 | Kind::Int64 | Kind::Uint32 | Kind::Uint64 | Kind::Sint32 | Kind::Sint64
    );
    let ends = |endings: &[&str]| endings.iter().any(|ending| name.ends_with(ending));
    let problem = if is_number && !has_text && (name == "id" || ends(&["_id"])) {
        "an id is text"
    } else if is_number && (ends(&["_at", "_time", "_date"]) || name == "time") {
        "a time is `.._unix_ms`"
    } else if is_number && ends(&["timeout", "duration", "interval", "age", "ttl"]) {
        "a duration has its unit at the end"
    } else {
        return None;
    };
    Some(format!("{}.{name}: {problem}", message.name()))
}

fn enum_problem(each: &EnumDescriptor) -> Option<String> {
    let first = each.values().next()?;
    let is_open = first.number() == 0 && first.name().ends_with("_UNSPECIFIED");
    (!is_open).then(|| format!("{}: the first value is `.._UNSPECIFIED`", each.name()))
}

fn method_problem(method: &MethodDescriptor) -> Option<String> {
    let is_read = READS.iter().any(|words| {
        let rest = method.name().strip_prefix(words);
        rest.is_some_and(|rest| !rest.starts_with(|next: char| next.is_ascii_lowercase()))
    });
    let has_revision = method.output().get_field_by_name("revision").is_some();
    let name = format!("{}.{}", method.parent_service().name(), method.name());
    let is_exempt = is_read || has_revision || WITHOUT_REVISION.contains(&&*name);
    (!is_exempt).then(|| format!("{name}: the answer of a write has its `revision`"))
}
