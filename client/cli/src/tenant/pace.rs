//! How restores and swaps divide their work, so that other tenants hardly notice it.

/// The pause after each request, as a multiple of its duration.
pub(super) const PAUSE: u32 = 3;
/// The maximum number of rows in one request.
const KEYS_MAX: usize = 50;
/// A request is sent when its keys and values reach this size, in bytes.
const BYTES_MAX: usize = 64 << 10;

pub(super) fn announce_parts(first: &str, second: &str) {
    note!(
        "meridian: {first} and {second} differ in many keys, which are swapped in parts: readers \
         see some parts before others"
    );
}

/// Splits rows into requests.
pub(super) fn batches<T>(keys: &[T], size: impl Fn(&T) -> usize) -> Vec<&[T]> {
    let mut batches = vec![];
    let (mut start, mut bytes) = (0, 0);
    for (at, kv) in keys.iter().enumerate() {
        let size = size(kv);
        if at > start && (at - start == KEYS_MAX || bytes + size > BYTES_MAX) {
            batches.extend(keys.get(start..at));
            (start, bytes) = (at, 0);
        }
        bytes += size;
    }
    batches.extend(keys.get(start..).filter(|rest| !rest.is_empty()));
    batches
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sizes(values: &[usize]) -> Vec<usize> {
        let batches = batches(values, |bytes| bytes + 1);
        batches.iter().map(|batch| batch.len()).collect()
    }

    #[test]
    fn transactions_have_a_maximum_number_of_keys_and_bytes() {
        assert_eq!(sizes(&[]), Vec::<usize>::new());
        assert_eq!(sizes(&[1; 120]), [50, 50, 20]);
        assert_eq!(sizes(&[BYTES_MAX / 2; 3]), [1, 1, 1]);
        assert_eq!(sizes(&[1, BYTES_MAX * 2, 1]), [1, 1, 1]);
    }
}
