//! The catalogue: JSON schemas for common configuration that are included in the program.
//!
//! ```text
//!   <noun>.json                    the schema
//!   examples/<noun>.valid.json     a valid document
//!   examples/<noun>.invalid.json   a list of documents, each with one violation and its reason
//! ```
//!
//! Rules for schemas:
//! - Field names are those of existing systems, for example Envoy. The schema lists these systems.
//! - The description says who acts on the document. If Meridian does, the fields that it ignores have `x-meridian-ignored`.
//! - Every field has a description.
//! - Every number and duration has a unit, and bounds with a reason.
//! - Dependencies between fields are rules of the schema.
//!
//! The tests check descriptions, units, bounds and examples.
//!
//! A tenant can extend an included schema: its own schema refers to it with
//! `{"$ref": "urn:meridian:catalogue:retry"}` and adds restrictions next to the reference. Additional fields must start
//! with `x-`.

#[cfg(test)]
mod tests;

use serde_json::Value;

/// The prefix of the names of included schemas.
pub const PREFIX: &str = "urn:meridian:catalogue:";

/// A schema of the catalogue.
#[derive(Clone, Copy, Debug)]
pub struct Entry {
    /// The short name: `retry`.
    pub noun: &'static str,
    /// The text of the schema.
    pub source: &'static str,
    /// The text of a valid document.
    pub valid: &'static str,
    /// Invalid documents with their violations: the text of a JSON list of `{because, path, rule, document}`.
    pub invalid: &'static str,
}

impl Entry {
    /// The name for references from other schemas.
    pub fn name(&self) -> String {
        format!("{PREFIX}{}", self.noun)
    }

    /// Parses the schema. This cannot fail, because the tests parse all texts.
    pub fn schema(&self) -> Value {
        serde_json::from_str(self.source).unwrap_or_default()
    }

    /// Returns a text field of the schema: `title`, `description`, `x-meridian-version`, `x-meridian-group`
    /// (infrastructure, services, data, security, business, observability, operations, delivery, cost).
    pub fn text(&self, field: &str) -> String {
        let schema = self.schema();
        let text = schema.get(field).and_then(Value::as_str);
        text.unwrap_or_default().to_owned()
    }

    /// The systems whose field names the schema uses.
    pub fn systems(&self) -> Vec<String> {
        let schema = self.schema();
        let systems = schema.get("x-meridian-systems").and_then(Value::as_array);
        let names = systems.into_iter().flatten().filter_map(Value::as_str);
        names.map(str::to_owned).collect()
    }
}

/// Creates the entries from the short names; each has three files.
macro_rules! entries {
    ($($noun:literal)*) => {
        &[$(Entry {
            noun: $noun,
            source: include_str!(concat!($noun, ".json")),
            valid: include_str!(concat!("examples/", $noun, ".valid.json")),
            invalid: include_str!(concat!("examples/", $noun, ".invalid.json")),
        }),*]
    };
}

/// All entries, ordered by short name.
pub const ENTRIES: &[Entry] = entries![
    "alert-thresholds"
    "audit"
    "authentication"
    "backup-policy"
    "blue-green"
    "cache-invalidation"
    "canary"
    "certificates"
    "chaos-experiments"
    "circuit-breaker"
    "compute-scaling"
    "concurrency-limit"
    "connection-pool"
    "customer-segments"
    "data-lifecycle"
    "database-tuning"
    "escalation"
    "failback"
    "failover"
    "fraud-thresholds"
    "health-checks"
    "incident-response"
    "kpi-targets"
    "load-balancing"
    "log-archival"
    "log-retention"
    "metrics-collection"
    "network-policy"
    "notification-channels"
    "predictive-scaling"
    "pricing-rules"
    "processing-activities"
    "promotion-rules"
    "rate-limit"
    "recovery-procedures"
    "replication"
    "resource-allocation"
    "resource-limits"
    "retention"
    "retry"
    "service-discovery"
    "sla-targets"
    "storage-policy"
    "streaming-platform"
    "tenant-cost-allocation"
    "timeout"
    "tracing"
    "traffic-routing"
];

/// Returns the entry with this short name.
pub fn entry(noun: &str) -> Option<&'static Entry> {
    ENTRIES.iter().find(|entry| entry.noun == noun)
}

/// Returns the schema with this name, which starts with [`PREFIX`].
pub fn schema_of(name: &str) -> Option<Value> {
    entry(name.strip_prefix(PREFIX)?).map(Entry::schema)
}
