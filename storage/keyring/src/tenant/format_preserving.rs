//! Format-preserving encryption: a card number becomes another number of the same length.
//!
//! This is FF1 of NIST SP 800-38G with AES-256, for up to 36 digits or letters. The half of a text fits into 128 bits then, so no
//! big numbers are needed, and the cipher of the rest of this crate is used. FF3 and FF3-1 are deliberately absent: they were
//! broken and withdrawn.
//!
//! The result has no integrity, and equal texts have equal results. Texts with fewer than a million possible values are
//! rejected, because all of them could be tried.

use aws_lc_rs::cipher::{AES_256, EncryptingKey, UnboundCipherKey};

use crate::error::CryptoFailure;

const BLOCK_BYTES: usize = 16;
const ROUNDS: u8 = 10;
/// The maximum number of characters. 62^18 fits into 120 bits.
pub const CHARACTERS_MAX: usize = 36;
/// The fewest possible texts of the same length.
const DOMAIN_MIN: u128 = 1_000_000;

/// Why a text cannot be encrypted in its format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FormatError {
    #[error("the text has fewer than a million possible values: use a token instead")]
    TooShort,
    #[error("the text has more than {CHARACTERS_MAX} characters to encrypt")]
    TooLong,
    /// See [`CryptoFailure`].
    #[error(transparent)]
    Crypto(#[from] CryptoFailure),
}

/// The characters that are encrypted. Others stay where they are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Alphabet {
    /// 0 to 9.
    Digits,
    /// 0 to 9, a to z, A to Z.
    Alphanumeric,
}

impl Alphabet {
    /// The alphabet of a text: digits only, or letters as well.
    fn of(text: &str) -> Self {
        if text.bytes().any(|byte| byte.is_ascii_alphabetic()) {
            Self::Alphanumeric
        } else {
            Self::Digits
        }
    }

    fn radix(self) -> u128 {
        match self {
            Self::Digits => 10,
            Self::Alphanumeric => 62,
        }
    }

    fn number(self, character: char) -> Option<u128> {
        let number = match character {
            '0'..='9' => character as u32 - '0' as u32,
            'a'..='z' => character as u32 - 'a' as u32 + 10,
            'A'..='Z' => character as u32 - 'A' as u32 + 36,
            _ => return None,
        };
        Some(u128::from(number)).filter(|number| *number < self.radix())
    }

    fn character(number: u128) -> char {
        let number = number as u8;
        char::from(match number {
            0..=9 => b'0' + number,
            10..=35 => b'a' + number - 10,
            _ => b'A' + number.wrapping_sub(36),
        })
    }
}

/// Encrypts and decrypts texts in their format.
pub struct FormatCipher {
    block: EncryptingKey,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Direction {
    Encrypt,
    Decrypt,
}

impl FormatCipher {
    pub(crate) fn new(key: &[u8; 32]) -> Result<Self, CryptoFailure> {
        let key = UnboundCipherKey::new(&AES_256, key)?;
        let block = EncryptingKey::ecb(key)?;
        Ok(Self { block })
    }

    /// Encrypts digits, and letters if there are any. The same text has another result with another tweak.
    pub fn encrypt(&self, tweak: &[u8], text: &str) -> Result<String, FormatError> {
        self.transform(Direction::Encrypt, tweak, text)
    }

    /// Decrypts a text.
    pub fn decrypt(&self, tweak: &[u8], text: &str) -> Result<String, FormatError> {
        self.transform(Direction::Decrypt, tweak, text)
    }

    /// The result of a text with letters has letters, too: otherwise its decryption would use the wrong alphabet. If it has none,
    /// it is transformed again. This ends at the latest with the text itself, because the transformation is a permutation.
    fn transform(
        &self,
        direction: Direction,
        tweak: &[u8],
        text: &str,
    ) -> Result<String, FormatError> {
        let alphabet = Alphabet::of(text);
        let mut changed = self.transform_once(direction, alphabet, tweak, text)?;
        while Alphabet::of(&changed) != alphabet {
            changed = self.transform_once(direction, alphabet, tweak, &changed)?;
        }
        Ok(changed)
    }

