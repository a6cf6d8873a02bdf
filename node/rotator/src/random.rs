//! Random values.

use meridian_domain::rotation::{Alphabet, Cause};
use zeroize::Zeroizing;

use crate::{Failure, Value};

/// The length of passwords that are not chosen by a policy: 238 random bits.
const PASSWORD_LENGTH: u32 = 40;

/// Creates random values.
pub struct Random {
    pub length: u32,
    pub alphabet: Alphabet,
}

/// A password for a target. Its characters have no special meaning in URLs, SQL and shells.
pub fn password() -> Result<Value, Failure> {
    let random = Random { length: PASSWORD_LENGTH, alphabet: Alphabet::Alphanumeric };
    random.value()
}

impl Random {
    /// Whether a value can be one of these. Printable characters may look like a URL by chance.
    pub fn could_create(&self, value: &[u8]) -> bool {
        let characters = self.alphabet.characters();
        value.len() == self.length as usize && value.iter().all(|byte| characters.contains(byte))
    }

    /// A new value, with every character equally probable.
    pub fn value(&self) -> Result<Value, Failure> {
        let characters = self.alphabet.characters();
        // Higher bytes would make the first characters more probable.
        let usable = 256 - 256 % characters.len();
        let length = self.length as usize;
        let mut value = Zeroizing::new(Vec::with_capacity(length));
        let mut bytes = Zeroizing::new([0u8; 64]);
        while value.len() < length {
            aws_lc_rs::rand::fill(bytes.as_mut_slice())
                .map_err(|_| Failure::new(Cause::Locked, "the system has no random numbers"))?;
            let numbers = bytes.iter().map(|byte| usize::from(*byte));
            let numbers = numbers.filter(|number| *number < usable);
            let chosen = numbers.filter_map(|number| characters.get(number % characters.len()));
            let missing = length - value.len();
            value.extend(chosen.take(missing));
        }
        Ok(value)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn values_have_their_length_and_use_the_whole_alphabet() {
        for alphabet in [Alphabet::Alphanumeric, Alphabet::Hexadecimal, Alphabet::Printable] {
            let length = 4_096;
            let value = Random { length, alphabet }.value().unwrap();
            assert_eq!(value.len(), 4_096);
            let characters = alphabet.characters();
            assert!(value.iter().all(|byte| characters.contains(byte)));
            assert!(characters.iter().all(|byte| value.contains(byte)));
        }
        assert_ne!(password().unwrap(), password().unwrap());
    }
}
