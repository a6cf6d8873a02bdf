//! `chaos network`: the test bed for scripts and for manual use.
//!
//! `up` runs the network. The other commands send their arguments to it, as one line on a Unix
//! socket. The answer is an error message, or empty.

use std::ffi::OsString;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::PathBuf;
use std::process::{Command, ExitCode, ExitStatus};
use std::time::Duration;
use std::{env, thread};

use clap::{Args, Parser, Subcommand};

use super::layout::parse_name;
use super::{BedError, Network, Quality, Region, sandbox};

const SOCKET: &str = "/run/chaos-network";
const REQUEST_BYTES_MAX: u64 = 1_024;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, Subcommand)]
pub enum NetworkCommand {
    /// Creates regions and hosts, which reach each other as NAME.test.
    Up(Up),
    #[command(flatten)]
    Change(Change),
}

#[derive(Args, Clone, Debug)]
pub struct Up {
    /// A region with its hosts; can be repeated.
    #[arg(long = "region", value_name = "NAME=HOST,...", required = true)]
    regions: Vec<Region>,
    #[command(flatten)]
    quality: Quality,
    /// The algorithm of TCP, such as cubic or bbr; by default that of this machine.
    #[arg(long, value_name = "NAME", value_parser = parse_name)]
    congestion_control: Option<String>,
    /// Write a script that runs commands inside: FILE HOST|REGION|observer COMMAND...
    #[arg(long, value_name = "FILE", required_unless_present = "command")]
    enter: Option<PathBuf>,
    /// Runs at the observer. The network ends with it, or else when this program is stopped.
    #[arg(last = true)]
    command: Vec<OsString>,
}

#[derive(Clone, Debug, Parser)]
#[command(no_binary_name = true)]
pub enum Change {
    /// Inside a network: replaces the round trip, rate and losses of links.
    Set {
        #[command(flatten)]
        links: Links,
        #[command(flatten)]
        quality: Quality,
    },
    /// Inside a network: drops all packets of links.
    Cut(Links),
    /// Inside a network: ends a cut.
    Heal(Links),
}

#[derive(Args, Clone, Debug)]
pub struct Links {
    region: String,
    /// The region at the other end; by default all others.
    other: Option<String>,
}

/// Runs the command with which this program was started.
pub fn run(command: &NetworkCommand) -> Result<ExitCode, BedError> {
    match (command, sandbox::is_inside()) {
        (NetworkCommand::Up(_), false) => sandbox::run_self(env::args_os().skip(1)).map(exit_code),
        (NetworkCommand::Up(up), true) => bring_up(up),
        (NetworkCommand::Change(_), false) => Err(BedError::Outside),
        (NetworkCommand::Change(_), true) => {
            let words: Vec<String> = env::args().skip(2).collect();
            let answer = request(&words.join(" "));
            let answer = answer.map_err(|error| BedError::Io("reach the network", error))?;
            if answer.is_empty() { Ok(ExitCode::SUCCESS) } else { Err(BedError::Refused(answer)) }
        }
    }
}

fn bring_up(up: &Up) -> Result<ExitCode, BedError> {
    let listener = UnixListener::bind(SOCKET);
    let listener = listener.map_err(|error| BedError::Io("listen for changes", error))?;
    let network = Network::create(&up.regions, up.quality, up.congestion_control.as_deref())?;
    if let Some(path) = &up.enter {
        sandbox::write_entrance(path)
            .map_err(|error| BedError::Io("write the script of --enter", error))?;
    }

    let Some((program, arguments)) = up.command.split_first() else {
        eprintln!("the network is up until this program is stopped");
        serve(&listener, &network);
        return Ok(ExitCode::FAILURE);
    };
    thread::spawn(move || serve(&listener, &network));
    let status = Command::new(program).args(arguments).status();
    status.map(exit_code).map_err(|error| BedError::Io("start the command", error))
}

fn exit_code(status: ExitStatus) -> ExitCode {
    status.code().map_or(ExitCode::FAILURE, |code| ExitCode::from(code as u8))
}

fn request(line: &str) -> io::Result<String> {
    let mut stream = UnixStream::connect(SOCKET)?;
    writeln!(stream, "{line}")?;
    io::read_to_string(stream)
}

fn serve(listener: &UnixListener, network: &Network) {
    for stream in listener.incoming().map_while(Result::ok) {
        if let Err(error) = answer(&stream, network) {
            eprintln!("cannot answer a request to change the network: {error}");
        }
    }
}

fn answer(mut stream: &UnixStream, network: &Network) -> io::Result<()> {
    let mut line = String::new();
    stream.set_read_timeout(Some(REQUEST_TIMEOUT))?;
    BufReader::new(stream.take(REQUEST_BYTES_MAX)).read_line(&mut line)?;

    let result = match Change::try_parse_from(line.split_whitespace()) {
        Ok(Change::Set { links, quality }) => {
            network.set_quality(&links.region, links.other.as_deref(), quality)
        }
        Ok(Change::Cut(links)) => network.set_cut(&links.region, links.other.as_deref(), true),
        Ok(Change::Heal(links)) => network.set_cut(&links.region, links.other.as_deref(), false),
        Err(error) => return write!(stream, "{error}"),
    };
    result.or_else(|error| write!(stream, "{error}"))
}
