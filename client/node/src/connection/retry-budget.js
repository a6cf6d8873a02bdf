/**
 * A token bucket for repeated attempts, so that a stall of the cluster cannot multiply the load.
 *
 * A successful retry returns its token. So the budget limits only retries that fail, and a backlog
 * drains at full speed as soon as a member answers.
 */
'use strict';

const TOKENS_PER_CALL = 0.2;
const TOKENS_MAX = 1_000;
// Time alone fills the bucket up to the floor, which covers the failover of a client with few calls.
const FLOOR_TOKENS = 100;
const FLOOR_TOKENS_PER_SECOND = 20;

class RetryBudget {
  #tokens = FLOOR_TOKENS;
  #filledAt = performance.now();

  noteFirstAttempt() {
    this.#tokens = Math.min(this.#tokens + TOKENS_PER_CALL, TOKENS_MAX);
  }

  noteSuccessfulRetry() {
    this.#tokens = Math.min(this.#tokens + 1, TOKENS_MAX);
  }

  tryTake() {
    const now = performance.now();
    const filled = this.#tokens + ((now - this.#filledAt) / 1_000) * FLOOR_TOKENS_PER_SECOND;
    this.#tokens = Math.max(this.#tokens, Math.min(filled, FLOOR_TOKENS));
    this.#filledAt = now;

    if (this.#tokens < 1) return false;
    this.#tokens -= 1;
    return true;
  }
}

module.exports = { RetryBudget };
