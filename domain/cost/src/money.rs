//! Exact amounts of money, and their distribution.
//!
//! An amount is a number of millionths of the currency, a price a number of billionths. Binary fractions cannot represent 0.10.

use std::cmp::Reverse;

/// The millionths of a unit of the currency.
pub const MILLION: i128 = 1_000_000;
/// The billionths of a unit of the currency.
const BILLION: i128 = 1_000_000_000;
/// Amounts beyond this one are cut. It is above 70,000,000,000,000 units of the currency.
const AMOUNT_MAX: i128 = 1 << 66;
/// The bits that weights may have together, so that a product with an amount fits into 128 bits.
const WEIGHT_BITS: u32 = 60;

/// An amount in millionths of the currency.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Money(pub i128);

/// The price of a unit, in billionths of the currency.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Price(pub i128);

impl Money {
    /// Parses a decimal number with up to six digits after the point.
    pub fn parse(text: &str) -> Option<Self> {
        decimal(text, 6).filter(|amount| amount.abs() <= AMOUNT_MAX).map(Self)
    }

    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self(self.0.saturating_add(other.0).clamp(-AMOUNT_MAX, AMOUNT_MAX))
    }

    /// `percent` is in millionths of a percent.
    #[must_use]
    pub fn percentage(self, percent: i128) -> Self {
        Self(divide(self.0.saturating_mul(percent), 100 * MILLION))
    }
}

impl std::iter::Sum for Money {
    fn sum<I: Iterator<Item = Self>>(amounts: I) -> Self {
        amounts.fold(Self::default(), Self::plus)
    }
}

impl Price {
    /// Parses a decimal number with up to nine digits after the point.
    pub fn parse(text: &str) -> Option<Self> {
        decimal(text, 9).filter(|price| (0..=BILLION * BILLION).contains(price)).map(Self)
    }

    /// The price of a thing that costs this amount; none for a credit.
    pub fn of_money(amount: Money) -> Option<Self> {
        (amount.0 >= 0).then_some(Self(amount.0.saturating_mul(BILLION / MILLION)))
    }

    /// The cost of `amount / per` units.
    pub fn of(self, amount: u128, per: u128) -> Money {
        let (amount, per) = (i128::try_from(amount).unwrap_or(i128::MAX), per.max(1) as i128);
        let per_million = per.saturating_mul(BILLION / MILLION);
        let cost = match amount.checked_mul(self.0) {
            Some(product) => divide(product, per_million),
            // More than anybody pays: the lost digits do not matter.
            None => (amount / per_million).saturating_mul(self.0),
        };
        Money(cost.min(AMOUNT_MAX))
    }
}

/// Parses a decimal number to an integer with `digits` digits after the point.
fn decimal(text: &str, digits: usize) -> Option<i128> {
    let (sign, text) = match text.strip_prefix('-') {
        Some(rest) => (-1, rest),
        None => (1, text),
    };
    let (whole, fraction) = text.split_once('.').unwrap_or((text, "0"));
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if !is_number(whole) || !is_number(fraction) || whole.len() > 20 || fraction.len() > digits {
        return None;
    }
    let number: i128 = format!("{whole}{fraction:0<digits$}").parse().ok()?;
    Some(sign * number)
}

/// Divides, and rounds half away from zero.
fn divide(number: i128, by: i128) -> i128 {
    let (quotient, rest) = (number / by, number % by);
    if rest.unsigned_abs() >= by.unsigned_abs().div_ceil(2) && rest != 0 {
        quotient + number.signum()
    } else {
        quotient
    }
}

/// An integer with `digits` digits after the point, without zeros at the end beyond `least` digits.
pub fn text(number: i128, digits: usize, least: usize) -> String {
    let sign = if number < 0 { "-" } else { "" };
    let all = format!("{:0>width$}", number.unsigned_abs(), width = digits + 1);
    let (whole, fraction) = all.split_at(all.len() - digits);
    let end = fraction.trim_end_matches('0').len().max(least.min(digits));
    match fraction.get(..end).unwrap_or_default() {
        "" => format!("{sign}{whole}"),
        fraction => format!("{sign}{whole}.{fraction}"),
    }
}

impl std::fmt::Display for Money {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&text(self.0, 6, 2))
    }
}

impl std::fmt::Display for Price {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&text(self.0, 9, 2))
    }
}

/// The number of digits after the point that a currency has (ISO 4217).
pub fn minor_digits(currency: &str) -> usize {
    match currency {
        "BIF" | "CLP" | "DJF" | "GNF" | "ISK" | "JPY" | "KMF" | "KRW" | "PYG" | "RWF" | "UGX"
        | "VND" | "VUV" | "XAF" | "XOF" | "XPF" => 0,
        "BHD" | "IQD" | "JOD" | "KWD" | "LYD" | "OMR" | "TND" => 3,
        _ => 2,
    }
}

