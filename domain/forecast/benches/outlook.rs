//! The cost of a forecast: sorting the samples of 56 days into slots, and the forecast with its accuracy.
#![allow(missing_docs, clippy::unwrap_used, reason = "a bench")]

use std::hint::black_box;

use criterion::{Criterion, criterion_group, criterion_main};
use meridian_forecast::capacity::outlook;
use meridian_forecast::history::{DAY, SLOT_MS};
use meridian_forecast::{History, ScalingZone};

const DAYS: usize = 56;

fn samples() -> Vec<(u64, f64)> {
    let text = include_str!("../tests/data/vic_elec.txt");
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    let hours: Vec<f64> =
        lines.flat_map(str::split_whitespace).map(|value| value.parse().unwrap()).collect();
    let halves = hours.iter().flat_map(|value| [*value, *value]).take(DAYS * DAY);
    (1_000 * DAY as u64..).map(|slot| slot * SLOT_MS).zip(halves).collect()
}

fn forecasts(criterion: &mut Criterion) {
    let samples = samples();
    let zone = ScalingZone::Europe__Berlin;
    criterion.bench_function("forecast/history", |bencher| {
        bencher.iter(|| History::new(black_box(&samples), zone));
    });
    let history = History::new(&samples, zone);
    criterion.bench_function("forecast/outlook", |bencher| {
        bencher.iter(|| outlook(black_box(&history), 28, 0.95));
    });
}

criterion_group!(benches, forecasts);
criterion_main!(benches);
