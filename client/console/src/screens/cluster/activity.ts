// The figures of the charts of the cluster.

import type { Activity } from '../../api/cluster';

/** The figures of a period. Latencies are absent without writes. */
export interface Sample {
  at: number;
  writesPerSecond?: number;
  meanMs?: number;
  longestMs?: number;
}

type Interval = Activity['intervals'][number];

const MINUTE_MS = 60_000;

export function summarize(intervals: readonly Interval[], seconds: number): Sample {
  const writes = intervals.reduce((sum, one) => sum + one.writes, 0);
  const sample = { at: intervals[0]?.start_unix_ms ?? 0, writesPerSecond: writes / Math.max(intervals.length * seconds, 1) };
  if (writes === 0) return sample;
  const totalMs = intervals.reduce((sum, one) => sum + one.writes * one.latency_ms, 0);
  return { ...sample, meanMs: totalMs / writes, longestMs: Math.max(...intervals.map((one) => one.latency_max_ms)) };
}

/** One sample for each interval. Samples without figures interrupt the lines where no member ran, and extend the axis to all events. */
export function samplesOf({ intervals, interval_seconds: seconds, events }: Activity): Sample[] {
  const samples = intervals.flatMap((one, place): Sample[] => {
    const end = one.start_unix_ms + seconds * 1000;
    const isBeforeGap = (intervals[place + 1]?.start_unix_ms ?? end) > end;
    return [summarize([one], seconds), ...(isBeforeGap ? [{ at: end }] : [])];
  });
  const times = [...samples.map((one) => one.at), ...events.map((one) => one.at_unix_ms)];
  return [{ at: Math.min(...times) }, ...samples, { at: Math.max(...times) }];
}

/** One sample for each minute, the newest first. */
export function minutesOf({ intervals, interval_seconds: seconds }: Activity): Sample[] {
  const minuteOf = (one: Interval) => Math.floor(one.start_unix_ms / MINUTE_MS);
  const minutes = [...new Set(intervals.map(minuteOf))].reverse();
  return minutes.map((minute) => summarize(intervals.filter((one) => minuteOf(one) === minute), seconds));
}

/** Zero, the middle and a round top of a scale, so that it does not change with each new value. */
export function scaleOf(values: readonly (number | undefined)[]): number[] {
  const highest = Math.max(...values.map((value) => value ?? 0), 1);
  const power = 10 ** Math.floor(Math.log10(highest));
  const top = power * ([1, 2, 4, 6, 8].find((step) => step * power >= highest) ?? 10);
  return [0, top / 2, top];
}
