//! Syslog: one RFC 5424 message per record.
//!
//! ```text
//!   <110>1 2026-11-24T02:00:00.000Z node-1 meridian - t1-17 [meridian@32473 tenant="default" index="17" ..] user:ann did txn on k
//!    |                              |               |     '- enterprise number for documentation (RFC 5612)
//!    |                              '- member id     '- MSGID: tenant and index, unique within the cluster
//!    '- facility 13 (log audit) * 8 + severity: 6 success, 5 refused, 4 denied
//! ```
//!
//! Over TCP (RFC 6587, 3.4.1) and TLS (RFC 5425), each message is preceded by its length. The protocol has no
//! responses: if the connection breaks within [`SETTLE_TIME`] after a batch, the batch is sent again over the next
//! connection. Over UDP (RFC 5426), each message is a datagram and has a lower size limit.

use std::time::Duration;

use meridian_member::settings::audit as settings;
use meridian_store::access::grant::AuthMethod;
use meridian_store::audit::record::Outcome;
use meridian_store::audit::search::OutcomeKind;
use meridian_store::audit::tree::leaf_hash;
use meridian_store::hex::hex;
use meridian_store::time::rfc3339_millis;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UdpSocket;

use super::tls::{Connection, connect};
use super::{Batch, DeliveryError};
use crate::audit::ocsf::{self, PositionedRecord};

/// How long the connection must stay open after a batch before the batch counts as delivered.
pub const SETTLE_TIME: Duration = Duration::from_secs(1);

/// Time limit for writing a batch.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum message size over TCP and TLS in bytes, which receivers should support (RFC 5425, 4.3.1).
const MESSAGE_BYTES_MAX: usize = 8_192;

/// Maximum datagram size in bytes, which receivers should support (RFC 5426, 3.2).
const DATAGRAM_BYTES_MAX: usize = 2_048;

/// The syslog sink.
pub struct Syslog {
    settings: settings::Syslog,
    open: Option<Open>,
}

enum Open {
    Stream(Connection),
    Datagrams(UdpSocket),
}

impl Syslog {
    /// Creates the sink. It connects with the first batch.
    pub fn new(settings: settings::Syslog) -> Self {
        Self { settings, open: None }
    }

    /// Writes a batch and waits until it counts as delivered.
    pub async fn deliver(&mut self, batch: &Batch) -> Result<(), DeliveryError> {
        let open = match self.open.take() {
            Some(open) => open,
            None => self.connect().await?,
        };
        let writing = write(open, batch);
        let open = tokio::time::timeout(WRITE_TIMEOUT + SETTLE_TIME, writing)
            .await
            .map_err(|_| DeliveryError::Timeout { seconds: WRITE_TIMEOUT.as_secs() })??;
        self.open = Some(open);
        Ok(())
    }

    async fn connect(&self) -> Result<Open, DeliveryError> {
        let address = &self.settings.address;
        let unusable = || DeliveryError::Unusable(format!("{address:?} is not a valid address"));
        let (scheme, authority) = address.split_once("://").ok_or_else(unusable)?;
        let (host, port) = authority.rsplit_once(':').ok_or_else(unusable)?;
        let port: u16 = port.parse().map_err(|_| unusable())?;
        let authorities = match scheme {
            "udp" => return datagrams(host, port).await.map(Open::Datagrams),
            "tls" => Some(self.settings.ca_file.as_str()),
            _ => None,
        };
        connect(host, port, authorities).await.map(Open::Stream)
    }
}

async fn datagrams(host: &str, port: u16) -> Result<UdpSocket, DeliveryError> {
    let bare = host.trim_start_matches('[').trim_end_matches(']');
    let operation = || format!("reach {host}:{port}");
    let mut addresses =
        tokio::net::lookup_host((bare, port)).await.map_err(DeliveryError::io(operation()))?;
    let address = addresses
        .next()
        .ok_or_else(|| DeliveryError::Unusable(format!("{host} has no address")))?;
    let own = if address.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" };
    let socket = UdpSocket::bind(own).await.map_err(DeliveryError::io(operation()))?;
    // A connected socket reports an unreachable receiver as an error of the next datagram.
    socket.connect(address).await.map_err(DeliveryError::io(operation()))?;
    Ok(socket)
}

