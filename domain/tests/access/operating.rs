//! Forecasts, key figures and results of controls: who sees them, and what a wrong clock leaves behind.

use meridian_domain::answer::answer;
use meridian_domain::change::set::{ChangeSet, Edit};
use meridian_domain::change::{ChangeOperation, ConfigIntent};
use meridian_domain::compliance::Day;
use meridian_domain::compliance::evaluation::StoreRun;
use meridian_domain::compliance::record::Records;
use meridian_domain::config::format::json;
use meridian_domain::config::layer::{Layer, Place};
use meridian_domain::config::name::{Application, ChangeId, Document};
use meridian_domain::config::row::ApplicationState;
use meridian_domain::forecast::request::ListForecasts;
use meridian_domain::level;
use meridian_domain::query::Read;
use meridian_domain::service_level::figures::ListKeyFigures;

use super::*;

/// A tenant with the application `shop` and these documents. Eve has a permission on some of them.
fn tenant(documents: &[(&str, &str)], granted: &str, path: &str) -> TestTenant {
    let mut tenant = tenant_with_grants(1, &[]);
    let scope = Scope::Path { space: Space::CONFIG, path: Bytes::copy_from_slice(path.as_bytes()) };
    let granted = GrantSpec {
        effect: Effect::Allow,
        verbs: verbs(granted),
        scope,
        conditions: Conditions::default(),
    };
    assert!(tenant.change("root", AccessChange::Grant { role: "role".into(), granted }).unwrap());
    let shop = Application::new("shop").unwrap();
    let application =
        Edit::SetApplication { name: shop.clone(), state: ApplicationState::default(), base: None };
    let contents = documents.iter().map(|(document, text)| Edit::SetContent {
        layer: Layer {
            application: Some(shop.clone()),
            document: Document::new(document).unwrap(),
            place: Place::Defaults,
        },
        content: json::read(text.as_bytes()).unwrap(),
        source: None,
        base: None,
    });
    let edits = std::iter::once(application).chain(contents).collect();
    let set = ChangeSet::new(ChangeId::new("c1").unwrap(), edits);
    let operation = ChangeOperation::Commit(set);
    let intent = ConfigIntent { operation };
    assert!(tenant.write("root", Intent::feature(intent)).unwrap());
    tenant
}

fn read<R: Read>(tenant: &TestTenant, user: &str, read: &R) -> R::Answer {
    answer(tenant.call(&tenant.principal(user).unwrap()), read).unwrap().content
}

#[test]
fn a_forecast_reveals_no_value_of_another_document() {
    let scaling = r#"{"historyDays":28,"limits":{"minReplicas":2,"maxReplicas":9},
        "target":{"document":"salaries","path":"/ann"},
        "metricSpecifications":[{"predefinedMetricPair":"Custom","query":"load","targetValue":10}]}"#;
    let documents = [("predictive-scaling", scaling), ("salaries", r#"{"ann":5}"#)];
    for (path, expected) in [("defaults/shop/predictive-scaling", None), ("defaults/shop", Some(5))]
    {
        let tenant = tenant(&documents, "list read", path);
        let present = |user| {
            let found = read(&tenant, user, &ListForecasts(None)).forecasts;
            found.first().unwrap().present
        };
        assert_eq!(present("root"), Some(5));
        assert_eq!(present("eve"), expected, "{path}");
    }
}

#[test]
fn key_figures_need_read_on_their_document() {
    let figures = r#"{"kpis":[{"key":"changes-per-week","unit":"count","target":5}]}"#;
    for (granted, expected) in [("list read_masked", 0), ("list read", 1)] {
        let tenant = tenant(&[("kpi-targets", figures)], granted, "defaults/shop");
        let found = |user| read(&tenant, user, &ListKeyFigures(None)).figures.len();
        assert_eq!((found("root"), found("eve")), (1, expected), "{granted}");
    }
}

#[test]
fn results_of_a_wrong_clock_are_removed_when_it_is_right_again() {
    let mut tenant = TestTenant { level: level::OPERATING_RECORDS, ..TestTenant::empty() };
    let mut store = |day| {
        let run = StoreRun { day: Day(day), ..StoreRun::default() };
        let is_new = run.is_new(&tenant).unwrap();
        assert!(tenant.write("system", Intent::feature(run)).unwrap());
        let days = Records::read(&tenant).unwrap().runs.into_keys().map(|day| day.0);
        (is_new, days.collect::<Vec<_>>())
    };
    assert_eq!(store(100), (true, vec![100]));
    assert_eq!(store(100), (false, vec![100]));
    // A member whose clock is a little ahead.
    assert_eq!(store(101), (true, vec![100, 101]));
    assert_eq!(store(100), (false, vec![100, 101]));
    // A clock that has jumped.
    assert_eq!(store(470), (true, vec![100, 101, 470]));
    assert_eq!(store(100), (true, vec![100, 101]));
}
