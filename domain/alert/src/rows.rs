//! The rows of alerts, in [`Space::ALERT`](meridian_core::key::Space::ALERT).
//!
//! ```text
//!   a <id, 16 bytes>    an alert
//!   c <16 zeros>        the revision up to which changes have their messages, since version 0.2.0
//!   g <id, 16 bytes>    what a receiver knows about a group of alerts
//!   n <id, 16 bytes>    a notification that was not delivered yet
//!   s <id, 16 bytes>    a silence
//!   t <id, 16 bytes>    the order of an on-call schedule when it changed last, since version 0.1.1
//! ```

use bytes::Bytes;
use meridian_core::codec::StoredRow;
use meridian_core::encoding;

use crate::alert::{Acknowledgement, Alert, Escalated, Source, State};
use crate::documents::schedule::Turns;
use crate::group::Group;
use crate::label::Id;
use crate::message::{Announced, last_message};
use crate::notification::{Delivery, Event, Notification, NotifiedAlert};
use crate::silence::Silence;

/// A kind of row.
pub trait Stored: StoredRow {
    const LETTER: u8;
}

macro_rules! rows {
    ($($letter:literal $name:ident;)+) => {$(
        impl StoredRow for $name {}

        impl Stored for $name {
            const LETTER: u8 = $letter;
        }
    )+};
}

rows! {
    b'a' Alert;
    b'c' Announced;
    b'g' Group;
    b'n' Notification;
    b's' Silence;
}

impl Stored for Turns {
    const LETTER: u8 = b't';
}

pub(crate) fn key(letter: u8, id: Id) -> Bytes {
    [&[letter], &id.0[..]].concat().into()
}

/// The id in a key.
pub(crate) fn id(key: &[u8]) -> Option<Id> {
    let (_, id) = key.split_first()?;
    id.try_into().ok().map(Id)
}

