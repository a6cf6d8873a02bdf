/**
 * Sends the last requests of clients that are still open when the process ends.
 *
 * After `process.exit` or an uncaught error, the event loop never runs again. So a thread sends the requests while the
 * listener of `exit` blocks. Signals are left to the program.
 */
/* global __dirname */
'use strict';

const { existsSync } = require('node:fs');
const { join } = require('node:path');
const { Worker } = require('node:worker_threads');

/** @typedef {import('../session.js').Session} Session */

const REQUESTS_MS = 2_000;
// Includes the start of the thread.
const ROUND_MS = 5_000;
const ROUNDS_MAX = 6;

/** @type {Set<Session>} */
const sessions = new Set();

/** @param {Session} session */
function closeAtExit(session) {
  if (sessions.size === 0) process.on('exit', onExit).on('beforeExit', onIdle);
  sessions.add(session);
}

/** @param {Session} session */
function forgetAtExit(session) {
  sessions.delete(session);
  if (sessions.size === 0) process.off('exit', onExit).off('beforeExit', onIdle);
}

/** The thread's script. Undefined if a bundler has moved this code away from it. */
function findScript() {
  const script = typeof __dirname === 'string' ? join(__dirname, 'send-last-requests.js') : '';
  return existsSync(script) ? script : undefined;
}

/** @param {number} code */
function onIdle(code) {
  if (code === 0 && !findScript()) for (const session of sessions) void session.close();
}

/** @param {number} code */
function onExit(code) {
  for (const session of sessions) {
    const flags = [...session.flags.values()];
    const events = flags.flatMap((one) => one.tracking.lastCalls());
    const usage = flags.flatMap((one) => one.usage.lastCalls());
    // Without a last report, members take the end for a crash.
    const reports = Number(code) === 0 ? session.reports.lastCalls() : [];

    const calls = [...events, ...usage, ...reports];
    if (calls.length === 0) continue;

    const results = sendBlocking(session, calls);
    const lost = events.reduce((sum, call, at) => sum + (results[at] ? 0 : call.body.events.length), 0);
    const reason = 'the process has ended before a member had them; await `flush` earlier';
    if (lost > 0) session.logger.warn(`${lost} events for experiments are lost: ${reason}`);
  }
}

/**
 * Returns 1 for each call that has succeeded, and 0 for the others.
 * @param {Session} session
 * @param {import('../connection/members.js').Call[]} calls
 */
function sendBlocking(session, calls) {
  const results = new Uint8Array(new SharedArrayBuffer(calls.length));
  const done = new Int32Array(new SharedArrayBuffer(4));
  const script = findScript();
  if (!script) return results;

  try {
    const workerData = { ...session.settings.forThread(), timeoutMs: REQUESTS_MS, calls, results, done };
    // The modules that the program preloads must not run again.
    new Worker(script, { workerData, execArgv: [], env: { ...process.env, NODE_OPTIONS: '' } });
    for (let round = 0; round < ROUNDS_MAX; round++) {
      const lastSent = results.lastIndexOf(1);
      if (Atomics.wait(done, 0, 0, ROUND_MS) !== 'timed-out' || results.lastIndexOf(1) === lastSent) break;
    }
  } catch (error) {
    session.logger.debug(`the last requests are not sent: ${error}`);
  }
  return results;
}

module.exports = { closeAtExit, forgetAtExit };
