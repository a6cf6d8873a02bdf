/** Answers the requests of a `FakeClient` from memory. */
'use strict';

const { Members } = require('../connection/members.js');
const { MeridianError, asMeridianError, closed } = require('../errors.js');
const { FakeKeys } = require('./fake-keys.js');

class FakeMembers extends Members {
  /**
   * The texts of documents, by `APPLICATION/DOCUMENT`.
   * @type {Map<string, string>}
   */
  documents = new Map();
  /**
   * The JSON of secrets, by name.
   * @type {Map<string, { name: string, version: number, value: string }>}
   */
  secrets = new Map();
  keys = new FakeKeys();
  revision = 1;
  /** @type {MeridianError | undefined} */
  failure;
  /** @type {Set<(error: MeridianError) => void>} */
  #streams = new Set();

  /** @param {MeridianError | undefined} error */
  failWith(error) {
    this.failure = error;
    if (error) for (const end of this.#streams) end(error);
  }

  /**
   * @override
   * @param {import('../connection/members.js').Call} call
   */
  async request({ path, body }) {
    // As with a member, a write from a callback does not overtake the change that the callback has got.
    await undefined;
    if (this.failure) throw this.failure;
    const [, version, kind, ...names] = (path.split('?')[0] ?? '').split('/').map(decodeURIComponent);
    let text = '{}';
    if (version === 'v3' || kind === 'keys') text = JSON.stringify(this.keys.answer(`${kind}/${names[0]}`, body));
    else if (kind === 'config') text = find(names.join('/'), this.documents);
    else if (kind === 'secrets') text = JSON.stringify(find(/** @type {any} */ (body).name, this.secrets));
    return { status: 200, headers: { 'meridian-revision': String(this.revision) }, text, sentAt: performance.now() };
  }

  /**
   * The stream of a watch.
   * @override
   * @param {import('../connection/members.js').Stream} stream
   * @returns {Promise<never>}
   */
  stream({ body, signal, onLine }) {
    return new Promise((_, reject) => {
      if (this.failure || signal.aborted) throw this.failure ?? closed('the stream');
      /** @type {(() => unknown)[]} */
      const stops = [];
      const abort = () => end(closed('the stream'));
      const end = (/** @type {MeridianError} */ error) => {
        for (const stop of stops) stop();
        this.#streams.delete(end);
        signal.removeEventListener('abort', abort);
        reject(error);
      };
      this.#streams.add(end);
      signal.addEventListener('abort', abort);
      const send = (/** @type {object} */ result) => {
        try {
          if (this.#streams.has(end)) onLine(JSON.stringify({ result }));
        } catch (error) {
          end(asMeridianError(error));
        }
      };
      const lines = Buffer.isBuffer(body) ? String(body).split('\n') : [JSON.stringify(body)];
      for (const line of lines) stops.push(this.keys.watch(JSON.parse(line).create_request, send));
    });
  }
}

/**
 * @template T
 * @param {string} name
 * @param {Map<string, T>} among
 */
function find(name, among) {
  const found = among.get(name);
  if (found === undefined) throw new MeridianError(`'${name}' does not exist in this FakeClient`, 'NOT_FOUND', 404);
  return found;
}

module.exports = { FakeMembers, find };