    fn transform_once(
        &self,
        direction: Direction,
        alphabet: Alphabet,
        tweak: &[u8],
        text: &str,
    ) -> Result<String, FormatError> {
        let radix = alphabet.radix();
        let digits: Vec<u128> = text.chars().filter_map(|c| alphabet.number(c)).collect();
        if digits.len() > CHARACTERS_MAX {
            return Err(FormatError::TooLong);
        }
        if radix.checked_pow(digits.len() as u32).is_some_and(|all| all < DOMAIN_MIN) {
            return Err(FormatError::TooShort);
        }
        let changed = self.feistel(direction, radix, tweak, &digits)?;
        let mut changed = changed.into_iter();
        let each = text.chars().map(|c| match alphabet.number(c) {
            Some(_) => changed.next().map_or(c, Alphabet::character),
            None => c,
        });
        Ok(each.collect())
    }

    /// The ten rounds of FF1.
    fn feistel(
        &self,
        direction: Direction,
        radix: u128,
        tweak: &[u8],
        digits: &[u128],
    ) -> Result<Vec<u128>, CryptoFailure> {
        let (u, v) = (digits.len() / 2, digits.len().div_ceil(2));
        let (left, right) = digits.split_at(u);
        let number =
            |digits: &[u128]| digits.iter().fold(0, |number, digit| number * radix + digit);
        let (mut a, mut b) = (number(left), number(right));
        let round = Round::new(self, radix, tweak, u, v)?;
        for step in 0..ROUNDS {
            let index = match direction {
                Direction::Encrypt => step,
                Direction::Decrypt => ROUNDS - 1 - step,
            };
            let modulus = radix.pow((if index.is_multiple_of(2) { u } else { v }) as u32);
            match direction {
                Direction::Encrypt => {
                    let added = round.value(index, b, modulus)?;
                    (a, b) = (b, (a + added) % modulus);
                }
                Direction::Decrypt => {
                    let added = round.value(index, a, modulus)?;
                    (a, b) = ((b + modulus - added) % modulus, a);
                }
            }
        }
        let mut all = vec![0; digits.len()];
        let (left, right) = all.split_at_mut(u);
        for (half, mut number) in [(left, a), (right, b)] {
            for digit in half.iter_mut().rev() {
                *digit = number % radix;
                number /= radix;
            }
        }
        Ok(all)
    }

    fn encrypt_block(&self, block: &mut [u8; BLOCK_BYTES]) -> Result<(), CryptoFailure> {
        self.block.encrypt(block)?;
        Ok(())
    }
}

/// What all rounds have in common.
struct Round<'c> {
    cipher: &'c FormatCipher,
    /// The first block, encrypted.
    first: [u8; BLOCK_BYTES],
    tweak: &'c [u8],
    /// The length of the number of one half, in bytes.
    half_bytes: usize,
}

impl<'c> Round<'c> {
    fn new(
        cipher: &'c FormatCipher,
        radix: u128,
        tweak: &'c [u8],
        u: usize,
        v: usize,
    ) -> Result<Self, CryptoFailure> {
        let largest = radix.pow(v as u32) - 1;
        let bits = largest.bit_width() as usize;
        let mut first = [0; BLOCK_BYTES];
        let fields: [&[u8]; 4] = [
            &[1, 2, 1, 0, 0, radix as u8],
            &[ROUNDS, u as u8],
            &((u + v) as u32).to_be_bytes(),
            &(tweak.len() as u32).to_be_bytes(),
        ];
        for (to, from) in first.iter_mut().zip(fields.concat()) {
            *to = from;
        }
        cipher.encrypt_block(&mut first)?;
        Ok(Self { cipher, first, tweak, half_bytes: bits.div_ceil(8) })
    }

