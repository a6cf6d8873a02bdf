//! `meridian init`: from nothing to a cluster for production.
//!
//! ```text
//!   answers --init--> recovery file --init--> a folder for each host, or values and Secrets for the chart
//!                          '------init finish--> administrator, passphrase, backups and rules in the started cluster
//! ```
//!
//! The recovery file has every secret. It is written first, and only its members change. All other files are derived from it. So an
//! interrupted run continues with the next one, and lost files can be written again. Existing keys and certificates are kept.

mod answers;
mod chart;
mod files;
mod finish;
mod hosts;
mod member;
mod recovery_file;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Subcommand};
use serde_json::json;

use self::answers::Answers;
use self::member::Member;
pub use self::recovery_file::RecoveryFile;
use crate::failure::Failure;
use crate::global_options::GlobalOptions;
use crate::out::Out;
use crate::snapshot::RunOffline;

/// The first administrator in the settings of the members: a certificate that exists only while `init finish` runs.
const SETUP_ID: &str = "spiffe://meridian/init";
/// How long members keep old versions of keys.
const HISTORY_RETENTION: &str = "72h";
/// How long members keep the bodies of audit records.
const AUDIT_RETENTION: &str = "400d";

#[derive(Debug, Args)]
pub(super) struct Init {
    #[command(subcommand)]
    verb: Option<Verb>,
    #[command(flatten)]
    answers: Answers,
    /// A TOML file with answers; its keys are the names of the options above, and `members` is a list
    #[arg(short, long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// The directory for the files
    #[arg(long, global = true, value_name = "DIR", default_value = "meridian-setup")]
    directory: PathBuf,
    /// The recovery file of an earlier run, if it is not in the directory; - is standard input
    #[arg(long, global = true, value_name = "FILE")]
    recovery_file: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Set up the started cluster, and wait for its first verified backup
    ///
    /// Creates the user root, adds the passphrase that opens the keys, turns backups on, and applies the rules. It logs in with
    /// the recovery file, and connects to the members in it unless --endpoints names others. An interrupted run can be repeated;
    /// in a cluster that is set up, the command changes nothing.
    Finish {
        /// Maximum waiting time for the members, and for the backup
        #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration, default_value = "5m")]
        wait: Duration,
    },
    /// Write the folder of a further member
    Member {
        /// Its host, as for --member
        #[arg(value_name = "[NAME=]HOST[:PORT]")]
        host: Member,
    },
}

impl Init {
    pub(super) async fn run(
        &self,
        global: &GlobalOptions,
        offline: RunOffline,
        out: &mut Out,
    ) -> Result<ExitCode, Failure> {
        if self.verb.is_some() && (self.file.is_some() || self.answers != Answers::default()) {
            let failure = Failure::usage("this command takes its answers from the recovery file");
            return Err(failure.hint("give them to `meridian init` without a further command"));
        }
        match &self.verb {
            None => self.write_all(offline, out)?,
            Some(Verb::Member { host }) => self.write_member(host, out)?,
            Some(Verb::Finish { wait }) => {
                let file = self.read()?;
                finish::run(&file, global, *wait, out).await?;
                files::end_first_start(&self.directory, &file)?;
                files::end_first_start(
                    meridian_private_file::folder_of(&self.recovery_path()),
                    &file,
                )?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }

    fn recovery_path(&self) -> PathBuf {
        self.recovery_file.clone().unwrap_or_else(|| self.directory.join(files::RECOVERY))
    }

    fn has_recovery_file(&self) -> bool {
        self.recovery_file.is_some() || self.recovery_path().exists()
    }

    fn read(&self) -> Result<RecoveryFile, Failure> {
        if !self.has_recovery_file() {
            let text = format!("there is no recovery file in {}", self.directory.display());
            let hint = "name it with --recovery-file; for a new cluster, run `meridian init` first";
            return Err(Failure::not_found(text).hint(hint));
        }
        RecoveryFile::read(&self.recovery_path())
    }

    /// Reads the recovery file, or creates it from the answers.
    fn read_or_create(&self, offline: RunOffline) -> Result<RecoveryFile, Failure> {
        let answers = self.answers.clone().or_file(self.file.as_deref())?;
        if self.has_recovery_file() {
            let file = self.read()?;
            answers
                .check_against(&file)
                .map_err(|failure| failure.within(&self.recovery_path().display().to_string()))?;
            return Ok(file);
        }
        files::check_unused(&self.directory)?;
        let choices = answers.ask()?.read()?;
        files::create_folder(&self.directory)?;
        files::begin_first_start(&self.directory)?;
        RecoveryFile::create(&self.recovery_path(), choices, offline)
    }

    fn write_all(&self, offline: RunOffline, out: &mut Out) -> Result<(), Failure> {
        let file = self.read_or_create(offline)?;
        let (directory, recovery) = (&self.directory, self.recovery_path());
        files::claim(directory, &file)?;
        files::write_login(directory, &file)?;
        let mut steps = vec![];
        if let Some(release) = &file.chart {
            chart::write(directory, &file, release)?;
            steps.extend(chart::steps(directory, &recovery, &file, release));
        } else {
            for member in &file.members {
                steps.push(hosts::write(directory, &file, member)?);
            }
            steps.push(format!("meridian init finish --recovery-file {}", files::word(&recovery)));
        }
        let mut text = format!(
            "{} has all keys and passwords of the cluster. Keep two copies offline: with the backups, it restores everything.",
            recovery.display()
        );
        if file.chart.is_none() && files::founds_until(directory) == 0 {
            text.push_str(
                "\nThese scripts found no cluster. If all data is lost, first install one member with `install.sh --no-start`, and run \
                 `meridian recover --config /etc/meridian/node.toml --recovery-file FILE` on its host.",
            );
        }
        report(out, directory, &text, &steps)
    }

    fn write_member(&self, host: &Member, out: &mut Out) -> Result<(), Failure> {
        let mut file = self.read()?;
        if file.chart.is_some() {
            let failure = Failure::usage("this cluster runs in Kubernetes");
            return Err(failure.hint("raise `replicas` of the chart: a further pod needs no files"));
        }
        // The name alone is enough for a member of the recovery file.
        let is_named = |known: &&Member| *known == host || known.name == host.host;
        let known = file.members.iter().find(is_named).cloned();
        let member = known.as_ref().unwrap_or(host);
        files::claim(&self.directory, &file)?;
        if known.is_none() {
            file.add_member(member)?;
        }
        let mut steps = vec![hosts::write(&self.directory, &file, member)?];
        let mut text = format!("The folder {} has the keys of the member.", member.name);
        if known.is_none() {
            file.store_members(&self.recovery_path())?;
            files::write_login(&self.directory, &file)?;
            steps.insert(
                0,
                format!("meridian member add {} --peer-urls {}", member.name, member.peer_url()),
            );
            for other in file.members.iter().filter(|other| *other != member) {
                steps.push(hosts::write(&self.directory, &file, other)?);
            }
            text.push_str(" The recovery file now lists it: replace all copies of that file.");
        }
        report(out, &self.directory, &text, &steps)
    }
}

fn report(out: &mut Out, directory: &Path, text: &str, steps: &[String]) -> Result<(), Failure> {
    let directory = directory.display().to_string();
    out.show(&json!({"directory": directory, "next": steps}), |out| {
        out.line(format!("The files are in {directory}.\n{text}\n\nNext:"))?;
        Ok(steps.iter().try_for_each(|step| out.line(format!("  {step}")))?)
    })
}
