//! `meridian flag usage`: how often flags are evaluated.

use std::collections::BTreeMap;

use meridian_client::Client;
use meridian_client::flags::FlagUsage;
use meridian_domain::time::DAY_MS;
use meridian_runtime::clock::unix_s;
use serde_json::json;

use crate::config::time;
use crate::failure::Failure;
use crate::out::Out;

/// A flag is stale if nobody has evaluated it for this time.
const UNUSED_DAYS: u64 = 30;

/// The usage of the flags of an application in an environment.
pub(super) struct UsageByFlag {
    usage: FlagUsage,
    now_ms: u64,
}

impl UsageByFlag {
    pub async fn read(client: &Client, application: &str, env: &str) -> Result<Self, Failure> {
        let usage = client.flag_usage(application, env).await?;
        let now_ms = unix_s() as u64 * 1_000;
        Ok(Self { usage, now_ms })
    }

    /// Why a flag seems to be unused. None if it is used, or if that is not known: evaluations must have been recorded for
    /// long enough, and no program may have requested all flags at once.
    pub fn unused(&self, flag: &str) -> Option<String> {
        let begin = self.now_ms.saturating_sub(UNUSED_DAYS * DAY_MS);
        let usage = &self.usage;
        if usage.since_ms == 0 || usage.since_ms > begin || usage.all_ms > begin {
            return None;
        }
        match usage.flags.get(flag) {
            None => Some("never evaluated".to_owned()),
            Some(flag) if flag.last_ms < begin => {
                Some(format!("not evaluated since {}", time(flag.last_ms)))
            }
            Some(_) => None,
        }
    }

    /// Prints the usage of one flag, or of all.
    pub fn print(&self, out: &mut Out, only: Option<&str>) -> Result<(), Failure> {
        let usage = &self.usage;
        let flags = usage.flags.iter();
        let flags = flags.filter(|(name, _)| only.is_none_or(|only| only == *name));
        let flags: BTreeMap<_, _> = flags.collect();
        for member in &usage.unheard {
            note!("member {member} did not answer: evaluations of the last minutes may be missing");
        }
        let json = {
            let flags = flags.iter().map(|(name, flag)| {
                json!({"flag": name, "last": time(flag.last_ms), "variants": flag.variants})
            });
            json!({
                "counted_since": time(usage.counted_ms),
                "all_flags_requested": time(usage.all_ms),
                "flags": flags.collect::<Vec<_>>(),
            })
        };
        out.show(&json, |out| {
            if flags.is_empty() {
                out.line("no evaluations")?;
            } else {
                let rows = flags.iter().map(|(name, flag)| {
                    let total: u64 = flag.variants.values().sum();
                    let variants = flag.variants.iter().map(|(variant, count)| {
                        let variant = match variant.as_str() {
                            "" => "(default of the program)",
                            name => name,
                        };
                        let share = 100.0 * *count as f64 / total.max(1) as f64;
                        format!("{variant} {count} ({share:.1} %)")
                    });
                    let variants: Vec<String> = variants.collect();
                    let last = time(flag.last_ms);
                    vec![(*name).clone(), last, total.to_string(), variants.join(", ")]
                });
                out.table(&["FLAG", "LAST", "EVALUATIONS", "VARIANTS"], rows.collect())?;
                out.line(format!("evaluations since {}", time(usage.counted_ms)))?;
            }
            if usage.all_ms > 0 {
                out.line(format!(
                    "a program requested all flags at once at {}; which of them it uses is not known",
                    time(usage.all_ms)
                ))?;
            }
            Ok(())
        })
    }
}

#[cfg(test)]
mod tests {
    use meridian_client::flags::FlagEvaluations;

    use super::*;
    use crate::out::OutputFormat;
    use crate::tests::printed;

    const DAY: u64 = 86_400_000;

    fn usage(since_ms: u64, all_ms: u64) -> UsageByFlag {
        let flag = FlagEvaluations {
            last_ms: 40 * DAY,
            variants: BTreeMap::from([("on".to_owned(), 1), ("off".to_owned(), 3)]),
        };
        let usage = FlagUsage {
            flags: BTreeMap::from([("old".to_owned(), flag)]),
            since_ms,
            all_ms,
            ..FlagUsage::default()
        };
        UsageByFlag { usage, now_ms: 100 * DAY }
    }

    #[test]
    fn a_flag_is_only_called_unused_if_that_is_known() {
        let known = usage(DAY, 0);
        assert_eq!(known.unused("new").as_deref(), Some("never evaluated"));
        assert_eq!(
            known.unused("old").as_deref(),
            Some("not evaluated since 1970-02-10T00:00:00Z")
        );
        assert_eq!(usage(90 * DAY, 0).unused("new"), None, "counted for ten days");
        assert_eq!(usage(DAY, 99 * DAY).unused("new"), None, "all flags are requested");
        assert_eq!(usage(0, 0).unused("new"), None);
    }

    #[test]
    fn usage_shows_the_share_of_each_variant() {
        let table = printed(OutputFormat::Table, |out| usage(DAY, 0).print(out, None));
        assert!(table.contains("off 3 (75.0 %), on 1 (25.0 %)"), "{table}");
        let other = printed(OutputFormat::Simple, |out| usage(DAY, 0).print(out, Some("x")));
        assert_eq!(other, "no evaluations\n");
    }
}