async fn write(open: Open, batch: &Batch) -> Result<Open, DeliveryError> {
    match open {
        Open::Datagrams(socket) => {
            for positioned in batch.positioned_records() {
                let message = message(&positioned, DATAGRAM_BYTES_MAX);
                let sent = socket.send(message.as_bytes()).await;
                sent.map_err(DeliveryError::io("send a datagram"))?;
            }
            Ok(Open::Datagrams(socket))
        }
        Open::Stream(mut connection) => {
            let mut frames = Vec::new();
            for positioned in batch.positioned_records() {
                let message = message(&positioned, MESSAGE_BYTES_MAX);
                frames.extend_from_slice(format!("{} ", message.len()).as_bytes());
                frames.extend_from_slice(message.as_bytes());
            }
            let io = || DeliveryError::io("write to the receiver");
            connection.write_all(&frames).await.map_err(io())?;
            connection.flush().await.map_err(io())?;
            wait_until_settled(&mut connection).await?;
            Ok(Open::Stream(connection))
        }
    }
}

/// Waits until the connection has stayed open for [`SETTLE_TIME`]. Receivers send no data; anything received is ignored.
async fn wait_until_settled(connection: &mut Connection) -> Result<(), DeliveryError> {
    let mut ignored = [0; 256];
    let reading = async {
        loop {
            match connection.read(&mut ignored).await {
                Ok(0) => {
                    let source = std::io::ErrorKind::ConnectionReset.into();
                    let what = "the receiver closed the connection".into();
                    return DeliveryError::Io { what, source };
                }
                Ok(_) => {}
                Err(source) => return DeliveryError::io("the connection broke")(source),
            }
        }
    };
    match tokio::time::timeout(SETTLE_TIME, reading).await {
        Ok(broken) => Err(broken),
        Err(_) => Ok(()),
    }
}

/// Creates the message of a record with at most `bytes_max` bytes. Keys that do not fit are omitted; the field `keys`
/// contains their total number.
pub fn message(positioned: &PositionedRecord<'_>, bytes_max: usize) -> String {
    let mut text = header(positioned);
    // Reserve space for the description and the closing bracket.
    let limit = bytes_max.saturating_sub(256);
    for (name, value) in parameters(positioned) {
        let parameter = format!(" {name}=\"{}\"", escaped(&value));
        if text.len() + parameter.len() <= limit {
            text.push_str(&parameter);
        }
    }
    for row in &positioned.record.rows {
        let parameter = format!(" key=\"{}\"", escaped(&ocsf::printable(&row.key)));
        if text.len() + parameter.len() > limit {
            break;
        }
        text.push_str(&parameter);
    }
    text.push_str("] ");
    let description = ocsf::message(positioned.record);
    let remaining = bytes_max.saturating_sub(text.len());
    let end = description.floor_char_boundary(remaining.min(description.len()));
    text.push_str(description.get(..end).unwrap_or_default());
    text
}

/// The header of a message and the id of its structured data, which are followed by the parameters.
fn header(positioned: &PositionedRecord<'_>) -> String {
    let record = positioned.record;
    let severity = match &record.outcome {
        Outcome::Done => 6,
        Outcome::Refused { .. } => 5,
        Outcome::Denied { .. } => 4,
    };
    let time = rfc3339_millis(record.stamp.unix_ms);
    let member = match record.origin.member {
        0 => "-".into(),
        member => format!("{member:x}"),
    };
    format!(
        "<{}>1 {time} {member} meridian - t{}-{} [meridian@32473",
        13 * 8 + severity,
        record.tenant.0,
        positioned.index,
    )
}

