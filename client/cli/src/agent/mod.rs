//! `meridian agent`: writes documents to files, for programs that read files, and serves them over HTTP ([`meridian_agent`]).
//!
//! ```text
//! documents -> render -> content changed? -> write a temporary file, flush, rename -> command or signal
//!                 '-> error: logged, and the old file stays
//! ```
//!
//! There is one task per file. A file is only written if its content or access differs, so a restart of the agent reloads
//! nothing. Whatever fails is repeated until it succeeds, also by the next agent. The agent notices when somebody edits a file
//! ([`written`]), and reports to the cluster which content is in use: that of the last successful reload.

mod file;
mod owner;
mod reload;
mod render;
mod replace;
mod written;

use std::fs;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use clap::Args;
use futures::future::{join_all, try_join_all};
use meridian_agent::Endpoint;
use meridian_client::Client;
use meridian_client::config::Live;
use meridian_client::config::live::Usage;
use meridian_domain::config::format::{Format, encoding};
use meridian_domain::config::value::Value;
use meridian_runtime::task;
use tokio::time::Instant;

use self::file::{AgentConfig, FileEntry, OnEdit};
use self::written::{Outcome, Wanted, WrittenFile};
use super::config::{DocumentPath, Target};
use super::failure::Failure;
use super::lock::interrupted;
use super::near::NearOptions;
use super::run::{
    DocumentValue, Follower, any_changed, random_delay, send_last_reports, sleep_until,
};

/// Maximum size of the configuration file, in bytes.
const FILE_BYTES_MAX: usize = 4 << 20;
/// Pause before whatever has failed is repeated.
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// How often the agent looks for edits of its files and templates.
const LOOK_INTERVAL: Duration = Duration::from_secs(30);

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
        let bytes = fs::read(&self.config)
            .map_err(|error| Failure::io(&format!("cannot read {named}"), &error))?;
        let text = encoding::decode(&bytes, FILE_BYTES_MAX)
            .map_err(|fault| Failure::usage(format!("{named}: {fault}")))?;
        let plan = AgentConfig::read(&text)
            .map_err(|reason| Failure::usage(format!("{named}: {reason}")))?;
        if self.ready {
            let http = plan.http.as_ref().ok_or_else(|| {
                Failure::usage(format!("{named}: --ready needs the section [http]"))
            })?;
            let ready = meridian_agent::check_ready(http).await;
            return ready.map(|()| ExitCode::SUCCESS).map_err(Failure::general);
        }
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
        // Together, so that without a member the start does not take longer for several documents.
        let open = plan.files.iter().map(|item| ManagedFile::open(&follower, &plan, item));
        let accepted = async {
            let Some(endpoint) = &endpoint else { return Ok(()) };
            endpoint.check_credential().await.map_err(Failure::from)
        };
        let (all, ()) = tokio::try_join!(try_join_all(open), accepted)?;
        if self.once {
            let done = all.iter().map(|file| async {
                let mut progress = Progress::default();
                file.update(&mut progress, Duration::ZERO).await;
                progress.next.is_none()
            });
            let succeeded = join_all(done).await.into_iter().all(|succeeded| succeeded);
            for live in all.iter().flat_map(|file| &file.lives) {
                live.kept().await;
            }
            if succeeded {
                // This removes the reports. Nobody would repeat them, so the instance would fall silent.
                drop(all);
            }
            send_last_reports(client).await;
            return Ok(ExitCode::from(u8::from(!succeeded)));
        }
        let keep = join_all(all.iter().map(ManagedFile::run));
        tokio::select! {
            _ = keep, if !all.is_empty() => {}
            () = interrupted() => {}
        }
        drop(endpoint);
        drop(all);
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

/// A file with its documents.
struct ManagedFile {
    item: Arc<FileEntry>,
    names: Vec<String>,
    lives: Vec<Live<DocumentValue>>,
    written: Arc<Mutex<WrittenFile>>,
    /// Upper limit of the random delay before a reload.
    splay: Duration,
}

