/**
 * Live configuration, secrets, feature flags and keys from Meridian.
 *
 *     const client = new Client();
 *     const limits = await client.config('checkout', { environment: 'prod' }).document('limits').live(Limits);
 *     limits.get().max_items;
 *
 * The sources are CommonJS, which both `require` and `import` load, also in Jest. So each class exists once.
 */
'use strict';

const { Client } = require('./client.js');
const { Configuration, Document } = require('./configuration.js');
const { InvalidDocument, MeridianError, RevisionError } = require('./errors.js');
const { MeridianProvider } = require('./flags/provider.js');
const { Election, Leadership } = require('./keys/election.js');
const { Entry } = require('./keys/entry.js');
const { KeyHistory } = require('./keys/history.js');
const { Keys } = require('./keys/keys.js');
const { Lease } = require('./keys/lease.js');
const { KeysSnapshot, LiveKeys } = require('./keys/live-keys.js');
const { Lock } = require('./keys/lock.js');
const { Registration } = require('./keys/registration.js');
const { ResetReason } = require('./keys/subscription.js');
const { Live } = require('./live/live.js');
const { Secret } = require('./secret.js');
const { FakeClient } = require('./testing/fake-client.js');

/** @typedef {import('./configuration.js').ConfigurationOptions} ConfigurationOptions */
/** @typedef {import('./settings.js').ClientOptions} ClientOptions */
/** @typedef {import('./settings.js').Logger} Logger */
/** @typedef {import('./live/follower.js').Status} Status */
/** @typedef {import('./flags/context.js').FlagContext} FlagContext */
/** @typedef {import('./keys/subscription.js').KeyBatch} KeyBatch */
/** @typedef {import('./keys/subscription.js').KeyEvent} KeyEvent */
/** @typedef {import('./keys/live-keys.js').KeysStatus} KeysStatus */
/** @typedef {import('./keys/changes.js').KeyChange} KeyChange */
/** @typedef {import('./keys/changes.js').KeyChanges} KeyChanges */
/** @typedef {import('./keys/history.js').KeyVersion} KeyVersion */
/** @typedef {import('./keys/range.js').CountQuery} CountQuery */
/** @typedef {import('./keys/range.js').RangeQuery} RangeQuery */
/** @typedef {import('./keys/range.js').RangeResult} RangeResult */
/** @typedef {import('./keys/transaction.js').Condition} Condition */
/** @typedef {import('./keys/transaction.js').Operation} Operation */
/** @typedef {import('./keys/transaction.js').Transaction} Transaction */
/** @typedef {import('./keys/transaction.js').TransactionResult} TransactionResult */
/**
 * @template T
 * @typedef {import('./flags/answer.js').FlagDetails<T>} FlagDetails
 */

// `import` finds the names by reading this statement, so it must stay a plain list.
module.exports = {
  Client,
  Configuration,
  Document,
  Election,
  Entry,
  FakeClient,
  InvalidDocument,
  KeyHistory,
  Keys,
  KeysSnapshot,
  Leadership,
  Lease,
  Live,
  LiveKeys,
  Lock,
  MeridianError,
  MeridianProvider,
  Registration,
  ResetReason,
  RevisionError,
  Secret,
};