/// The names and values of the structured data, without the keys.
fn parameters(positioned: &PositionedRecord<'_>) -> Vec<(&'static str, String)> {
    let record = positioned.record;
    let tenant = match positioned.tenant {
        "" => "cluster",
        name => name,
    };
    let actor = meridian_store::actor::Actor::parse(&record.actor);
    let mut fields = vec![
        ("uid", positioned.uid()),
        ("tenant", tenant.to_owned()),
        ("index", positioned.index.to_string()),
        ("size", positioned.size.to_string()),
        ("leaf", hex(leaf_hash(positioned.bytes))),
        ("actor", actor.credential.to_string()),
        ("deed", record.deed.name().to_owned()),
        ("outcome", OutcomeKind::from(&record.outcome).name().to_owned()),
        ("revision", record.revision.to_string()),
        ("keys", record.rows_count.to_string()),
    ];
    let mut add = |name, text: String| {
        if !text.is_empty() {
            fields.push((name, text));
        }
    };
    add(
        "actor_name",
        Some(actor.name()).filter(|name| **name != *actor.credential).unwrap_or_default(),
    );
    add("verb", record.verb.map_or("", |verb| verb.name()).into());
    add("object", record.object.to_string());
    if let Outcome::Denied { code } | Outcome::Refused { code } = &record.outcome {
        add("code", code.to_string());
    }
    if record.more > 0 {
        add("more", record.more.to_string());
    }
    if let Some(address) = &record.origin.address {
        let ip = std::net::Ipv6Addr::from(address.0).to_canonical();
        add("src", ip.to_string());
    }
    add("proof", record.origin.proof.map_or("", AuthMethod::name).into());
    add("grant", record.origin.grant.to_string());
    add("reason", record.origin.reason.to_string());
    add("ticket", record.origin.ticket.to_string());
    add("trace", hex(&record.origin.trace));
    fields
}

/// Escapes a parameter value (RFC 5424, 6.3.3). Control characters are replaced by spaces.
fn escaped(value: &str) -> String {
    let mut text = String::with_capacity(value.len());
    for c in value.chars() {
        match c {
            '"' | '\\' | ']' => text.extend(['\\', c]),
            c if c.is_control() => text.push(' '),
            c => text.push(c),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use meridian_store::audit::record::{AuditAction, Origin, Record, Row};
    use meridian_store::key::Space;
    use meridian_store::name::TenantId;
    use meridian_store::stamp::Stamp;

    use super::*;

    fn record(keys: usize) -> Record {
        Record {
            tenant: TenantId(1),
            stamp: Stamp { unix_ms: 1_000 },
            log_id: None,
            actor: "user:\"a]\\".into(),
            origin: Origin { member: 0x9c01, ..Origin::default() },
            request_id: None,
            deed: AuditAction::Txn,
            verb: None,
            object: "".into(),
            revision: 5,
            rules_revision: None,
            outcome: Outcome::Denied { code: "NO".into() },
            rows: (0..keys)
                .map(|n| Row {
                    space: Space::RAW,
                    key: Bytes::from(format!("{n:0500}")),
                    before: None,
                    after: None,
                })
                .collect(),
            rows_count: keys as u64,
            rows_root: None,
            sequence: None,
            more: 0,
        }
    }

    fn of(record: &Record, bytes_max: usize) -> String {
        let positioned = PositionedRecord {
            cluster: 0x7f3a,
            tenant: "default",
            index: 17,
            size: 20,
            bytes: b"record",
            record,
        };
        message(&positioned, bytes_max)
    }

    #[test]
    fn messages_have_the_header_and_escapes_of_rfc_5424() {
        let text = of(&record(0), MESSAGE_BYTES_MAX);
        let head = "<108>1 1970-01-01T00:00:01.000Z 9c01 meridian - t1-17 [meridian@32473 uid=\"7f3a-1-17\"";
        assert!(text.starts_with(head), "{text}");
        assert!(text.contains(r#" actor="user:\"a\]\\" "#), "{text}");
        assert!(text.contains(r#" code="NO""#), "{text}");
        assert!(text.contains("] "), "{text}");
    }

    #[test]
    fn long_messages_omit_keys_and_contain_their_total_number() {
        for bytes_max in [DATAGRAM_BYTES_MAX, MESSAGE_BYTES_MAX] {
            let text = of(&record(32), bytes_max);
            assert!(text.len() <= bytes_max, "{}", text.len());
            assert!(text.contains(r#" keys="32""#), "{text}");
            assert!(text.contains(" key=\""), "{text}");
        }
    }
}