/// What is left to do for a file.
#[derive(Default)]
struct Progress {
    next: Option<(Instant, Step)>,
    /// The numbers of the documents' values in the file.
    numbers: Vec<u64>,
    /// The last message about the file, which is not repeated.
    message: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    Write,
    Reload,
}

impl Progress {
    /// Repeats a step after a pause, and prints the reason unless it is the same as before.
    fn fail(&mut self, step: Step, message: String) {
        if self.message != message {
            eprintln!("meridian: {message}");
        }
        self.message = message;
        self.next = Some((Instant::now() + RETRY_PAUSE, step));
    }
}

impl ManagedFile {
    async fn open(
        follower: &Follower<'_>,
        plan: &AgentConfig,
        item: &FileEntry,
    ) -> Result<Self, Failure> {
        let environment = item.environment.as_ref().unwrap_or(&plan.environment);
        let target = Target::new(environment, &plan.region, &plan.labels);
        // Templates see all names of their documents.
        let format = item.format().filter(|_| item.template.is_none());
        let format = format.unwrap_or(Format::Json);
        let sources = item.sources();
        let follow = sources.iter().map(|(_, path)| async {
            let path: DocumentPath = path.parse().map_err(Failure::usage)?;
            follower.follow(&path, &target, format).await
        });
        let lives = try_join_all(follow).await;
        let lives = lives.map_err(|failure| failure.within(&item.to.display().to_string()))?;
        let written = WrittenFile::open(&item.to, plan.cache.as_deref());
        Ok(Self {
            item: Arc::new(item.clone()),
            names: sources.into_iter().map(|(name, _)| name).collect(),
            lives,
            written: Arc::new(Mutex::new(written)),
            splay: item.splay.unwrap_or(plan.splay),
        })
    }

    async fn run(&self) {
        let mut progress = Progress::default();
        let mut template = self.template_time();
        self.update(&mut progress, Duration::ZERO).await;
        let mut look = tokio::time::interval(LOOK_INTERVAL);
        loop {
            tokio::select! {
                () = any_changed(&self.lives) => {
                    self.update(&mut progress, random_delay(self.splay)).await;
                }
                () = sleep_until(progress.next.map(|(at, _)| at)) => match progress.next.take() {
                    Some((_, Step::Reload)) => self.reload(&mut progress).await,
                    _ => self.update(&mut progress, Duration::ZERO).await,
                },
                _ = look.tick() => {
                    let before = std::mem::replace(&mut template, self.template_time());
                    if before != template {
                        self.update(&mut progress, random_delay(self.splay)).await;
                    } else if self.with_written(|written| written.may_be_edited()).await == Some(true) {
                        self.update(&mut progress, Duration::ZERO).await;
                    }
                }
            }
        }
    }

    /// When the template was changed last. `None` if there is none, or if it is missing.
    fn template_time(&self) -> Option<SystemTime> {
        fs::metadata(self.item.template.as_ref()?).and_then(|file| file.modified()).ok()
    }

