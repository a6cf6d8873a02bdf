//! Computations without a cluster: the size of an experiment, and the comparison of two rates.

use clap::Args;
use meridian_domain::experiment::statistics::power::Plan;
use meridian_domain::experiment::statistics::proportion::{
    Proportion, chance_greater, pooled_test,
};
use meridian_domain::experiment::statistics::sequential::{TUNING_DEFAULT, likelihood_ratio};
use meridian_domain::experiment::statistics::{Alternative, Difference, Moments, Scale};
use meridian_domain::text::counted;
use serde_json::json;

use crate::failure::Failure;
use crate::out::Out;

#[derive(Debug, Args)]
pub(super) struct Power {
    /// The present conversion rate, or with --deviation the present mean
    #[arg(long, value_name = "NUMBER")]
    baseline: f64,
    /// The smallest change that the experiment should detect, relative to the baseline, for example 5%
    #[arg(long, value_name = "PERCENT", value_parser = percent)]
    change: f64,
    /// The standard deviation of the values of the users, for sums and other means
    #[arg(long, value_name = "NUMBER")]
    deviation: Option<f64>,
    /// The accepted chance of a false alarm
    #[arg(long, value_name = "CHANCE", default_value_t = 0.05)]
    alpha: f64,
    /// The chance to detect the change
    #[arg(long = "power", value_name = "CHANCE", default_value_t = 0.8)]
    detection: f64,
    /// The number of variants with the control
    #[arg(long, value_name = "NUMBER", default_value_t = 2)]
    variants: u32,
    /// How many new users take part each day
    #[arg(long, value_name = "NUMBER")]
    users_per_day: Option<f64>,
}

#[derive(Debug, Args)]
pub(super) struct Compare {
    /// Conversions and users of the control, for example 100/1000
    #[arg(value_parser = proportion)]
    control: Proportion,
    /// Conversions and users of the other variant
    #[arg(value_parser = proportion)]
    treatment: Proportion,
    /// The accepted chance of a false alarm
    #[arg(long, value_name = "CHANCE", default_value_t = 0.05)]
    alpha: f64,
}

fn percent(text: &str) -> Result<f64, String> {
    let number = text.trim().trim_end_matches('%').trim_end();
    let number = number.parse::<f64>().ok();
    let number = number.filter(|number| number.is_finite() && *number != 0.0);
    Ok(number.ok_or("a percentage other than 0, for example 5%")? / 100.0)
}

fn proportion(text: &str) -> Result<Proportion, String> {
    let parts = text.split_once('/').and_then(|(successes, count)| {
        let (successes, count) = (successes.parse::<u32>().ok()?, count.parse::<u32>().ok()?);
        (successes <= count && count > 1).then_some((successes, count))
    });
    let (successes, count) = parts.ok_or("CONVERSIONS/USERS, for example 100/1000")?;
    Ok(Proportion { successes: successes.into(), count: count.into() })
}

fn check_chance(what: &str, chance: f64) -> Result<(), Failure> {
    if chance > 0.0 && chance < 0.5 {
        return Ok(());
    }
    Err(Failure::usage(format!("{what} must be between 0 and 0.5")))
}

impl Power {
    /// The number of users for each variant.
    fn units(&self) -> Result<f64, Failure> {
        check_chance("--alpha", self.alpha)?;
        if !(0.5..1.0).contains(&self.detection) {
            return Err(Failure::usage("--power must be from 0.5 to less than 1"));
        }
        let plan = Plan {
            // The error is divided among the comparisons with the control.
            alpha: self.alpha / f64::from(self.variants.saturating_sub(1).max(1)),
            power: self.detection,
        };
        let target = self.baseline * (1.0 + self.change);
        let units = match self.deviation {
            Some(deviation) => plan.units_for_means(target - self.baseline, deviation),
            None => {
                let is_rate = |rate: f64| rate > 0.0 && rate < 1.0;
                if !is_rate(self.baseline) || !is_rate(target) {
                    let what = "the baseline and the changed rate must be between 0 and 1";
                    let hint = "for sums and other means, add --deviation";
                    return Err(Failure::usage(what).hint(hint));
                }
                plan.units_for_rates(self.baseline, target)
            }
        };
        if !units.is_finite() || units < 1.0 {
            return Err(Failure::usage("the change and the deviation must not be 0"));
        }
        Ok(units)
    }

