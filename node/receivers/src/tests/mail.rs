//! Notifications by e-mail, with a server for outgoing mail.

use std::sync::{Arc, Mutex};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use meridian_domain::alert::{Attempt, Event};
use meridian_notifier::Endpoint;
use meridian_notifier::settings::Kind;
use rustls::ServerConfig;
use rustls::pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncWrite, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

use super::{endpoint, notification, send};

/// A mail server for `localhost`. It records the commands after the login, and the lines of messages.
struct MailServer {
    endpoint: Endpoint,
    received: Arc<Mutex<Vec<String>>>,
    _dir: tempfile::TempDir,
}

/// How the server behaves.
#[derive(Clone, Copy)]
struct Behaviour {
    /// Whether connections begin with TLS.
    is_secure: bool,
    offers_tls: bool,
    /// The reply to recipients.
    recipient: &'static str,
}

const USUAL: Behaviour =
    Behaviour { is_secure: false, offers_tls: true, recipient: "250 2.1.5 Ok" };

impl MailServer {
    async fn start(behaviour: Behaviour) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let scheme = if behaviour.is_secure { "smtps" } else { "smtp" };
        let url = format!("{scheme}://localhost:{port}");
        let (mut endpoint, dir) = endpoint(Kind::Email, url, "pass\n");
        let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        let ca_file = dir.path().join("ca.pem");
        std::fs::write(&ca_file, made.cert.pem()).unwrap();
        endpoint.ca_file = ca_file.display().to_string();
        endpoint.user = "meridian".into();
        endpoint.from = "alerts@example.com".into();
        endpoint.to = vec!["ops@example.com".into()];
        let key = PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(made.signing_key.serialize_der()));
        let config = ServerConfig::builder_with_provider(
            rustls::crypto::aws_lc_rs::default_provider().into(),
        )
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![made.cert.der().clone()], key);
        let acceptor = TlsAcceptor::from(Arc::new(config.unwrap()));
        let received = Arc::<Mutex<Vec<String>>>::default();
        let recorded = Arc::clone(&received);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                serve(stream, behaviour, &acceptor, &recorded).await;
            }
        });
        Self { endpoint, received, _dir: dir }
    }

    fn received(&self) -> Vec<String> {
        self.received.lock().unwrap().clone()
    }
}

async fn serve(
    mut stream: TcpStream,
    behaviour: Behaviour,
    acceptor: &TlsAcceptor,
    received: &Mutex<Vec<String>>,
) {
    if !behaviour.is_secure {
        stream.write_all(b"220 ready\r\n").await.unwrap();
        let mut plain = BufReader::new(&mut stream);
        let mut line = String::new();
        plain.read_line(&mut line).await.unwrap();
        let hello = if behaviour.offers_tls {
            "250-localhost\r\n250-PIPELINING\r\n250 STARTTLS\r\n"
        } else {
            "250 localhost\r\n"
        };
        plain.write_all(hello.as_bytes()).await.unwrap();
        line.clear();
        plain.read_line(&mut line).await.unwrap();
        if line != "STARTTLS\r\n" {
            // A client without TLS must not continue.
            received.lock().unwrap().push(line);
            return;
        }
        plain.write_all(b"220 go ahead\r\n").await.unwrap();
    }
    if let Ok(stream) = acceptor.accept(stream).await {
        converse(BufReader::new(stream), behaviour, received).await;
    }
}

async fn converse<S: AsyncRead + AsyncWrite + Unpin>(
    mut stream: BufReader<S>,
    behaviour: Behaviour,
    received: &Mutex<Vec<String>>,
) {
    if behaviour.is_secure {
        stream.write_all(b"220 ready\r\n").await.unwrap();
    }
    let mut is_message = false;
    loop {
        let mut line = String::new();
        if stream.read_line(&mut line).await.unwrap_or(0) == 0 {
            return;
        }
        let line = line.trim_end().to_owned();
        let verb = line.split([' ', ':']).next().unwrap_or_default();
        let reply = match verb {
            "." if is_message => {
                is_message = false;
                "250 2.0.0 queued"
            }
            _ if is_message => "",
            "EHLO" => "250-localhost\r\n250-AUTH LOGIN PLAIN\r\n250 8BITMIME",
            "AUTH" if line == format!("AUTH PLAIN {}", STANDARD.encode("\0meridian\0pass")) => {
                "235 2.7.0 accepted"
            }
            "AUTH" => "535 5.7.8 wrong",
            "MAIL" => "250 2.1.0 Ok",
            "RCPT" => behaviour.recipient,
            "DATA" => {
                is_message = true;
                "354 end with ."
            }
            "QUIT" => "221 bye",
            _ => "500 unknown",
        };
        received.lock().unwrap().push(line);
        if !reply.is_empty() {
            stream.write_all(format!("{reply}\r\n").as_bytes()).await.unwrap();
            stream.flush().await.unwrap();
        }
    }
}

#[tokio::test]
async fn a_message_is_delivered_over_tls() {
    for is_secure in [false, true] {
        let server = MailServer::start(Behaviour { is_secure, ..USUAL }).await;
        let message = notification(Event::Firing);
        assert_eq!(send(&server.endpoint, &message).await, Attempt::Accepted);
        let lines = server.received();
        let has = |line: &str| lines.iter().any(|received| received == line);
        assert!(has("EHLO m1.example.com"));
        assert!(has("MAIL FROM:<alerts@example.com>") && has("RCPT TO:<ops@example.com>"));
        assert!(has(&format!("Message-ID: <{}@example.com>", message.id())));
        let parent = format!("References: <shop-{}@example.com>", message.group);
        assert!(has(&parent));
        // The text is encoded, so it cannot end the message.
        assert_eq!(lines.iter().filter(|line| *line == ".").count(), 1);
        let body = lines.iter().skip_while(|line| !line.is_empty()).skip(1);
        let body: String = body.take_while(|line| *line != ".").cloned().collect();
        let body = String::from_utf8(STANDARD.decode(body).unwrap()).unwrap();
        assert!(body.contains("<b>über</b>") && body.contains("and 2 more"));
    }
}

#[tokio::test]
async fn refusals_are_final_unless_they_are_temporary() {
    for (recipient, is_temporary) in [("451 4.7.1 greylisted", true), ("550 5.1.1 unknown", false)]
    {
        let server = MailServer::start(Behaviour { recipient, ..USUAL }).await;
        let attempt = send(&server.endpoint, &notification(Event::Firing)).await;
        let is_failed = matches!(attempt, Attempt::Failed { .. });
        assert_eq!(is_failed, is_temporary, "{attempt:?}");
    }
    let server = MailServer::start(USUAL).await;
    let mut message = notification(Event::Firing);
    message.to = "anybody@example.org".into();
    let attempt = send(&server.endpoint, &message).await;
    assert!(matches!(attempt, Attempt::Refused { .. }));
    assert!(server.received().is_empty());
}

#[tokio::test]
async fn nothing_is_sent_without_tls() {
    let offers_tls = false;
    let server = MailServer::start(Behaviour { offers_tls, ..USUAL }).await;
    let attempt = send(&server.endpoint, &notification(Event::Firing)).await;
    assert!(matches!(attempt, Attempt::Failed { .. }), "{attempt:?}");
    let lines = server.received();
    assert!(lines.iter().all(String::is_empty), "{lines:?}");
}
