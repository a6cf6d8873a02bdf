//! `meridian agent`: writes documents to files, for programs that read files, and serves them over HTTP ([`meridian_agent`]).
//!
//! ```text
//! one revision -> render, write temporary files -> rename all -> each command or signal once
//!                   '-> error: logged, and the old files of this group stay
//! ```
//!
//! Files with the same reload are a [`group`]. A file is only written if its content or access
//! differs, so a restart of the agent reloads nothing. Whatever fails is repeated until it
//! succeeds, also by the next agent. The agent notices when somebody edits a file ([`written`]),
//! and reports to the cluster which content is in use: that of the last successful reload.
//!
//! The same loop ([`delivery`]) writes objects of [`kubernetes`] and restarts their workloads.

mod delivery;
mod destination;
mod edits;
mod file;
mod group;
mod kubernetes;
mod local;
mod numbers;
mod owner;
mod reload;
mod render;
mod replace;
mod written;

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use clap::Args;
use futures::future::join_all;
use meridian_agent::Endpoint;
use meridian_client::Client;
use meridian_domain::config::format::encoding;

use self::file::AgentConfig;
use self::group::Group;
use self::local::LocalFile;
use crate::connection::near::NearOptions;
use crate::failure::Failure;
use crate::lock::interrupted;
use crate::run::{Follower, open_all, send_last_reports};
use crate::terminal::input;

/// Maximum size of the configuration file, in bytes.
const FILE_BYTES_MAX: usize = 4 << 20;

#[derive(Debug, Args)]
pub(super) struct Agent {
    /// Configuration file, in TOML
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Write each file once, fill the cache of the endpoint, and exit; the exit code is 1 if something failed
    #[arg(long)]
    once: bool,
    /// Ask the running agent with this configuration whether it has all documents of `prefetch`; the exit code is 1 if not
    #[arg(long, conflicts_with = "once")]
    ready: bool,
    #[command(flatten)]
    pub(super) near: NearOptions,
}

impl Agent {
    pub(super) async fn run(&self, client: &Client) -> Result<ExitCode, Failure> {
        let named = self.config.display();
        let bytes = input::read(&self.config, FILE_BYTES_MAX as u64)?;
        let text = encoding::decode(&bytes, FILE_BYTES_MAX)
            .map_err(|fault| Failure::usage(format!("{named}: {fault}")))?;
        let mut plan = AgentConfig::read(&text)
            .map_err(|reason| Failure::usage(format!("{named}: {reason}")))?;
        if self.ready {
            let http = plan.http.as_ref().ok_or_else(|| {
                Failure::usage(format!("{named}: --ready needs the section [http]"))
            })?;
            let ready = meridian_agent::check_ready(http).await;
            return ready.map(|()| ExitCode::SUCCESS).map_err(Failure::general);
        }

        plan.obey_variables();
        let objects =
            kubernetes::objects(&plan).map_err(|why| Failure::usage(format!("{named}: {why}")))?;
        let endpoint = self.serve(client, &plan).await;
        let endpoint = endpoint.map_err(|why| Failure::general(format!("{named}: {why}")))?;
        let follower = Follower {
            client,
            instance: plan.instance.as_deref(),
            cache: plan.cache.as_ref(),
            // A file that is written once would keep the values of an aborted rollout.
            takes_part: !self.once,
            problems: &Arc::default(),
        };
        // An object is its own cache. All pods share it, so it cannot be a step of a rollout.
        let for_objects = Follower { cache: None, takes_part: false, ..follower };

        // Together, so that without a member the start does not take longer for several documents.
        let files: Vec<_> = plan.files.iter().map(|item| LocalFile::open(item, &plan)).collect();
        let (files, objects) = (destination::groups(&files), destination::groups(&objects));
        let open = files.iter().map(|group| Group::open(&follower, &plan, group));
        let accepted = async {
            let Some(endpoint) = &endpoint else { return Ok(()) };
            endpoint.check_credential().await.map_err(Failure::from)
        };
        let (all, accepted) = tokio::join!(open_all(open), accepted);
        let mut all = accepted.and(all)?;

        if self.once {
            let open = objects.iter().map(|group| Group::open(&for_objects, &plan, group));
            let has_files = delivery::once(&mut all).await;
            let mut objects = open_all(open).await?;
            let succeeded = delivery::once(&mut objects).await && has_files;
            if succeeded {
                // This removes the reports. Nobody would repeat them, so the instance would fall silent.
                drop((all, objects));
            }
            send_last_reports(client).await;
            return Ok(ExitCode::from(u8::from(!succeeded)));
        }

        // Apart from the files, which must not wait for Kubernetes.
        let mut opened: Vec<_> = objects.iter().map(|_| None).collect();
        let keep_objects = std::iter::zip(&objects, &mut opened)
            .map(|(group, opened)| delivery::run_patiently(&for_objects, &plan, group, opened));
        tokio::select! {
            () = delivery::run(&mut all) => {}
            _ = join_all(keep_objects), if !objects.is_empty() => {}
            () = interrupted() => {}
        }
        drop(endpoint);
        drop(all);
        // Pods outlive the agent. While some have old content, its report must hold up rotations.
        opened.retain(|group| group.as_ref().is_some_and(Group::is_behind));
        send_last_reports(client).await;
        Ok(ExitCode::SUCCESS)
    }

    /// Starts the endpoint, or only fills its cache with `--once`.
    async fn serve(&self, client: &Client, plan: &AgentConfig) -> Result<Option<Endpoint>, String> {
        let Some(http) = &plan.http else {
            return Ok(None);
        };
        let target = meridian_agent::Target {
            environment: plan.environment.clone(),
            region: plan.region.clone(),
            labels: plan.labels.clone(),
            cache: plan.cache.clone(),
        };
        if self.once {
            meridian_agent::read_once(client, http, target).await?;
            return Ok(None);
        }
        let endpoint = Endpoint::start(client, http.clone(), target).await?;
        eprintln!("meridian: serving programs at {}", endpoint.addresses().join(", "));
        Ok(Some(endpoint))
    }
}
