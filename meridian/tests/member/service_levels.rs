//! Service levels with a real Prometheus, whose counters have gaps and resets.

use std::fmt::Write as _;
use std::process::Stdio;
use std::time::{Duration, SystemTime};

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

use crate::access::configuration::run;
use crate::access::{SecuredMember, within_timeout};
use crate::rest::send_request;

/// The minutes with samples, which end now.
const MINUTES: u64 = 26 * 60;

/// The value of a counter in a minute; none if it was not scraped.
type Counter = fn(u64) -> Option<u64>;

/// What a counter of one event in each minute has gained between two minutes.
fn during(minute: u64, from: u64, until: u64) -> u64 {
    minute.clamp(from, until) - from
}

/// The good and the failed requests, if all fail between two minutes and nobody scrapes them.
fn gap(minute: u64, from: u64, until: u64) -> Option<(u64, u64)> {
    let failed = during(minute, from, until);
    (minute <= from || minute >= until).then(|| (100 * (minute - failed), 100 * failed))
}

/// A counter that begins again at the end of a gap.
fn restarted(minute: u64) -> Option<u64> {
    if minute < 500 { Some(100 * minute) } else { Some(100 * minute.checked_sub(680)?) }
}

/// Minute zero is a full hour for series whose names begin with `gap` or `up`.
const SERIES: [(&str, Counter); 32] = [
    ("gap{code='200'}", |m| Some(gap(m, 330, 810)?.0)),
    ("gap{code='500'}", |m| Some(gap(m, 330, 810)?.1)),
    // The last hour of the gap has a single sample, which is too little for an increase.
    ("gaplong{code='200'}", |m| Some(gap(m, 299, 779)?.0)),
    ("gaplong{code='500'}", |m| Some(gap(m, 299, 779)?.1)),
    // The same, but the range of that hour reaches back to the samples before the gap.
    ("gapshort{code='200'}", |m| Some(gap(m, 389, 779)?.0)),
    ("gapshort{code='500'}", |m| Some(gap(m, 389, 779)?.1)),
    // After a restart, there are only errors for two hours.
    ("reset{code='200'}", |m| {
        (!(600..720).contains(&m)).then(|| 100 * if m < 600 { m } else { m - 720 })
    }),
    ("reset{code='500'}", |m| (m >= 600).then(|| 100 * during(m, 600, 720))),
    // A request in ten minutes, of which every tenth fails.
    ("rare{code='200'}", |m| Some(m / 10 - m / 100)),
    ("rare{code='500'}", |m| Some(m / 100)),
    // The series of errors appears with the first one.
    ("late{code='200'}", |m| Some(100 * m)),
    ("late{code='500'}", |m| (m >= 900).then(|| 10 * during(m, 900, 960))),
    // Only the good events are not scraped for three hours.
    ("seen{code='200'}", |m| Some(100 * m)),
    ("served{code='200'}", |m| (!(500..680).contains(&m)).then_some(100 * m)),
    // The same, beginning two minutes before the end of an interval.
    ("gapserved{code='200'}", |m| (!(538..718).contains(&m)).then_some(100 * m)),
    // Three minutes around the end of an hour.
    ("gapbrief{code='200'}", |m| (!(537..541).contains(&m)).then_some(100 * m)),
    // The program restarts while nobody scrapes it, so the events of the gap are lost.
    ("restarted{code='200'}", restarted),
    // The gap has not ended yet.
    ("stopped{code='200'}", |m| (m < MINUTES - 43).then_some(100 * m)),
    // Real failures, which end shortly before a gap in the same hour.
    ("gapfailed{code='200'}", |m| {
        (!(520..580).contains(&m)).then(|| 100 * (m - during(m, 485, 505)))
    }),
    // One metric in two jobs.
    ("jobs{job='proxy'}", |m| Some(100 * m)),
    ("jobs{job='web'}", restarted),
    // A restart within three minutes of failed scrapes.
    ("gapquick{instance='quick'}", |m| Some(100 * if m < 537 { m } else { m.checked_sub(540)? })),
    ("up{instance='quick'}", |m| Some((!(537..540).contains(&m)).into())),
    // One of two targets is not scraped for three hours, and another has crashed for that time.
    ("gappart{instance='steady'}", |m| Some(50 * m)),
    ("gappart{instance='away'}", |m| (!(500..680).contains(&m)).then_some(50 * m)),
    ("gapcrash{instance='steady'}", |m| Some(50 * m)),
    ("gapcrash{instance='away'}", |m| Some(restarted(m)? / 2)),
    ("up{instance='steady'}", |_| Some(1)),
    ("up{instance='away'}", |m| Some((!(500..680).contains(&m)).into())),
    // A histogram, and a bucket that has got another label.
    ("time_bucket{le='1.0'}", |m| Some(98 * m)),
    ("time_bucket{le='1'}", |m| (m < 700).then_some(98 * m)),
    ("time_count{le=''}", |m| Some(100 * m)),
];