    /// Calls a function that reads or writes files. `None` if it panics.
    async fn with_written<R: Send + 'static>(
        &self,
        work: impl FnOnce(&mut WrittenFile) -> R + Send + 'static,
    ) -> Option<R> {
        let written = Arc::clone(&self.written);
        let work = move || work(&mut written.lock().unwrap_or_else(PoisonError::into_inner));
        task::spawn_blocking(work).await.ok()
    }

    /// Updates the file, and reloads its program after a delay if it has changed.
    async fn update(&self, progress: &mut Progress, delay: Duration) {
        let to = self.item.to.display();
        let (mut documents, mut numbers) = (vec![], vec![]);
        for (name, live) in std::iter::zip(&self.names, &self.lives) {
            let found = live.get();
            numbers.push(found.number());
            documents.push((name.clone(), DocumentValue::clone(&found)));
        }
        let item = Arc::clone(&self.item);
        let write = move |written: &mut WrittenFile| {
            let bytes = render(&item, documents)?;
            let outcome = written.write(Wanted {
                bytes: &bytes,
                access: item.access()?,
                on_edit: item.on_edit,
                needs_reload: item.needs_reload(),
            })?;
            Ok::<_, String>((outcome, written.take_warnings(), written.is_reload_pending()))
        };
        let done = self.with_written(write).await;
        let (outcome, warnings, needs_reload) = match done
            .unwrap_or_else(|| Err("rendering was aborted".into()))
        {
            Ok(done) => done,
            Err(reason) => {
                self.report(Usage::Failed);
                return progress.fail(Step::Write, format!("{to}: {reason}; the old file stays"));
            }
        };
        for warning in warnings {
            eprintln!("meridian: {to}: {warning}");
        }
        progress.numbers = numbers;
        if outcome == Outcome::Edited {
            let reason = match self.item.on_edit {
                OnEdit::Report => "it stays until its documents change",
                OnEdit::Restore => {
                    "it is not restored again, because another program seems to write it"
                }
            };
            eprintln!("meridian: {to}: the file was edited; {reason}");
            progress.next = None;
            return self.report(Usage::Edited);
        }
        if let Outcome::Written(Some(kept)) = &outcome {
            let kept = kept.display();
            eprintln!("meridian: {to}: the file was edited; the edited file is now {kept}");
        }
        if outcome == Outcome::UpToDate && !needs_reload {
            progress.next = None;
            return self.report_applied(progress);
        }
        // A reload that is planned already is not delayed again.
        let delay = if self.item.needs_reload() { delay } else { Duration::ZERO };
        let planned = progress.next.filter(|(_, step)| *step == Step::Reload);
        let at = Instant::now() + delay;
        let at = planned.map_or(at, |(planned, _)| planned.min(at));
        if at > Instant::now() {
            progress.next = Some((at, Step::Reload));
        } else {
            self.reload(progress).await;
        }
    }

    /// Runs the reload command or sends the signal, and logs the result.
    async fn reload(&self, progress: &mut Progress) {
        let to = self.item.to.display();
        if let Err(reason) = reload::run(&self.item).await {
            self.report(Usage::Failed);
            return progress.fail(Step::Reload, format!("{to}: written, but {reason}"));
        }
        self.with_written(|written| written.set_reloaded()).await;
        eprintln!("meridian: {to}: written");
        progress.next = None;
        self.report_applied(progress);
    }

    /// Tells the cluster that the program uses the content of the file.
    fn report_applied(&self, progress: &mut Progress) {
        progress.message.clear();
        for (live, number) in std::iter::zip(&self.lives, &progress.numbers) {
            live.report_value(*number, Usage::Applied, "");
        }
    }

    /// Tells the cluster about a problem with the file.
    fn report(&self, usage: Usage) {
        let place = self.item.to.display().to_string();
        for live in &self.lives {
            live.report(usage, &place);
        }
    }
}

/// Renders the content of a file. Blocks.
fn render(item: &FileEntry, documents: Vec<(String, DocumentValue)>) -> Result<Vec<u8>, String> {
    if let (None, true, [(_, document)]) = (&item.template, item.is_text(), documents.as_slice())
        && let Some(bytes) = &document.bytes
    {
        return Ok(bytes.clone());
    }
    let documents = documents.into_iter().map(|(name, document)| (name, document.value));
    let documents: Vec<(String, Value)> = documents.collect();
    match (&item.template, documents.as_slice()) {
        (Some(template), _) => {
            let source = fs::read_to_string(template)
                .map_err(|error| format!("cannot read {}: {error}", template.display()))?;
            render::template(&source, &documents)
                .map_err(|reason| format!("{}: {reason}", template.display()))
        }
        (None, [(_, document)]) if item.is_text() => match document {
            Value::Text(text) => Ok(text.as_bytes().to_vec()),
            other => Err(format!(
                "the format text is for documents that are one text, this one is {}",
                other.kind()
            )),
        },
        (None, [(_, document)]) => {
            let format = item.format().ok_or("its format is unknown")?;
            render::document(document, format, item.naming()?, item.unquoted)
        }
        (None, _) => Err("several documents need a `template`".into()),
    }
}
