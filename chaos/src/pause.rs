//! The longest pause of a run: the longest time in which no client got a write acknowledged.

use std::fmt;
use std::ops::Range;
use std::time::Duration;

use crate::history::{Operation, Time};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Pause {
    /// Since the start of the scenario, like the times of its faults.
    pub began: Duration,
    pub length: Duration,
}

/// Finds the longest pause within the time of the load. A pause that lasts until its end counts.
pub fn longest(operations: &[Operation], load: Range<Time>) -> Pause {
    let writes = operations.iter().filter(|it| it.outcome.as_ref().is_some_and(|done| done.set));
    let mut times: Vec<Time> = writes.map(|it| it.ended).filter(|at| load.contains(at)).collect();
    times.extend([load.start, load.end]);
    times.sort_unstable();

    let pauses = times.iter().zip(times.iter().skip(1)).map(|(from, to)| Pause {
        began: Duration::from_nanos(from - load.start),
        length: Duration::from_nanos(to - from),
    });
    pauses.max_by_key(|pause| pause.length).unwrap_or_default()
}

impl fmt::Display for Pause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.2} s, from {:.2} s on", self.length.as_secs_f64(), self.began.as_secs_f64())
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::history::{OperationKind, Outcome};

    #[test]
    fn only_acknowledged_writes_end_a_pause() {
        let operation = |kind, set: Option<bool>, ended| {
            let outcome = set.map(|set| Outcome { revision: 1, found: None, set });
            Operation { client: 0, key: Bytes::new(), kind, outcome, started: 0, ended }
        };
        let write = |set, ended| operation(OperationKind::Write(Bytes::new()), set, ended);
        let read = operation(OperationKind::Read, Some(false), 40);
        let operations = [write(Some(true), 80), write(Some(true), 20), read, write(None, 60)];
        let pause = |began, length| Pause {
            began: Duration::from_nanos(began),
            length: Duration::from_nanos(length),
        };

        assert_eq!(longest(&operations, 10..100), pause(10, 60));
        assert_eq!(longest(&operations, 10..200), pause(70, 120));
    }
}
