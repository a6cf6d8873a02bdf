//! The small company of `meridian dev --demo`.
//!
//! It is made as users would make it: by the commands in `company.txt`, an alert of an Alertmanager, and programs that use the SDK.
//! `meridian dev --global` adds the tenants in `tenants.txt`, and a service that watches their keys.

mod watcher;

use std::io::Write as _;
use std::process::{Command, Stdio};
use std::time::Duration;

use http::{HeaderMap, HeaderValue, Method, header};
use meridian_client::config::Live;
use meridian_client::flags::{Context, Flags};
use meridian_client::{Client, Options};
use meridian_notifier::url::Url;
use serde_json::{Value, json};

use crate::failure::Failure;
use crate::txn::words;

const COMPANY: &str = include_str!("company.txt");
const TENANTS: &str = include_str!("tenants.txt");
/// The running programs: application, environment and instance.
const PROGRAMS: [(&str, &str, &str); 4] = [
    ("shop", "prod", "shop-1"),
    ("shop", "prod-eu", "shop-eu-1"),
    ("shop", "staging", "shop-test-1"),
    ("payments", "prod", "payments-1"),
];
/// The flags that these programs evaluate: application and name.
const FLAGS: [(&str, &str); 3] =
    [("shop", "new-basket"), ("shop", "dark"), ("payments", "instant-refunds")];
/// How many customers each program serves at a time, and how often.
const CUSTOMERS: u32 = 20;
const VISIT_INTERVAL: Duration = Duration::from_secs(5);
/// The time limit for sending the alert.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Fills an empty cluster, calls `ready`, and runs the programs of the demo. It returns only after
/// an error.
///
/// The data is written through the first endpoint. `distant` is the name of a region and the
/// endpoint of its member. A cluster that `is_restored` gets neither data nor the company's programs.
pub fn run(
    endpoints: &[String],
    distant: Option<(&'static str, &str)>,
    is_restored: bool,
    ready: &dyn Fn(),
) -> Result<(), Failure> {
    let first = endpoints.first().map_or("", String::as_str);
    if !is_restored {
        // Each command mostly waits for a quorum, and the tenants do not depend on the company.
        let tenants = if distant.is_some() { TENANTS } else { "" };
        std::thread::scope(|scope| {
            let tenants = scope.spawn(|| run_script(first, tenants));
            run_script(first, COMPANY)?;
            tenants.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })?;
    }

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| Failure::io("cannot start", &error))?.block_on(async {
        let mut programs = vec![];
        if !is_restored {
            send_alert(first).await?;
            programs = start_programs(endpoints).await?;
        }
        if let Some((region, endpoint)) = distant {
            watcher::start(region, endpoint).await?;
        }

        // The SDK reports within a minute, but the first screens should already show evaluations.
        for program in &programs {
            program.serve_customers();
            program.client.send_flag_usage().await?;
        }
        ready();

        loop {
            tokio::time::sleep(VISIT_INTERVAL).await;
            programs.iter().for_each(Program::serve_customers);
        }
    })
}

fn run_script(endpoint: &str, script: &str) -> Result<(), Failure> {
    let lines = script.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let mut lines = lines.peekable();
    while let Some(line) = lines.next() {
        let input = std::iter::from_fn(|| lines.next_if(|it| it.starts_with("  "))?.get(2..));
        run_command(endpoint, line, &input.collect::<Vec<_>>().join("\n"))?;
    }
    Ok(())
}

fn run_command(endpoint: &str, line: &str, input: &str) -> Result<(), Failure> {
    let arguments = words(line).map_err(Failure::general)?;
    let finished = std::env::current_exe().and_then(|program| {
        // The variables of the user can name another tenant, and credentials for another cluster.
        let mut child = Command::new(program)
            .env_clear()
            .args(["--endpoints", endpoint, "--timeout", "30s", "--as"])
            .args(arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()?;
        let written = child.stdin.take().map(|mut stdin| stdin.write_all(input.as_bytes()));
        let output = child.wait_with_output()?;
        written.transpose().map(|_| output)
    });
    let output = finished.map_err(|error| Failure::io(&format!("cannot run `{line}`"), &error))?;
    if output.status.success() {
        return Ok(());
    }
    Err(Failure::general(String::from_utf8_lossy(&output.stderr).trim_end()).within(line))
}

async fn send_alert(endpoint: &str) -> Result<(), Failure> {
    let failed = |why: String| Failure::general(why).within("cannot send the alert");
    let url = Url::parse(endpoint).ok_or_else(|| failed(format!("{endpoint} is not a URL")))?;
    let body = json!({"version": "4", "status": "firing", "alerts": [{
        "status": "firing",
        "labels": {"alertname": "RefundsFail", "application": "payments", "environment": "prod", "severity": "warning"},
        "annotations": {"summary": "12 % of the refunds fail"},
    }]});
    let headers = HeaderMap::from_iter([(
        header::CONTENT_TYPE,
        HeaderValue::from_static("application/json"),
    )]);
    let (client, url) = (meridian_notifier::Client::new(TIMEOUT), url.join("/api/v2/alerts"));
    let sent = client.request(Method::POST, &url, "", headers, body.to_string()).await;
    let status = sent.map_err(|error| failed(error.to_string()))?.status;
    if status.is_success() { Ok(()) } else { Err(failed(format!("status {status}"))) }
}

/// A running program of the company.
struct Program {
    application: &'static str,
    client: Client,
    flags: Flags,
    _settings: Live<Value>,
}

impl Program {
    fn serve_customers(&self) {
        for customer in 0..CUSTOMERS {
            let flags = self.flags.with_context(Context::new(&format!("customer-{customer}")));
            for (_, name) in FLAGS.iter().filter(|(owner, _)| *owner == self.application) {
                flags.boolean(name, false);
            }
        }
    }
}

async fn start_programs(endpoints: &[String]) -> Result<Vec<Program>, Failure> {
    let mut programs = vec![];
    for (application, environment, instance) in PROGRAMS {
        let client = Client::lazy(endpoints, Options::default())?;
        let config = client.config(application).environment(environment).instance(instance);
        let flags = Flags::new(config.flags().await?, Context::default());
        let settings = config.document("settings").live().await?;
        programs.push(Program { application, client, flags, _settings: settings });
    }
    Ok(programs)
}
