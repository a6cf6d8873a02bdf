//! The lines of `meridian status` that say what members do while they are cut off.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use meridian_client::ClusterStatusResponse;
use serde_json::Value;

use crate::out::Out;

/// The names of the members, by their `--max-rules-age` in milliseconds.
#[derive(Default)]
pub(crate) struct RulesAges<'a>(BTreeMap<u64, Vec<&'a str>>);

impl<'a> RulesAges<'a> {
    /// Adds a member, unless it has the default in a cluster without regions.
    pub(crate) fn add(&mut self, status: &'a ClusterStatusResponse) {
        let has_regions = status.members.iter().any(|member| !member.region.is_empty());
        if let Some(member) = &status.member
            && (has_regions || status.max_rules_age_ms > 0)
        {
            self.0.entry(status.max_rules_age_ms).or_default().push(&member.name);
        }
    }

    /// The milliseconds by the name of the member.
    pub(crate) fn to_json(&self) -> Value {
        self.0.iter().flat_map(|(ms, names)| names.iter().map(move |name| (*name, *ms))).collect()
    }

    pub(crate) fn print(&self, out: &mut Out) -> io::Result<()> {
        if !self.0.is_empty() {
            out.line("")?;
        }
        for (ms, names) in &self.0 {
            let choice = if *ms == 0 {
                "programs are not served, so that revocations always apply (max-rules-age is 0; \
                 set 24h for a region that works by itself)"
                    .to_owned()
            } else {
                format!(
                    "programs are served with the last access rules for {} (max-rules-age)",
                    age(*ms)
                )
            };
            out.paragraph(format!("If cut off ({}): {choice}.", names.join(", ")))?;
        }
        Ok(())
    }
}

/// As operators write it: `24h` instead of `1day`.
fn age(ms: u64) -> String {
    const HOUR_MS: u64 = 3_600_000;
    if ms.is_multiple_of(HOUR_MS) {
        return format!("{}h", ms / HOUR_MS);
    }
    humantime::format_duration(Duration::from_millis(ms)).to_string()
}
