//! What members say about themselves and their cluster on the metrics port.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::time::Duration;

use meridian_notifier::client::plain_builder;

use crate::failure::Failure;

/// Stands for the name of a member in a URL.
pub(super) const NAME: &str = "{name}";
/// Longer than a member needs to find out that it has no quorum.
const TIMEOUT: Duration = Duration::from_secs(5);

/// For each member its report, or the reason why it is not ready.
pub(super) type Reports = BTreeMap<String, Result<Report, String>>;

/// The view of a member that is ready.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Report {
    /// Members of version 0.1 do not report it.
    pub(super) cluster_id: Option<String>,
    /// Empty for members of version 0.1.
    pub(super) voters: BTreeSet<String>,
    /// The number of other members to which it has a connection. The leader has one to each that runs.
    pub(super) connected_peers: usize,
}

impl Report {
    /// Reads the text format of Prometheus.
    fn parse(metrics: &str) -> Self {
        let mut report = Self::default();
        for line in metrics.lines() {
            let Some((metric, rest)) = line.split_once('{') else { continue };
            let Some((labels, value)) = rest.rsplit_once("} ") else { continue };
            if value == "0" {
                continue;
            }
            let label = |name: &str| {
                let (_, rest) = labels.split_once(&format!("{name}=\""))?;
                rest.split_once('"').map(|(text, _)| text.to_owned())
            };
            match metric {
                "meridian_cluster_info" => report.cluster_id = label("cluster_id"),
                "meridian_cluster_member" if labels.contains("role=\"voter\"") => {
                    report.voters.extend(label("name"));
                }
                "etcd_network_active_peers" => report.connected_peers += 1,
                _ => {}
            }
        }
        report
    }
}

/// The metrics ports of the members.
pub(super) struct MetricsPorts {
    pattern: String,
    client: reqwest::Client,
}

impl MetricsPorts {
    /// `pattern` is a URL with [`NAME`].
    pub(super) fn new(pattern: &str) -> Result<Self, Failure> {
        // Without kept connections: the next round may meet another pod of the same name.
        let client =
            plain_builder().pool_max_idle_per_host(0).timeout(TIMEOUT).build().map_err(
                |error| Failure::general(format!("cannot create an HTTP client: {error}")),
            )?;
        Ok(Self { pattern: pattern.to_owned(), client })
    }

    /// Asks members at the same time.
    pub(super) async fn ask_all(&self, names: &BTreeSet<String>) -> Reports {
        let requests = names.iter().map(|name| async move {
            // Other characters could make the URL name another host.
            let is_host = name.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c));
            let report = if is_host {
                self.ask(&self.pattern.replace(NAME, name)).await
            } else {
                Err("its name cannot be part of a URL".to_owned())
            };
            (name.clone(), report)
        });
        futures::future::join_all(requests).await.into_iter().collect()
    }

    /// Asks one member. The error is the reason why it is not ready.
    pub(super) async fn ask(&self, url: &str) -> Result<Report, String> {
        self.get(&format!("{url}/readyz")).await?;
        Ok(Report::parse(&self.get(&format!("{url}/metrics")).await?))
    }

    async fn get(&self, url: &str) -> Result<String, String> {
        let no_answer = |error: reqwest::Error| {
            let causes = std::iter::successors(Some(&error as &dyn Error), |&error| error.source());
            let cause = causes.last().map(ToString::to_string).unwrap_or_default();
            format!("no answer from {url}: {cause}")
        };
        let response = self.client.get(url).send().await.map_err(no_answer)?;
        let status = response.status();
        let body = response.text().await.map_err(no_answer)?;
        if status.is_success() {
            return Ok(body);
        }
        let failed_check = body.lines().find_map(|line| line.strip_prefix("[-]"));
        Err(failed_check.map_or_else(|| format!("{url} answers {status}"), str::to_owned))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn learners_and_closed_connections_do_not_count() {
        let report = Report::parse(
            "# TYPE meridian_cluster_member gauge\n\
             meridian_cluster_info{cluster_id=\"c1\"} 1\n\
             meridian_cluster_member{name=\"a\",role=\"voter\"} 1\n\
             meridian_cluster_member{name=\"b\",role=\"learner\"} 1\n\
             meridian_cluster_voters 1\n\
             etcd_network_active_peers{Local=\"1\",Remote=\"2\"} 3\n\
             etcd_network_active_peers{Local=\"1\",Remote=\"3\"} 0\n",
        );
        let expected = Report {
            cluster_id: Some("c1".to_owned()),
            voters: BTreeSet::from(["a".to_owned()]),
            connected_peers: 1,
        };
        assert_eq!(report, expected);
    }
}
