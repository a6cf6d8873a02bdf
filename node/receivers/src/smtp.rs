//! Sending mail to a server (RFC 5321), with TLS from the beginning or after `STARTTLS` (RFC 3207).
//!
//! A connection without TLS is never used for mail: a server that does not offer `STARTTLS` is an error.
//!
//! Servers may examine a message before they accept it. A client that waits too short sends it again, and people get copies.
//! Therefore the time limits are those of RFC 5321, 4.5.3.2.

use std::net::IpAddr;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use meridian_domain::text::first_chars;
use meridian_notifier::address::Address;
use meridian_notifier::{Endpoint, Failure, tls};
use tokio::io::{
    AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader,
};
use zeroize::Zeroizing;

/// The longest line of a reply, in bytes.
const LINE_BYTES_MAX: u64 = 4_096;
/// The maximum number of lines of a reply.
const LINES_MAX: usize = 100;
/// The longest text of a server in an error, in characters.
const TEXT_CHARS_MAX: usize = 200;

/// How long a server can take for each step.
#[derive(Clone, Copy, Debug)]
pub struct TimeLimits {
    /// The greeting and most commands.
    pub command: Duration,
    /// The beginning of a message.
    pub data: Duration,
    /// Sending the message.
    pub message: Duration,
    /// Accepting it.
    pub end: Duration,
}

impl TimeLimits {
    pub const STANDARD: Self = Self {
        command: Duration::from_mins(5),
        data: Duration::from_mins(2),
        message: Duration::from_mins(3),
        end: Duration::from_mins(10),
    };
}

/// The sender, the recipients, and the message with its headers. Its lines end with CR LF, and none begins with a dot.
pub struct Envelope<'m> {
    pub from: &'m str,
    pub to: &'m [String],
    pub message: &'m str,
}

pub struct Login<'l> {
    pub user: &'l str,
    pub password: Zeroizing<String>,
}

/// The server does not accept the message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    pub text: String,
    /// Whether the server asks to try again later.
    pub is_temporary: bool,
}

struct Session<'a, S> {
    stream: BufReader<S>,
    address: &'a Address,
    limits: TimeLimits,
}

/// Waits for a step of the server.
async fn within<T>(
    limit: Duration,
    step: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    tokio::time::timeout(limit, step).await.unwrap_or(Err(Failure::Timeout(limit)))
}

/// The name of this client: a fully qualified one, or an address in brackets (RFC 5321, 4.1.3). Strict servers refuse all others.
/// `host` is that of the member, and `local` the address of the connection.
fn client_name(endpoint: &Endpoint, host: &str, local: IpAddr) -> String {
    if !endpoint.hello.is_empty() {
        return endpoint.hello.clone();
    }
    let host = host.trim_end_matches('.');
    match host.parse().ok().or_else(|| (!host.contains('.')).then_some(local)) {
        None => host.to_owned(),
        Some(IpAddr::V4(address)) => format!("[{address}]"),
        Some(IpAddr::V6(address)) => format!("[IPv6:{address}]"),
    }
}

/// A reply: its code, and the text of all lines.
struct Reply {
    code: u16,
    text: String,
}

impl Reply {
    fn is_positive(&self) -> bool {
        (200..400).contains(&self.code)
    }

    fn has_extension(&self, name: &str) -> bool {
        let mut lines = self.text.lines();
        lines.any(|line| line.split(' ').next().is_some_and(|word| word.eq_ignore_ascii_case(name)))
    }

    fn refusal(&self, what: &str) -> Refusal {
        let text = first_chars(&self.text, TEXT_CHARS_MAX);
        Refusal {
            text: format!("the mail server refuses {what}: {} {text}", self.code),
            is_temporary: self.code < 500,
        }
    }
}

impl<'a, S: AsyncRead + AsyncWrite + Unpin> Session<'a, S> {
    fn new(stream: S, address: &'a Address, limits: TimeLimits) -> Self {
        let stream = BufReader::new(stream);
        Self { stream, address, limits }
    }

    fn lost(&self, error: &dyn std::fmt::Display) -> Failure {
        self.address.unreachable(error)
    }

