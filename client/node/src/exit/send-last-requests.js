/** The thread that sends the last requests of a process, for `hook.js`. */
'use strict';

const { workerData } = require('node:worker_threads');

const { Members } = require('../connection/members.js');
const { Settings } = require('../settings.js');

async function sendAll() {
  const { options, region, timeoutMs, calls, results } = workerData;
  const members = new Members(new Settings(options, { MERIDIAN_REGION: region }));
  let began = performance.now();

  // In order, because an event counts only after the exposure of its user.
  for (const [at, call] of calls.entries()) {
    results[at] = await members.request({ ...call, timeoutMs, began }).then(Boolean, () => false);
    // Each answer extends the wait, so that a backlog is sent, but an outage delays the end only briefly.
    if (results[at]) began = performance.now();
  }
}

void sendAll().finally(() => {
  Atomics.store(workerData.done, 0, 1);
  Atomics.notify(workerData.done, 0);
});