encoding! {
    struct Alert {
        source, scope, labels, annotations, value, active_ms, state, acknowledgement, escalation
    }
    enum Source { 0 => Rule(id), 1 => Received { expires_ms }, 2 => Cluster(id) }
    enum State { 0 => Pending, 1 => Firing { at_ms, quiet_ms }, 2 => Resolved { fired_ms, at_ms } }
    struct Acknowledgement { by, at_ms, until_ms }
    struct Escalated { steps, next_ms, receivers }
    struct Group { scope, receiver, labels, notified_ms, is_acknowledged, firing }
    struct Silence { application, matchers, starts_ms, ends_ms, by, comment }
    struct Notification {
        event, scope, group, group_labels, receiver, endpoint, to, credential, alerts, omitted, created_ms, delivery,
        change as last_message
    }
    enum Event { 0 => Firing, 1 => Acknowledged, 2 => Resolved, 3 => Test, 4 => Change }
    struct NotifiedAlert { id, labels, annotations, value, started_ms, ended_ms, acknowledged_by }
    struct Delivery { attempts, next_ms, problem }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_core::hex::hex;
    use proptest::prelude::*;

    use super::*;
    use crate::documents::Scope;
    use crate::documents::schedule::Order;
    use crate::label::LabelSet;
    use crate::matcher::Matcher;
    use crate::notification::tests::sample;

    fn alert() -> Alert {
        Alert {
            source: Source::Rule(Id([1; 16])),
            scope: Scope { application: "shop".into(), environment: "".into() },
            labels: LabelSet::from([("alertname".into(), "Slow".into())]),
            annotations: LabelSet::new(),
            value: "2".into(),
            active_ms: 100,
            state: State::Firing { at_ms: 200, quiet_ms: None },
            acknowledgement: Some(Acknowledgement {
                by: "ada".into(),
                at_ms: 201,
                until_ms: Some(300),
            }),
            escalation: Escalated { steps: 2, next_ms: 250, receivers: vec![("ada".into(), 1)] },
        }
    }

    fn is_read_as_written<R: Stored + PartialEq + std::fmt::Debug>(row: &R) {
        assert_eq!(R::decode(&row.encode()).as_ref(), Some(row));
    }

    /// Rows of this format exist in clusters: the sample must never change.
    #[test]
    fn an_alert_has_the_format_of_version_1() {
        let frozen = [
            b"\x01\0".as_slice(),
            &[1; 16],
            b"\x04shop\0\x01\x09alertname\x04Slow\0\x012\x64\x01\xc8\x01\0",
            b"\x01\x03ada\xc9\x01\x01\xac\x02\x02\xfa\x01\x01\x03ada\x01",
        ];
        assert_eq!(alert().encode(), frozen.concat());
        is_read_as_written(&alert());
    }

    #[test]
    fn every_row_is_read_as_it_was_written() {
        let mut other = alert();
        other.source = Source::Received { expires_ms: 7 };
        other.state = State::Resolved { fired_ms: 1, at_ms: 2 };
        other.acknowledgement = None;
        is_read_as_written(&other);
        other.source = Source::Cluster(Id([2; 16]));
        other.state = State::Pending;
        is_read_as_written(&other);
        is_read_as_written(&sample());
        is_read_as_written(&Group { firing: vec![(Id([3; 16]), 4)], ..Group::default() });
        let order = Order {
            zone: chrono_tz::Europe::Berlin,
            start_ms: 5,
            turn_seconds: 60,
            users: vec!["ada".into(), "grace".into()],
        };
        is_read_as_written(&Turns { order: order.clone(), first: None, next: None });
        let first = Some(("ada".into(), 7));
        is_read_as_written(&Turns { next: Some(order.clone()), first, order });
        is_read_as_written(&Silence {
            application: "shop".into(),
            matchers: Matcher::parse("a=~\"b|c\"").unwrap(),
            starts_ms: 1,
            ends_ms: 2,
            by: "ada".into(),
            comment: "works".into(),
        });
    }

    /// Rows of these formats exist in clusters: the samples must never change.
    #[test]
    fn other_rows_have_the_format_of_version_1() {
        let mut received = alert();
        received.source = Source::Received { expires_ms: 7 };
        received.state = State::Resolved { fired_ms: 1, at_ms: 2 };
        let group = Group {
            scope: received.scope.clone(),
            receiver: "team".into(),
            labels: received.labels.clone(),
            notified_ms: 300,
            is_acknowledged: true,
            firing: vec![(Id([3; 16]), 4)],
        };
        let silence = Silence {
            application: "shop".into(),
            matchers: Matcher::parse("severity=\"info\"").unwrap(),
            starts_ms: 1,
            ends_ms: 200,
            by: "ada".into(),
            comment: "works".into(),
        };
        let order = Order {
            zone: chrono_tz::Europe::Berlin,
            start_ms: 5,
            turn_seconds: 60,
            users: vec!["ada".into()],
        };
        let turns = Turns { next: Some(order.clone()), first: Some(("ada".into(), 7)), order };
        let rows = [
            received.encode(),
            group.encode(),
            silence.encode(),
            sample().encode(),
            turns.encode(),
        ];
        assert_eq!(rows.map(hex), FROZEN);
    }

    /// Rows of these formats exist in clusters: the samples must never change.
    #[test]
    fn a_message_about_a_change_follows_its_notification() {
        let message = crate::message::ChangeMessage {
            event: crate::message::ChangeEvent::Declined,
            revision: 7,
            change: "c".into(),
            who: "a".into(),
            why: "r".into(),
            environments: vec!["e".into()],
            lines: vec!["l".into()],
            link: "p".into(),
        };
        let notification = Notification { change: Some(message), ..sample() };
        let frozen = [&*sample().encode(), b"\x02\x07\x01c\x01a\x01r\x01\x01e\x01\x01l\x01p"];
        assert_eq!(notification.encode(), frozen.concat());
        is_read_as_written(&notification);
        assert_eq!(Announced { revision: 7 }.encode(), &b"\x01\x07"[..]);
    }

    const FROZEN: [&str; 5] = [
        "0101070473686f70000109616c6572746e616d6504536c6f77000132640201020103616461c90101ac0202fa01010361646101",
        "010473686f7000047465616d0109616c6572746e616d6504536c6f77ac0201010303030303030303030303030303030304",
        "010473686f70010f73657665726974793d22696e666f2201c8010361646105776f726b73",
        "01000473686f700470726f64070707070707070707070707070707070109616c6572746e616d6504536c6f77047465616d05736c61636b000001010101010101010101010101010101010209616c6572746e616d6504536c6f77087365766572697479077761726e696e67010773756d6d6172790a497420697320736c6f77013105000000e8070001e80700",
        "010d4575726f70652f4265726c696e053c0103616461010361646107010d4575726f70652f4265726c696e053c0103616461",
    ];

    proptest! {
        #[test]
        fn any_row_is_decoded_without_a_panic(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            let _ = (Alert::decode(&bytes), Group::decode(&bytes));
            let _ = (Silence::decode(&bytes), Notification::decode(&bytes), Turns::decode(&bytes));
        }
    }
}