    async fn reply(&mut self) -> Result<Reply, Failure> {
        let mut reply = Reply { code: 0, text: String::new() };
        for _ in 0..LINES_MAX {
            let mut line = vec![];
            let mut limited = (&mut self.stream).take(LINE_BYTES_MAX);
            let read = limited.read_until(b'\n', &mut line).await;
            read.map_err(|error| self.lost(&error))?;
            let line = String::from_utf8_lossy(&line);
            let line = line.trim_end();
            let (code, rest) = line.split_at_checked(3).unwrap_or_default();
            let code = code.parse();
            reply.code = code.map_err(|_| self.lost(&"the reply is not one of a mail server"))?;
            reply.text += rest.get(1..).unwrap_or_default();
            if !rest.starts_with('-') {
                return Ok(reply);
            }
            reply.text.push('\n');
        }
        Err(self.lost(&"the reply of the mail server has too many lines"))
    }

    async fn write(&mut self, text: &str) -> Result<(), Failure> {
        let written = self.stream.write_all(text.as_bytes()).await;
        written.map_err(|error| self.lost(&error))?;
        let flushed = self.stream.flush().await;
        flushed.map_err(|error| self.lost(&error))
    }

    async fn greeting(&mut self) -> Result<Reply, Failure> {
        within(self.limits.command, self.reply()).await
    }

    async fn command(&mut self, command: &str) -> Result<Reply, Failure> {
        self.command_within(self.limits.command, command).await
    }

    async fn command_within(&mut self, limit: Duration, command: &str) -> Result<Reply, Failure> {
        let command = format!("{command}\r\n");
        let exchange = async {
            self.write(&command).await?;
            self.reply().await
        };
        within(limit, exchange).await
    }

    async fn log_in(&mut self, hello: &Reply, login: &Login<'_>) -> Result<Reply, Failure> {
        let mut lines = hello.text.lines();
        let mechanisms = lines.find_map(|line| line.strip_prefix("AUTH "));
        if mechanisms.is_some_and(|names| names.split(' ').any(|name| name == "PLAIN")) {
            let secret = format!("\0{}\0{}", login.user, *login.password);
            let secret = Zeroizing::new(STANDARD.encode(Zeroizing::new(secret).as_bytes()));
            return self.command(&format!("AUTH PLAIN {}", *secret)).await;
        }
        let asked = self.command("AUTH LOGIN").await?;
        if asked.code != 334 {
            return Ok(asked);
        }
        let asked = self.command(&STANDARD.encode(login.user)).await?;
        if asked.code != 334 {
            return Ok(asked);
        }
        let password = Zeroizing::new(STANDARD.encode(login.password.as_bytes()));
        self.command(&password).await
    }

    /// Prepares the connection for TLS.
    async fn start_tls(&mut self, name: &str) -> Result<Result<(), Refusal>, Failure> {
        let greeting = self.greeting().await?;
        if !greeting.is_positive() {
            return Ok(Err(greeting.refusal("the connection")));
        }
        let hello = self.command(&format!("EHLO {name}")).await?;
        if !hello.has_extension("STARTTLS") {
            return Err(self.lost(&"the mail server does not offer STARTTLS"));
        }
        let started = self.command("STARTTLS").await?;
        if !started.is_positive() {
            return Ok(Err(started.refusal("STARTTLS")));
        }
        // Somebody between could add replies in plain text that would count as encrypted ones.
        if !self.stream.buffer().is_empty() {
            return Err(self.lost(&"the mail server sends data before TLS has started"));
        }
        Ok(Ok(()))
    }

    /// Sends the message after the login.
    async fn send(&mut self, envelope: &Envelope<'_>) -> Result<Result<(), Refusal>, Failure> {
        let from = format!("MAIL FROM:<{}>", envelope.from);
        let sender = self.command(&from).await?;
        if !sender.is_positive() {
            return Ok(Err(sender.refusal("the sender")));
        }
        let (mut accepted, mut refused) = (0, None);
        for recipient in envelope.to {
            let reply = self.command(&format!("RCPT TO:<{recipient}>")).await?;
            if reply.is_positive() {
                accepted += 1;
                continue;
            }
            let refusal = reply.refusal(recipient);
            if refusal.is_temporary || refused.is_none() {
                refused = Some(refusal);
            }
        }
        // A mailbox that is full or does not exist must not keep the message from the others.
        if let (0, Some(refusal)) = (accepted, refused) {
            return Ok(Err(refusal));
        }
        let limits = self.limits;
        let data = self.command_within(limits.data, "DATA").await?;
        if data.code != 354 {
            return Ok(Err(data.refusal("the message")));
        }
        within(limits.message, self.write(envelope.message)).await?;
        let reply = self.command_within(limits.end, ".").await?;
        if !reply.is_positive() {
            return Ok(Err(reply.refusal("the message")));
        }
        Ok(Ok(()))
    }
}

