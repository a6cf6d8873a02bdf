//! The limits of service levels, forecasts, costs and compliance in `docs/limits.md`: each can be reached, and not exceeded.

use meridian_domain::codec::StoredRow;
use meridian_domain::compliance::Day;
use meridian_domain::compliance::control::Control;
use meridian_domain::compliance::request::{ChangeRecord, RecordChange};
use meridian_domain::cost::money::Money;
use meridian_domain::cost::rows::{Correction, Names, correction_key, names_key};
use meridian_domain::cost::{Correct, Month};
use meridian_domain::forecast::KnownForecasts;
use meridian_domain::intent::{FeatureWrite, Intent};
use meridian_domain::key::Space;
use meridian_domain::level;
use meridian_domain::rejection::Rejection;
use meridian_domain::service_level::KnownLevels;
use meridian_domain::service_level::figures::ListKeyFigures;
use meridian_domain::txn::{Op, Txn};

use super::limits::is_exact;
use super::{ConfigFixture, NOW_MS, application, content};

/// Checks that all of `limit` things are used, and that one more is left out with a problem that names the limit. `read` returns the
/// number of those in use, and the problems.
#[track_caller]
fn is_cut_at(limit: usize, read: impl Fn(usize) -> (usize, Vec<String>)) {
    assert_eq!(read(limit), (limit, Vec::<String>::new()));
    let (used, problems) = read(limit + 1);
    assert_eq!((used, problems.len()), (limit, 1), "{problems:?}");
    assert!(problems[0].contains(&format!(" {limit} ")), "{problems:?}");
}

fn empty_tenant() -> ConfigFixture {
    let mut fixture = ConfigFixture::new();
    fixture.tenant.level = level::NEWEST;
    fixture
}

/// A tenant with one application for each text, which is the content of its `document`.
fn with_documents(document: &str, texts: &[String]) -> ConfigFixture {
    let edits = texts.iter().enumerate().flat_map(|(n, text)| {
        [application(&format!("a{n}")), content(&format!("a{n}/{document}@defaults"), text)]
    });
    let mut fixture = empty_tenant();
    fixture.commit("ann", edits.collect()).unwrap();
    fixture
}

/// Documents with `count` elements in all, in lists that are short enough for the schemas of the catalogue.
fn lists(field: &str, count: usize, element: impl Fn(usize) -> String) -> Vec<String> {
    let elements: Vec<String> = (0..count).map(element).collect();
    elements.chunks(25).map(|part| format!(r#"{{"{field}":[{}]}}"#, part.join(","))).collect()
}

fn write(
    fixture: &mut ConfigFixture,
    request: impl FeatureWrite + 'static,
) -> Result<(), Rejection> {
    assert!(fixture.tenant.write("as:ann", Intent::feature(request))?, "the write was stale");
    Ok(())
}

/// Stores rows without planning a request for each.
fn store(fixture: &mut ConfigFixture, rows: impl IntoIterator<Item = Op>) {
    assert!(fixture.tenant.apply(&Txn::guarded(vec![], rows.into_iter().collect())));
}

#[test]
fn service_level_objectives_of_a_tenant() {
    is_cut_at(500, |count| {
        let objective = |n| format!(r#"{{"name":"o{n}","type":"availability","target":0.999}}"#);
        let fixture = with_documents("sla-targets", &lists("objectives", count, objective));
        let known = KnownLevels::read(&fixture.tenant).unwrap();
        (known.objectives.len(), known.problems)
    });
}

#[test]
fn key_figures_of_a_tenant() {
    is_cut_at(200, |count| {
        let figure = |n| format!(r#"{{"key":"k{n}","unit":"percent","target":1}}"#);
        let fixture = with_documents("kpi-targets", &lists("kpis", count, figure));
        let listed = fixture.read(&ListKeyFigures(None)).unwrap();
        (listed.figures.len(), listed.problems)
    });
}

#[test]
fn forecasts_of_a_tenant() {
    let scaling = r#"{"limits":{"maxReplicas":9},
        "metricSpecifications":[{"predefinedMetricPair":"Custom","query":"load","targetValue":1}]}"#;
    is_cut_at(200, |count| {
        let fixture = with_documents("predictive-scaling", &vec![scaling.to_owned(); count]);
        let known = KnownForecasts::read(&fixture.tenant).unwrap();
        (known.forecasts.len(), known.problems)
    });
}

#[test]
fn corrections_of_costs_in_a_month() {
    let prices = r#"{"currency":"EUR","prices":{"readsMillion":"1"}}"#;
    let (month, amount) = (Month::at(NOW_MS), Money(1_000_000));
    is_exact(1_000, |count| {
        let mut fixture = empty_tenant();
        let prices = content("meridian/tenant-cost-allocation@defaults", prices);
        fixture.commit("ann", vec![application("meridian"), prices]).unwrap();
        let names = Names { tenants: [(2, "shop".into())].into() };
        store(&mut fixture, [Op::put(Space::USAGE, names_key(0), StoredRow::encode(&names))]);
        let row = StoredRow::encode(&Correction { tenant: 2, amount, reason: "outage".into() });
        let earlier = |n| Op::put(Space::CLUSTER, correction_key(month, n), row.clone());
        store(&mut fixture, (0..count - 1).map(earlier));
        let last = Correct { month, tenant: "shop".into(), amount, reason: "outage".into() };
        write(&mut fixture, last)
    });
}

fn attestation(item: &str, days: u32) -> ChangeRecord {
    let change = RecordChange::Attest {
        control: Control::named("C01").unwrap(),
        item: item.into(),
        owner: "ann".into(),
        statement: "checked".into(),
        expires: Some(Day::of(NOW_MS).plus(days)),
    };
    ChangeRecord { environment: "".into(), change }
}

fn exception(days: u32) -> ChangeRecord {
    let change = RecordChange::Except {
        control: Control::named("C01").unwrap(),
        owner: "ann".into(),
        reason: "planned".into(),
        expires: Day::of(NOW_MS).plus(days),
    };
    ChangeRecord { environment: "".into(), change }
}

#[test]
fn attestations_and_exceptions_of_a_tenant() {
    is_exact(10_000, |count| {
        let mut fixture = empty_tenant();
        write(&mut fixture, attestation("first", 30)).unwrap();
        let mut rows = fixture.tenant.keys.values();
        let first = rows.find(|row| row.key.ends_with(b"first")).unwrap().clone();
        // The key ends with the item.
        let copy = |n| {
            let key = [&first.key[..], format!("-{n}").as_bytes()].concat();
            Op::put(Space::COMPLIANCE, key.into(), first.value.clone())
        };
        store(&mut fixture, (3..count).map(copy));
        write(&mut fixture, exception(30)).unwrap();
        write(&mut fixture, attestation("last", 30))
    });
}

#[test]
fn attestations_and_exceptions_last_at_most_a_year() {
    let mut fixture = empty_tenant();
    let latest = format!("{} at the latest", Day::of(NOW_MS).plus(366));
    let records = [(attestation("", 366), attestation("", 367)), (exception(366), exception(367))];
    for (longest, beyond) in records {
        write(&mut fixture, longest).unwrap();
        let rejection = write(&mut fixture, beyond).unwrap_err();
        assert!(rejection.to_string().contains(&latest), "{rejection}");
    }
}
