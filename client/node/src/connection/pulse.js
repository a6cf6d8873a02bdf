/** The last sign of life of a stream. A state is compared with it whenever the program reads it. */
'use strict';

const { unavailable } = require('../errors.js');

/** How long the answer to a request counts, until a stream has taken over. */
const ANSWER_MS = 3_000;
// After a pause of the process, old heartbeats wait in the socket. They are all read within this time.
const BACKLOG_MS = 500;

class Pulse {
  /** Until when the values of the stream count as connected, by `performance.now`. */
  until = Infinity;

  /**
   * Returns the function that a new stream calls for its data.
   * @param {number} silenceMs
   */
  listener(silenceMs) {
    let [heard, backlogUntil] = [performance.now(), 0];
    return () => {
      const now = performance.now();
      if (now - heard > silenceMs) backlogUntil = now + BACKLOG_MS;
      else if (now >= backlogUntil) this.until = now + silenceMs;
      heard = now;
    };
  }

  /** Only real streams end a pulse, so that the values of a `FakeClient` need no heartbeats. */
  expect() {
    if (this.until === Infinity) this.until = performance.now() + ANSWER_MS;
  }
}

function silent() {
  return unavailable('this process receives no heartbeats from a member');
}

module.exports = { ANSWER_MS, Pulse, silent };
