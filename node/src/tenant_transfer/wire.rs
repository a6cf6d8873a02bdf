//! Conversions of the requests that restore and swap tenants.

use meridian_domain::change::draft::restored_rows::TenantRow;
use meridian_domain::command::AdminCommand;
use meridian_domain::config::exchange;
use meridian_domain::intent::Intent;
use meridian_domain::key::{KeyRange, RangeEnd, Space};
use meridian_domain::name::TenantName;
use meridian_domain::rejection::Rejection;
use meridian_domain::restore::RestoreStep;
use meridian_domain::subject::unfinished::SwapSelection;
use meridian_domain::swap::SwapRejection;
use meridian_proto::api::v1;

/// The tenant that a request restores, and the step that it asks for. No tenant has the ID zero,
/// which also stands for a text that is no ID.
pub fn restore_step(request: &v1::RestoreTenantRequest) -> Result<(u32, RestoreStep), Rejection> {
    let rows = request.rows.iter().zip(1..).map(|(row, number)| {
        let space = Space::named(&row.space).ok_or(SwapRejection::InvalidRow { number })?;
        Ok(TenantRow { space, key: row.key.clone(), value: row.value.clone() })
    });
    let step = match (request.id.is_empty(), request.finish) {
        (true, false) if request.rows.is_empty() => RestoreStep::Begin,
        (false, true) if request.rows.is_empty() => RestoreStep::Finish,
        (_, false) => RestoreStep::Rows(rows.collect::<Result<_, Rejection>>()?),
        (_, true) => return Err(SwapRejection::InvalidRow { number: 1 }.into()),
    };
    Ok((request.id.parse().unwrap_or(0), step))
}

/// Converts a request to swap two tenants.
pub fn swap(request: &v1::SwapTenantsRequest) -> Result<Intent, Rejection> {
    Ok(Intent::Admin(AdminCommand::TenantSwap {
        first: TenantName::new(&request.name)?,
        second: TenantName::new(&request.other)?,
        ranges: swap_ranges(request),
        txns: None,
    }))
}

/// What a request swaps, in its own terms.
pub fn swap_selection(request: &v1::SwapTenantsRequest) -> SwapSelection {
    SwapSelection {
        configuration: request.configuration,
        key_prefix: request.key_prefix.clone(),
        key_start: request.key_start.clone(),
        key_end: request.key_end.clone(),
    }
}

/// What a request swaps; raw keys are last. Without a selection, this is the configuration and all keys.
pub fn swap_ranges(request: &v1::SwapTenantsRequest) -> Vec<(Space, KeyRange)> {
    let (start, end) = (&request.key_start, &request.key_end);
    let selects_keys = request.key_prefix.is_some() || !start.is_empty() || !end.is_empty();
    let mut ranges = vec![];
    if request.configuration || !selects_keys {
        ranges = exchange::ranges();
    }
    if selects_keys || !request.configuration {
        let mut keys = KeyRange::prefix(request.key_prefix.clone().unwrap_or_default());
        if *start > keys.start {
            keys.start = start.clone();
        }
        let ends_earlier = match &keys.end {
            RangeEnd::Before(prefix_end) => end < prefix_end,
            RangeEnd::Single | RangeEnd::Open => true,
        };
        if !end.is_empty() && ends_earlier {
            keys.end = RangeEnd::Before(end.clone());
        }
        ranges.push((Space::RAW, keys));
    }
    ranges
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn an_invalid_name_is_rejected() {
        let bad = Rejection::from(TenantName::new("No").unwrap_err());
        let swap_request = v1::SwapTenantsRequest {
            name: "team".into(),
            other: "No".into(),
            ..v1::SwapTenantsRequest::default()
        };
        assert_eq!(swap(&swap_request).unwrap_err(), bad);
    }

    #[test]
    fn a_part_of_two_tenants_can_be_swapped() {
        let keys = |prefix: &'static str| (Space::RAW, KeyRange::prefix(prefix.into()));
        let between = |start: &'static str, end: RangeEnd| {
            let start = start.into();
            (Space::RAW, KeyRange { start, end })
        };
        let configuration = exchange::ranges();
        let with = |range| [configuration.clone(), vec![range]].concat();
        let cases = [
            ((false, None, "", ""), with(keys(""))),
            ((true, None, "", ""), configuration.clone()),
            ((true, Some("k"), "", ""), with(keys("k"))),
            ((false, Some(""), "", ""), vec![keys("")]),
            ((false, Some("k/"), "", ""), vec![keys("k/")]),
            (
                (false, Some("k/"), "k/3", "k/5"),
                vec![between("k/3", RangeEnd::Before("k/5".into()))],
            ),
            ((false, Some("k/"), "a", "z"), vec![between("k/", RangeEnd::Before("k0".into()))]),
            ((false, None, "k", ""), vec![between("k", RangeEnd::Open)]),
        ];
        for ((configuration, key_prefix, key_start, key_end), expected) in cases {
            let request = v1::SwapTenantsRequest {
                name: "a".into(),
                other: "b".into(),
                configuration,
                key_prefix: key_prefix.map(Into::into),
                key_start: key_start.into(),
                key_end: key_end.into(),
                ..v1::SwapTenantsRequest::default()
            };
            assert_eq!(swap_ranges(&request), expected, "{request:?}");
        }
    }
}