    pub(super) fn run(&self, out: &mut Out) -> Result<(), Failure> {
        let units = self.units()?;
        let total = units * f64::from(self.variants.max(2));
        let per_day = self.users_per_day.filter(|users| *users > 0.0);
        let days = per_day.map(|users| (total / users).ceil());
        let json = json!({
            "units_per_variant": units,
            "units": total,
            "days": days,
        });
        out.show(&json, |out| {
            out.line(format!("{units} users for each variant, {total} altogether"))?;
            if let Some(days) = days {
                out.line(counted(days, "day"))?;
            }
            Ok(out.line("Looking at the results before the end takes up to twice as many.")?)
        })
    }
}

impl Compare {
    pub(super) fn run(&self, out: &mut Out) -> Result<(), Failure> {
        check_chance("--alpha", self.alpha)?;
        let moments = |of: Proportion| Moments::of_proportion(of.successes, of.count);
        let (a, b) = (moments(self.control), moments(self.treatment));
        let difference = Difference::between(&a, &b, Scale::Absolute);
        let none = || Failure::usage("the numbers have no variance, so they cannot be compared");
        let difference = difference.ok_or_else(none)?;
        let (alpha, two_sided) = (self.alpha, Alternative::TwoSided);
        let welch = difference.welch(alpha, two_sided);
        let sequential = difference.sequential(alpha, TUNING_DEFAULT, two_sided);
        let (_, pooled) = pooled_test(self.control, self.treatment);
        let chance = chance_greater(self.control, self.treatment);
        // Effects of a tenth of the standard deviation are typical.
        let variance = a.variance + b.variance;
        let count = self.control.count.min(self.treatment.count);
        let ratio = likelihood_ratio(difference.effect, count, variance, variance / 100.0);
        let json = json!({
            "control": a.mean,
            "treatment": b.mean,
            "difference": difference.effect,
            "sequential": {
                "lower": sequential.lower, "upper": sequential.upper, "p_value": sequential.p_value,
            },
            "welch": {"lower": welch.lower, "upper": welch.upper, "p_value": welch.p_value},
            "pooled_p_value": pooled,
            "mixture_p_value": ratio.recip().min(1.0),
            "chance_greater": chance,
        });
        out.show(&json, |out| {
            let number = |number: f64| format!("{number:.5}");
            let interval = |lower, upper| format!("{} to {}", number(lower), number(upper));
            let rows = [
                ("difference", number(difference.effect), String::new()),
                (
                    "valid at every look",
                    interval(sequential.lower, sequential.upper),
                    number(sequential.p_value),
                ),
                (
                    "mixture test, valid at every look",
                    String::new(),
                    number(ratio.recip().min(1.0)),
                ),
                (
                    "Welch's test, valid for one look",
                    interval(welch.lower, welch.upper),
                    number(welch.p_value),
                ),
                ("pooled z test, valid for one look", String::new(), number(pooled)),
                ("chance that the second is greater", number(chance), String::new()),
            ];
            let rows = rows.map(|(method, result, p_value)| vec![method.into(), result, p_value]);
            Ok(out.table(&["METHOD", "RESULT", "P-VALUE"], rows.to_vec())?)
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::float_cmp, reason = "tests")]

    use super::*;

    fn power(baseline: f64, change: &str, deviation: Option<f64>) -> Power {
        Power {
            baseline,
            change: percent(change).unwrap(),
            deviation,
            alpha: 0.05,
            detection: 0.8,
            variants: 2,
            users_per_day: None,
        }
    }

    #[test]
    fn the_size_depends_on_the_change() {
        assert_eq!(power(0.10, "20%", None).units().unwrap(), 3_841.0);
        assert_eq!(power(40.0, "5", Some(20.0)).units().unwrap(), 1_570.0);
        assert!(power(40.0, "5%", None).units().is_err());
        assert!(power(0.9, "20%", None).units().is_err());
        assert!(percent("0%").is_err() && percent("x").is_err());
    }

    #[test]
    fn a_rate_has_users() {
        assert!(proportion("100/1000").is_ok());
        for wrong in ["", "100", "5/4", "1/1", "-1/5", "1.5/3"] {
            assert!(proportion(wrong).is_err(), "{wrong}");
        }
    }
}
