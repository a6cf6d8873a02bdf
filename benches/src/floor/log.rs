//! A log that only writes and flushes: a thread, and a file of zeros that it overwrites in a circle.

use std::fs::File;
use std::io::{self, Write as _};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::{Duration, Instant};

use bytes::Bytes;
use tokio::sync::mpsc::Sender;

const FILE_MEGABYTES: u64 = 64;
/// More than any row has clients.
const QUEUE_LENGTH: usize = 4_096;
/// Like Meridian's log, a busy one waits for more records as long as its last flush took, but at most this long.
const GATHER_TIME_MAX: Duration = Duration::from_millis(1);

/// The content of a put, and where to report that it is durable.
pub struct Record {
    pub key: Bytes,
    pub value: Bytes,
    pub flushed: Sender<()>,
}

/// Creates the file, and starts its thread.
pub fn start(path: &Path) -> io::Result<SyncSender<Record>> {
    let mut file = File::create_new(path)?;
    // The kernel would cache larger writes in large pages, and each flush would then have to examine a whole one.
    let zeros = [0; 1 << 12];
    for _ in 0..(FILE_MEGABYTES << 20) / zeros.len() as u64 {
        file.write_all(&zeros)?;
    }
    file.sync_all()?;

    let (queue, records) = sync_channel(QUEUE_LENGTH);
    // After an error, the queue is closed, and puts fail.
    let path = path.to_owned();
    std::thread::spawn(move || {
        if let Err(error) = write_batches(&file, &records) {
            eprintln!("cannot write {}: {error}", path.display());
        }
    });
    Ok(queue)
}

fn write_batches(file: &File, records: &Receiver<Record>) -> io::Result<()> {
    let (mut offset, mut buffer, mut gather_time) = (0, vec![], Duration::ZERO);
    while let Ok(first) = records.recv() {
        let mut batch = vec![first];
        batch.extend(records.try_iter());
        if batch.len() > 1 {
            std::thread::sleep(gather_time);
            batch.extend(records.try_iter());
        }

        buffer.clear();
        for record in &batch {
            buffer.extend_from_slice(&record.key);
            buffer.extend_from_slice(&record.value);
        }
        if offset + buffer.len() as u64 > FILE_MEGABYTES << 20 {
            offset = 0;
        }
        file.write_all_at(&buffer, offset)?;
        offset += buffer.len() as u64;
        let began = Instant::now();
        file.sync_data()?;
        gather_time = began.elapsed().min(GATHER_TIME_MAX);

        for record in batch {
            // The put does not wait for the last log.
            let _ = record.flushed.try_send(());
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[tokio::test]
    async fn a_record_is_in_the_file_when_it_is_reported() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let log = start(&path).unwrap();
        let (flushed, mut flushes) = tokio::sync::mpsc::channel(1);
        for key in ["a", "b"] {
            let record = Record { key: key.into(), value: "=1".into(), flushed: flushed.clone() };
            assert!(log.send(record).is_ok());
            flushes.recv().await.unwrap();
        }

        let mut content = [0; 7];
        File::open(path).unwrap().read_exact_at(&mut content, 0).unwrap();
        assert_eq!(&content, b"a=1b=1\0");
    }
}