/// Starts a Prometheus with [`SERIES`], and returns its URL.
async fn start_prometheus(dir: &std::path::Path) -> (Child, String) {
    // With an odd second, no sample is at the very end of an interval.
    let first = (SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs() - MINUTES * 60 - 1) | 1;
    let mut text = String::new();
    for (series, counter) in SERIES {
        let offset =
            if series.starts_with("gap") || series.starts_with("up") { first / 60 % 60 } else { 0 };
        for (minute, value) in (0..=MINUTES).filter_map(|m| Some((m, counter(m + offset)?))) {
            let series = series.replace("{le=''}", "").replace('\'', "\"");
            writeln!(text, "{series} {value} {}", first + minute * 60).unwrap();
        }
    }
    std::fs::write(dir.join("series"), text + "# EOF\n").unwrap();
    std::fs::write(dir.join("prometheus.yml"), "{}").unwrap();
    let blocks = "tsdb create-blocks-from --max-block-duration=60h openmetrics series data";
    let made = Command::new("promtool").args(blocks.split(' ')).current_dir(dir).output().await;
    assert!(made.unwrap().status.success());
    run_prometheus(dir).await
}

/// Starts a Prometheus with the file `prometheus.yml` of a directory, and returns its URL.
pub async fn run_prometheus(dir: &std::path::Path) -> (Child, String) {
    let mut command = Command::new("prometheus");
    command.args(["--config.file=prometheus.yml", "--storage.tsdb.path=data"]);
    command.arg("--web.listen-address=127.0.0.1:0").current_dir(dir);
    let mut child = command.stderr(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines();
    let (mut address, mut is_ready) = (String::new(), false);
    while address.is_empty() || !is_ready {
        let line = within_timeout(lines.next_line()).await.unwrap().unwrap();
        is_ready |= line.contains("ready to receive");
        if let Some((_, rest)) = line.split_once("address=").filter(|_| line.contains("Listening"))
        {
            rest.split(' ').next().unwrap().clone_into(&mut address);
        }
    }
    tokio::spawn(async move { while let Ok(Some(_)) = lines.next_line().await {} });
    (child, format!("http://{address}"))
}

/// A member that queries this Prometheus.
pub async fn member_with(url: &str, dir: &std::path::Path) -> SecuredMember {
    let config = dir.join("meridian.toml");
    let endpoint =
        format!("[[endpoints]]\nname = \"prometheus\"\nkind = \"prometheus\"\nurl = \"{url}\"\n");
    std::fs::write(&config, endpoint).unwrap();
    SecuredMember::with(&[("config", config.to_str().unwrap())]).await
}

struct Test {
    secured: SecuredMember,
    _prometheus: Option<(Child, tempfile::TempDir)>,
}

impl Test {
    async fn start() -> Self {
        Self { secured: SecuredMember::start().await, _prometheus: None }
    }

    async fn with_prometheus() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let (child, url) = start_prometheus(dir.path()).await;
        let secured = member_with(&url, dir.path()).await;
        Self { secured, _prometheus: Some((child, dir)) }
    }

    async fn set(&self, documents: &[(&str, Value)]) {
        let mut edits = vec![json!({"set_application": {"name": "shop", "state": {}}})];
        edits.extend(documents.iter().map(|(document, content)| {
            let layer = json!({"application": "shop", "document": document, "place": "defaults"});
            json!({"set_content": {"layer": layer, "document": content}})
        }));
        let bearer = format!("Authorization: Bearer {}", self.secured.root);
        let headers = ["Content-Type: application/json", &bearer];
        let body = json!({"edits": edits}).to_string();
        let authority = self.secured.member.authority();
        let response = send_request(&authority, "POST /v1/changes", &headers, &body).await;
        assert_eq!(response.status, 200, "{}", response.body);
    }

    async fn run(&self, line: &str) -> (bool, String) {
        run(&self.secured, &self.secured.root, line).await
    }

    /// Repeats a command until its output is the expected one.
    async fn until(&self, line: &str, is_reached: impl Fn(&str) -> bool) {
        let wait = async {
            while !is_reached(&self.run(line).await.1) {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        };
        within_timeout(wait).await;
    }
}

/// A document with objectives of these names and queries.
fn document(objectives: &[(&str, &str, &str)]) -> Value {
    let objectives = objectives.iter().map(|(name, good, total)| {
        json!({"name": name, "type": "availability", "target": 0.999, "goodQuery": good, "totalQuery": total})
    });
    json!({
        "service": "web",
        "timeWindow": {"duration": "24h"},
        "objectives": objectives.collect::<Vec<_>>(),
        "budgetPolicy": [{"remainingPercent": 0, "action": "freeze-deployments"}],
    })
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "with tools: prometheus"]
async fn objectives_count_the_events_of_real_counters() {
    let test = Test::with_prometheus().await;
    let rate = |series: &str| format!("sum(rate({series}[{{{{.window}}}}]))");
    let without_errors = format!("{} - {}", rate("late"), rate("late{code='500'}"));
    // The failures, and the minutes that were not measured.
    let cases = [
        (("gap", "gap{code='200'}", "gap"), 48_000, 480),
        (("gaplong", "gaplong{code='200'}", "gaplong"), 48_000, 480),
        (("gapshort", "gapshort{code='200'}", "gapshort"), 39_000, 390),
        (("reset", "sum(reset{code='200'})", "sum(reset)"), 12_000, 0),
        (("rare", &rate("rare{code='200'}"), &rate("rare")), 14, 0),
        (("late", &without_errors, &rate("late")), 600, 0),
        (("failed", "gapfailed", "seen"), 2_000, 65),
        (("crash", "gapcrash", "seen"), 9_000, 0),
        (("time", "time_bucket{le='1.0'}", "time_count"), 2_940, 0),
    ];
    test.set(&[("sla-targets", document(&cases.map(|(objective, ..)| objective)))]).await;
    test.until("slo list -o json", |output| !output.contains(r#""reached":null"#)).await;
    for ((name, ..), bad, minutes) in cases {
        let (_, shown) = test.run(&format!("slo show shop/{name} -o json")).await;
        let found: Value = serde_json::from_str(&shown).unwrap();
        let number = |field: &str| found[field].as_u64().unwrap();
        assert!(number("bad").abs_diff(bad) <= bad / 30 + 1, "{shown}");
        assert!((number("unmeasured_seconds") / 60).abs_diff(minutes) <= 10, "{shown}");
    }
    test.until("config set shop/limits /a 2 --dry-run", |it| {
        it.contains("error budget of shop/gap")
    })
    .await;
    let (succeeded, output) = test.run("config unset shop/sla-targets").await;
    assert!(!succeeded && output.contains("could end the restriction"), "{output}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "with tools: prometheus"]
async fn a_gap_in_scraping_is_unknown_time_and_freezes_nothing() {
    let test = Test::with_prometheus().await;
    // With the minutes that were not measured.
    let cases = [
        (("good", "served", "seen"), 185),
        (("edge", "gapserved", "seen"), 185),
        (("total", "seen", "gapserved"), 185),
        (("brief", "gapbrief", "seen"), 0),
        (("brieftotal", "seen", "gapbrief"), 0),
        (("restart", "restarted", "seen"), 185),
        (("both", "restarted", "served"), 185),
        (("jobs", "jobs{job='web'}", "jobs{job='proxy'}"), 185),
        (("stopped", "stopped", "seen"), 40),
        (("quick", "gapquick", "seen"), 15),
        (("part", "gappart", "seen"), 0),
        (("parttotal", "seen", "gappart"), 0),
    ];
    test.set(&[("sla-targets", document(&cases.map(|(objective, _)| objective)))]).await;
    test.until("slo list -o json", |output| !output.contains(r#""reached":null"#)).await;

    for ((name, ..), minutes) in cases {
        let (_, shown) = test.run(&format!("slo show shop/{name} -o json")).await;
        let found: Value = serde_json::from_str(&shown).unwrap();
        let number = |field: &str| found[field].as_u64().unwrap();
        // Of 144,000 events. Prometheus estimates the ends of each range.
        assert!(number("bad") <= 10, "{shown}");
        assert!((number("unmeasured_seconds") / 60).abs_diff(minutes) <= 10, "{shown}");
    }
    assert!(test.run("slo list").await.1.contains("goodQuery has no recent samples"));
    let (succeeded, output) = test.run("config set shop/limits /a 2").await;
    assert!(succeeded, "{output}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "with tools: prometheus"]
async fn wrong_queries_are_problems_in_the_plan_and_freeze_nothing() {
    let test = Test::with_prometheus().await;
    let cases = [
        (("typo", "sen", "seen"), "goodQuery has no series"),
        (("zero", "sum(increase(sen[$window])) or vector(0)", "seen"), "goodQuery has no series"),
        (("renamed", "time_bucket{le='1'}", "time_count"), "no series in the last 6 hours"),
        (("swapped", "late", "late{code='200'}"), "swapped"),
        (("instant", "sum(irate(seen[$window]))", "seen"), "uses irate"),
    ];
    let levels = document(&cases.map(|(objective, _)| objective));
    test.run("app create shop").await;
    let plan = async |levels: &Value| {
        let file = tempfile::NamedTempFile::with_suffix(".json").unwrap();
        std::fs::write(&file, levels.to_string()).unwrap();
        let path = file.path().display();
        test.run(&format!("config set shop/sla-targets --dry-run --file {path}")).await.1
    };
    let right = plan(&document(&[("time", "time_bucket{le='1.0'}", "time_count")])).await;
    assert!(
        right.contains("would measure 98 %") && right.contains("freeze-deployments would"),
        "{right}"
    );
    let planned = plan(&levels).await;
    test.set(&[("sla-targets", levels)]).await;
    test.until("slo list", |output| output.matches("unanswered").count() == cases.len()).await;
    let (_, listed) = test.run("slo list").await;
    for ((name, ..), problem) in cases {
        for output in [&planned, &listed] {
            let names =
                |line: &str| line.contains(&format!("shop/{name}")) && line.contains(problem);
            assert!(output.lines().any(names), "{name}: {output}");
        }
    }
    let (succeeded, output) = test.run("config set shop/limits /a 2").await;
    assert!(succeeded, "{output}");
    let (succeeded, output) = test.run("slo show shop/page").await;
    assert!(!succeeded && output.contains("meridian slo list"), "{output}");
}

#[tokio::test(flavor = "multi_thread")]
async fn key_figures_have_the_unit_and_the_extent_of_their_document() {
    let test = Test::start().await;
    let figure = |key: &str, unit: &str| json!({"key": key, "unit": unit, "target": 5});
    let figures = json!({"kpis": [
        figure("approval-to-effect", "count"),
        figure("change-failure-rate", "ratio"),
        figure("changes-per-week", "count"),
        figure("time-to-mitigate", "hours"),
    ]});
    test.set(&[("kpi-targets", figures)]).await;
    let (succeeded, output) = test.run("slo kpi -o json").await;
    assert!(succeeded, "{output}");
    let found: Value = serde_json::from_str(&output).unwrap();
    let found = found["key_figures"].as_array().unwrap();
    let figure = |name: &str| found.iter().find(|figure| figure["name"] == name).unwrap();
    assert_eq!(figure("shop/changes-per-week")["value"], 1.0);
    assert_eq!(figure("shop/change-failure-rate")["value"], 0.0);
    let problem = |name: &str| figure(name)["problem"].as_str().unwrap();
    assert!(problem("shop/time-to-mitigate").contains("add a query"), "{output}");
    assert!(problem("time-to-mitigate").contains("in the last 28 days"), "{output}");
    assert!(problem("shop/approval-to-effect").contains("none"), "{output}");
}
