/** The command `load` of the adapter: many calls with one client. */

import { setTimeout as sleep } from 'node:timers/promises';

/**
 * @param {{ calls: any[], total?: number, seconds?: number, at_once?: number, rate?: number }} order
 * @param {(call: any) => Promise<any>} run
 */
export async function load({ calls, total = 0, seconds = 0, at_once: loops, rate }, run) {
  const began = performance.now();
  const elapsed = () => (performance.now() - began) / 1_000;
  const outcome = { succeeded: 0, failed: 0, failure: /** @type {string | null} */ (null) };
  let started = 0;

  const next = async () => {
    try {
      const answer = await run(calls[started++ % calls.length]);
      if (answer?.error) throw Object.assign(new Error('the flag has no value'), { code: answer.error });
      outcome.succeeded += 1;
    } catch (/** @type {any} */ error) {
      outcome.failed += 1;
      outcome.failure ??= `${error.code}: ${error.message}`;
    }
  };
  const loop = async () => {
    while (elapsed() < seconds) await next();
  };

  let delays;
  if (rate) {
    const ends = [];
    for (let number = 0; number < rate * seconds; number += 1) {
      const due = number / rate;
      if (due > elapsed()) await sleep((due - elapsed()) * 1_000);
      ends.push(next().then(() => elapsed() - due));
    }
    delays = await Promise.all(ends);
  } else {
    await Promise.all(Array.from({ length: loops ?? total }, loops ? loop : next));
  }
  return { ...outcome, seconds: elapsed(), delays };
}
