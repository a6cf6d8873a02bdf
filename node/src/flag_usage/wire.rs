//! Conversions between `meridian.v1.FlagUsageService` and the domain.

use meridian_domain::config::name::{Application, Environment};
use meridian_domain::flag_usage::{Counts, FlagSetName, Usage};
use meridian_domain::rejection::Rejection;
use meridian_proto::api::v1;

/// The name of the flags of an application in an environment.
pub fn set_name(application: &str, environment: &str) -> Result<FlagSetName, Rejection> {
    let environment = match environment {
        "" => None,
        name => Some(Environment::new(name)?),
    };
    Ok(FlagSetName { application: Application::new(application)?, environment })
}

/// Converts reported evaluations, all at this time.
pub fn counts(request: &v1::ReportFlagUsageRequest, now_ms: u64) -> Counts {
    let mut counts = Counts::default();
    for flag in &request.flags {
        for variant in &flag.variants {
            counts.add(&flag.flag, &variant.variant, variant.count, now_ms);
        }
    }
    counts
}

/// Converts usage to its message.
pub fn write_usage(usage: &Usage, unheard: Vec<String>) -> v1::ListFlagUsageResponse {
    let flags = usage.flags.iter().map(|(name, flag)| {
        let variants = flag.variants().into_iter();
        v1::FlagUsage {
            flag: name.to_string(),
            last_unix_ms: flag.last_ms,
            variants: variants
                .map(|(variant, count)| v1::FlagVariantCount { variant: variant.into(), count })
                .collect(),
        }
    });
    v1::ListFlagUsageResponse {
        flags: flags.collect(),
        counted_unix_ms: usage.counted_since_ms(),
        since_unix_ms: usage.since_ms,
        all_unix_ms: usage.all_ms,
        unheard,
    }
}