    /// The pseudorandom number of a round, reduced by the modulus.
    fn value(&self, index: u8, half: u128, modulus: u128) -> Result<u128, CryptoFailure> {
        let number = half.to_be_bytes();
        let number = number.get(number.len() - self.half_bytes..).unwrap_or_default();
        let used = self.tweak.len() + 1 + self.half_bytes;
        let padding = vec![0; used.next_multiple_of(BLOCK_BYTES) - used];
        let text = [self.tweak, &padding, &[index], number].concat();
        // CBC-MAC.
        let mut mac = self.first;
        for block in text.chunks(BLOCK_BYTES) {
            mac.iter_mut().zip(block).for_each(|(mac, byte)| *mac ^= byte);
            self.cipher.encrypt_block(&mut mac)?;
        }
        let wanted = self.half_bytes.next_multiple_of(4) + 4;
        let mut stream = mac.to_vec();
        for block in 1_u128.. {
            if stream.len() >= wanted {
                break;
            }
            let mut next = (u128::from_be_bytes(mac) ^ block).to_be_bytes();
            self.cipher.encrypt_block(&mut next)?;
            stream.extend_from_slice(&next);
        }
        let bytes = stream.iter().take(wanted);
        // The modulus has less than 120 bits, so this does not overflow.
        Ok(bytes.fold(0, |rest, byte| (rest * 256 + u128::from(*byte)) % modulus))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use proptest::prelude::*;

    use super::*;

    /// The key of the samples 7 to 9 of NIST.
    const KEY: [u8; 32] = [
        0x2b, 0x7e, 0x15, 0x16, 0x28, 0xae, 0xd2, 0xa6, 0xab, 0xf7, 0x15, 0x88, 0x09, 0xcf, 0x4f,
        0x3c, 0xef, 0x43, 0x59, 0xd8, 0xd5, 0x80, 0xaa, 0x4f, 0x7f, 0x03, 0x6d, 0x6f, 0x04, 0xfc,
        0x6a, 0x94,
    ];

    #[test]
    fn the_samples_of_nist_are_encrypted() {
        let cipher = FormatCipher::new(&KEY).unwrap();
        let plain = "0123456789";
        for (tweak, encrypted) in [(&b""[..], "6657667009"), (b"9876543210", "1001623463")] {
            let found = cipher.encrypt(tweak, plain).unwrap();
            assert_eq!(found, encrypted);
            assert_eq!(cipher.decrypt(tweak, &found).unwrap(), plain);
        }
        // Sample 9 has the radix 36, which the alphabets do not use.
        let digits: Vec<u128> = (0..19).collect();
        let found = cipher.feistel(Direction::Encrypt, 36, b"7777pqrs777", &digits).unwrap();
        let text: String = found.into_iter().map(Alphabet::character).collect();
        assert_eq!(text, "xs8a0azh2avyalyzuwd");
    }

    #[test]
    fn other_characters_stay_and_short_texts_are_rejected() {
        let cipher = FormatCipher::new(&KEY).unwrap();
        let found = cipher.encrypt(b"card", "4111 1111-1111").unwrap();
        assert_eq!(found.len(), 14);
        assert!(found.get(4..5) == Some(" ") && found.get(9..10) == Some("-"), "{found}");
        for (text, error) in [("12345", FormatError::TooShort), ("", FormatError::TooShort)] {
            assert_eq!(cipher.encrypt(b"", text), Err(error));
        }
        let long = "1".repeat(CHARACTERS_MAX + 1);
        assert_eq!(cipher.encrypt(b"", &long), Err(FormatError::TooLong));
    }

    #[test]
    fn texts_with_letters_do_not_become_numbers() {
        let cipher = FormatCipher::new(&KEY).unwrap();
        for number in ["0000", "1234", "98765"] {
            let (back, all) = (Direction::Decrypt, Alphabet::Alphanumeric);
            // A single encryption makes this text a number.
            let text = cipher.transform_once(back, all, b"", number).unwrap();
            let found = cipher.encrypt(b"", &text).unwrap();
            assert_eq!(Alphabet::of(&found), Alphabet::of(&text));
            assert_eq!(cipher.decrypt(b"", &found).unwrap(), text);
        }
    }

    proptest! {
        #[test]
        fn decryption_reverses_encryption(text in "[0-9a-zA-Z -]{8,40}", tweak in any::<[u8; 5]>()) {
            let cipher = FormatCipher::new(&KEY).unwrap();
            if let Ok(found) = cipher.encrypt(&tweak, &text) {
                prop_assert_eq!(cipher.decrypt(&tweak, &found).unwrap(), text);
            }
        }
    }
}