/// Delivers a message to the server of an endpoint. `host` is that of this member, and `connect_limit` is for opening a connection.
pub async fn deliver(
    endpoint: &Endpoint,
    host: &str,
    login: Option<&Login<'_>>,
    envelope: &Envelope<'_>,
    connect_limit: Duration,
) -> Result<Result<(), Refusal>, Failure> {
    let Some((address, is_secure)) = endpoint.mail_server() else {
        return Err(Failure::Setting("`url` is not that of a mail server".into()));
    };
    let limits = TimeLimits::STANDARD;
    let connector = tls::connector(&endpoint.ca_file)?;
    let server = address.server_name()?;
    let mut tcp = within(connect_limit, address.connect()).await?;
    let local = tcp.local_addr().map_err(|error| address.unreachable(&error))?;
    let name = client_name(endpoint, host, local.ip());
    if !is_secure
        && let Err(refusal) = Session::new(&mut tcp, &address, limits).start_tls(&name).await?
    {
        return Ok(Err(refusal));
    }
    let connecting = async {
        let stream = connector.connect(server, tcp).await;
        stream.map_err(|error| address.unreachable(&error))
    };
    let stream = within(connect_limit, connecting).await?;
    let mut session = Session::new(stream, &address, limits);
    if is_secure {
        let greeting = session.greeting().await?;
        if !greeting.is_positive() {
            return Ok(Err(greeting.refusal("the connection")));
        }
    }
    let hello = session.command(&format!("EHLO {name}")).await?;
    if !hello.is_positive() {
        return Ok(Err(hello.refusal("the greeting")));
    }
    if let Some(login) = login {
        let reply = session.log_in(&hello, login).await?;
        if !reply.is_positive() {
            return Ok(Err(reply.refusal("the login")));
        }
    }
    let sent = session.send(envelope).await?;
    // Whatever the server answers, and whenever: the message is accepted or not.
    let _ = session.command_within(connect_limit, "QUIT").await;
    Ok(sent)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    /// A server that answers the final dot late, as one that examines the message.
    #[tokio::test]
    async fn a_server_has_more_time_to_accept_a_message_than_for_a_command() {
        const PAUSE: Duration = Duration::from_millis(60);
        let address = Address { host: "mail.example.com".into(), port: 25 };
        let envelope =
            Envelope { from: "a@example.com", to: &["b@example.com".into()], message: "Hello\r\n" };
        for (end, is_accepted) in [(Duration::from_mins(1), true), (PAUSE / 6, false)] {
            let (client, server) = tokio::io::duplex(4_096);
            let serving = tokio::spawn(async move {
                let mut server = BufReader::new(server);
                let mut line = String::new();
                while server.read_line(&mut line).await.unwrap_or(0) > 0 {
                    let reply = match line.trim_end() {
                        "DATA" => "354 go on\r\n",
                        "." => {
                            tokio::time::sleep(PAUSE).await;
                            "250 queued\r\n"
                        }
                        "Hello" => "",
                        _ => "250 ok\r\n",
                    };
                    let _ = server.write_all(reply.as_bytes()).await;
                    line.clear();
                }
            });
            let limits = TimeLimits { end, ..TimeLimits::STANDARD };
            let mut session = Session::new(client, &address, limits);
            let sent = session.send(&envelope).await;
            assert_eq!(sent, if is_accepted { Ok(Ok(())) } else { Err(Failure::Timeout(end)) });
            drop(session);
            serving.await.unwrap();
        }
    }

    #[test]
    fn the_name_of_the_client_is_qualified_or_an_address() {
        let text = r#"{"name": "mail", "kind": "email"}"#;
        let mut endpoint: Endpoint = serde_json::from_str(text).unwrap();
        let local: IpAddr = "192.0.2.7".parse().unwrap();
        for (host, name) in [
            ("m1.example.com", "m1.example.com"),
            ("m1.example.com.", "m1.example.com"),
            ("localhost", "[192.0.2.7]"),
            ("m1", "[192.0.2.7]"),
            ("", "[192.0.2.7]"),
            ("198.51.100.1", "[198.51.100.1]"),
            ("2001:db8::1", "[IPv6:2001:db8::1]"),
        ] {
            assert_eq!(client_name(&endpoint, host, local), name, "{host}");
        }
        endpoint.hello = "alerts.example.com".into();
        assert_eq!(client_name(&endpoint, "m1.example.com", local), "alerts.example.com");
    }
}
