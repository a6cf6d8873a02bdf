//! Tests of the formats of reports.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

use std::collections::BTreeSet;

use meridian_domain::compliance::facts::{Change, Environment, Facts, History};
use meridian_domain::compliance::record::Exception;
use meridian_domain::compliance::report::{Selection, run};
use meridian_domain::compliance::tag::Tag;
use meridian_domain::compliance::{Day, Period};
use serde_json::{Value, json};

use super::*;

/// A tenant with an accepted failure, and with texts of users that try to be something else.
fn facts() -> Facts {
    let environment = |name: &str| Environment {
        name: name.into(),
        tags: [(Tag::FinancialReporting, 1)].into(),
        approvals: 1,
        ..Environment::default()
    };
    let change = Change {
        id: "c1".into(),
        revision: 5,
        at_ms: Day(20_000).start_ms(),
        ticket: "SEC-7".into(),
        author: "<script>alert(1)</script>".into(),
        environments: BTreeSet::from(["prod".into()]),
        ..Change::default()
    };
    let mut facts = Facts {
        today: Day(20_000),
        period: Period { from: Day(19_990), until: Day(20_000) },
        revision: 9,
        environments: vec![environment("books"), environment("prod")],
        history: History { changes: vec![change], ..History::default() },
        ..Facts::default()
    };
    let exception = Exception {
        owner: "=cmd|' /C calc'!A0".into(),
        reason: "<b>soon</b>".into(),
        expires: Day(20_010),
        author: "user:ben".into(),
        recorded_ms: 1,
    };
    facts.records.exceptions.insert((16, "prod".into()), exception);
    facts
}

fn write(format: ComplianceFormat) -> String {
    let selection = Selection::named("sox", &[]).unwrap();
    let subject = ReportSubject {
        cluster: 0x7f3a,
        tenant: TenantName::new("shop").unwrap(),
        trail: Some((80, [7; 32])),
        member_url: "https://m1.example:2379".into(),
    };
    let report = run(&facts(), &selection);
    let text = compliance(&report, &subject, format).unwrap();
    assert_eq!(text, compliance(&run(&facts(), &selection), &subject, format).unwrap());
    text
}

#[test]
fn every_format_names_the_exception_and_keeps_texts_as_texts() {
    let found: Value = serde_json::from_str(&write(ComplianceFormat::Json)).unwrap();
    let results = found["results"].as_array().unwrap();
    let prod = results.iter().find(|one| one["control"] == "C16" && one["environment"] == "prod");
    let prod = prod.unwrap();
    assert_eq!(
        (&prod["status"], &prod["exception"]["expires"]),
        (&json!("excepted"), &json!("2024-10-14"))
    );
    assert_eq!(found["summary"]["excepted"], 1);

    let html = write(ComplianceFormat::Html);
    assert!(
        html.contains("&lt;b&gt;soon&lt;")
            && !html.contains("<b>soon")
            && !html.contains("<script")
    );
    // The evidence leads to the change.
    let references = prod["references"].as_array().unwrap();
    assert!(references.iter().any(|one| one["number"] == 5 && one["kind"] == "change"), "{prod}");
    assert!(html.contains("href=\"#change-5\"") && html.contains("id=\"change-5\""), "{html}");
    assert!(write(ComplianceFormat::Csv).contains(",'=cmd|"));
}

#[test]
fn every_format_has_the_period_its_changes_and_what_is_not_covered() {
    use ComplianceFormat::{Csv, Html, Json, Oscal};
    for format in [Json, Html, Csv, Oscal] {
        let text = write(format).to_lowercase();
        for part in ["2024-09-24", "sec-7", "alert(1)", "user:ben", "bai06.04"] {
            assert!(text.contains(part), "{format:?} lacks {part}");
        }
    }
}

#[test]
fn ids_of_oscal_are_unique_and_refer_to_each_other() {
    let found: Value = serde_json::from_str(&write(ComplianceFormat::Oscal)).unwrap();
    let results = &found["assessment-results"];
    let result = &results["results"][0];
    let ids = |name: &str| -> BTreeSet<String> {
        let each = result[name].as_array().unwrap().iter();
        each.map(|one| one["uuid"].as_str().unwrap().to_owned()).collect()
    };
    let (observations, findings, risks) = (ids("observations"), ids("findings"), ids("risks"));
    assert_eq!(findings.len(), result["findings"].as_array().unwrap().len());
    let state = |id: &str| {
        let mut all = result["findings"].as_array().unwrap().iter();
        all.find(|one| one["target"]["target-id"] == id)
            .map(|one| &one["target"]["status"]["state"])
    };
    // One of its two environments passes.
    assert_eq!(state("cobit-bai06.01").unwrap(), "not-satisfied");
    assert_eq!(state("cobit-bai06.03").unwrap(), "satisfied");
    assert!(state("c16").is_some() && state("us-17-cfr-210.2-06").is_some());
    assert_eq!(risks.len(), 1);
    for finding in result["findings"].as_array().unwrap() {
        let observation = finding["related-observations"][0]["observation-uuid"].as_str().unwrap();
        assert!(observations.contains(observation));
    }
    let plan = results["import-ap"]["href"].as_str().unwrap().strip_prefix('#').unwrap();
    assert_eq!(results["back-matter"]["resources"][0]["uuid"], plan);
    assert_eq!(plan.as_bytes()[14], b'5', "the version of the UUID");
}

#[test]
fn the_report_about_personal_data_has_records_and_certificates() {
    let subject = ReportSubject {
        cluster: 1,
        tenant: TenantName::new("shop").unwrap(),
        trail: None,
        member_url: String::new(),
    };
    let report = run(&facts(), &Selection::named("gdpr", &[]).unwrap());
    let activity = json!({"name": "Orders <1>", "purposes": ["delivery"], "transfers": []});
    let record = json!({"controller": {"name": "Shop Ltd"}, "activities": [activity]});
    let processing = [processing("shop", "prod", &["the contact".into()], &record)];
    let certificate = "meridian/1/erasure\ncertificate: 3\n".to_owned();
    let erasures = [ErasureRecord { number: 3, erased_ms: 0, certificate }];
    let html = gdpr(&report, &subject, &processing, &erasures, true).unwrap();
    for part in ["Shop Ltd", "Orders &lt;1&gt;", "Missing: the contact", "certificate: 3"] {
        assert!(html.contains(part), "{part}");
    }
    let text = gdpr(&report, &subject, &processing, &erasures, false).unwrap();
    let found: Value = serde_json::from_str(&text).unwrap();
    assert_eq!(found["erasures"][0]["number"], 3);
    // Without records and erasures, the page says so.
    let html = gdpr(&report, &subject, &[], &[], true).unwrap();
    assert!(html.contains("No application has"));
}