/// Distributes an amount by weights. The parts add up to the amount; what remains after the division goes to the largest remainders.
/// Without any weight, all parts are equal.
pub fn distribute(amount: Money, weights: &[u128]) -> Vec<Money> {
    let amount = amount.0.clamp(-AMOUNT_MAX, AMOUNT_MAX);
    let sum = weights.iter().fold(0_u128, |sum, weight| sum.saturating_add(*weight));
    let shift = sum.bit_width().saturating_sub(WEIGHT_BITS);
    let mut scaled: Vec<i128> = weights.iter().map(|weight| (weight >> shift) as i128).collect();
    if scaled.iter().all(|weight| *weight == 0) {
        scaled.fill(1);
    }
    let sum: i128 = scaled.iter().sum();
    if sum == 0 {
        return vec![];
    }
    let products = scaled.iter().map(|weight| amount * weight);
    let (mut parts, remainders): (Vec<i128>, Vec<i128>) =
        products.map(|product| (product.div_euclid(sum), product.rem_euclid(sum))).unzip();
    add_remainder(&mut parts, &remainders, amount);
    parts.into_iter().map(Money).collect()
}

/// Rounds amounts to the digits of a currency. The rounded amounts add up to their rounded sum.
pub fn round(amounts: &[Money], digits: usize) -> Vec<Money> {
    let unit = 10_i128.pow(6_u32.saturating_sub(digits as u32));
    let exact: i128 = amounts.iter().map(|amount| amount.0).sum();
    let (mut parts, remainders): (Vec<i128>, Vec<i128>) =
        amounts.iter().map(|Money(it)| (it.div_euclid(unit), it.rem_euclid(unit))).unzip();
    add_remainder(&mut parts, &remainders, divide(exact, unit));
    parts.into_iter().map(|part| Money(part * unit)).collect()
}

/// Adds one to the parts with the largest remainders, until the parts have the right sum.
fn add_remainder(parts: &mut [i128], remainders: &[i128], sum: i128) {
    let missing = sum - parts.iter().sum::<i128>();
    let mut order: Vec<usize> = (0..parts.len()).collect();
    order.sort_by_key(|index| Reverse(remainders.get(*index)));
    for index in order.into_iter().take(usize::try_from(missing).unwrap_or(0)) {
        if let Some(part) = parts.get_mut(index) {
            *part += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn decimal_numbers_are_exact() {
        assert_eq!(Money::parse("12000.10"), Some(Money(12_000_100_000)));
        assert_eq!(Money::parse("-0.5").unwrap().to_string(), "-0.50");
        assert_eq!(Price::parse("0.000000001").unwrap().to_string(), "0.000000001");
        assert_eq!(Price::parse("3").unwrap().to_string(), "3.00");
        for bad in ["", "-", ".5", "1.", "1e3", "1,5", " 1", "0.0000001", "+1", "--1", "NaN"] {
            assert_eq!(Money::parse(bad), None, "{bad:?}");
        }
        assert_eq!(Price::parse("-1"), None);
    }

    #[test]
    fn a_price_applies_to_parts_of_a_unit() {
        let price = Price::parse("0.40").unwrap();
        assert_eq!(price.of(2_500_000, 1_000_000), Money(1_000_000));
        assert_eq!(price.of(1, 1_000_000), Money(0));
        assert_eq!(price.of(2, 1_000_000), Money(1));
        let highest = Price::parse("1000000000").unwrap();
        assert_eq!(highest.of(u128::MAX, 1), Money(AMOUNT_MAX));
    }

    #[test]
    fn rounding_keeps_the_sum() {
        let third = Money(3_333_333);
        let rounded = round(&[third, third, Money(3_333_334)], 2);
        assert_eq!(rounded.iter().copied().sum::<Money>(), Money(10_000_000));
        assert_eq!(round(&[Money(499_999)], 0), [Money(0)]);
        assert_eq!(round(&[], 2), []);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(10_000))]

        #[test]
        fn parts_add_up_to_the_cent(
            amounts in prop::collection::vec(-1_000_000_000_000_i128..1_000_000_000_000, 1..40),
            digits in 0_usize..=3,
        ) {
            let exact: Vec<Money> = amounts.into_iter().map(Money).collect();
            let rounded = round(&exact, digits);
            let unit = 10_i128.pow(6 - digits as u32);
            let sum: i128 = rounded.iter().map(|part| part.0).sum();
            let wanted: i128 = exact.iter().map(|part| part.0).sum();
            prop_assert_eq!(sum, divide(wanted, unit) * unit);
            for (rounded, exact) in rounded.iter().zip(&exact) {
                prop_assert!((rounded.0 - exact.0).abs() < unit);
            }
        }

        #[test]
        fn shares_add_up_and_follow_their_weights(
            amount in -1_000_000_000_000_i128..1_000_000_000_000,
            weights in prop::collection::vec(any::<u64>(), 1..40),
        ) {
            let weights: Vec<u128> = weights.into_iter().map(u128::from).collect();
            let parts = distribute(Money(amount), &weights);
            prop_assert_eq!(parts.iter().map(|part| part.0).sum::<i128>(), amount);
            let most = weights.iter().zip(&parts).max_by_key(|(weight, _)| **weight).unwrap().1;
            let highest = parts.iter().map(|part| part.0.abs()).max().unwrap();
            prop_assert!(highest - most.0.abs() <= 1);
        }
    }
}
