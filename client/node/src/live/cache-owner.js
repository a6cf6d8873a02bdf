/**
 * Which tenant's files of a cache folder belong to a client. The rules are those of all SDKs (`docs/formats.md`).
 *
 * Files are stored under the tenant that a member has named. So that a program finds them while no member answers, each
 * writer leaves an empty file as a record of that answer.
 */
'use strict';

const { DEFAULT_TOKEN, claimOf } = require('./cache-claim.js');
const { sha256 } = require('./cache-format.js');
const { CacheFile, CacheFolder } = require('./cache.js');

/** @typedef {import('./cache-format.js').Entry} Entry */

/**
 * What a client knows about the files of a folder.
 * @typedef {object} Owner
 * @property {string} caller the hashes of claim and endpoints
 * @property {string[]} readable the tenants under which its files can be; if both have one, the first is newer
 * @property {string[]} doubtful if the owner is in doubt, the tenants whose files may be the client's
 * @property {string[]} replaced the tenants of all files that a write or removal makes obsolete
 * @property {string} written the tenant under which files are written
 * @property {boolean} needsRecord
 * @property {Set<string>} clusters those from which its files can be, in hex; empty if unknown
 */

const DEFAULT = 'default';
const TENANT = /^[a-z0-9][a-z0-9._-]{0,62}$/;
const RECORD = /^([0-9a-f]+)-([0-9a-f]+)-([0-9a-f]+)-(.+)$/;
const IN_DOUBT =
  "it may belong to another tenant or cluster: name the program's tenant (MERIDIAN_TENANT), " +
  'give each cluster its own folder, or start once while a member answers';

/** What the settings of a client and the answers of members say about its tenant. */
class Tenancy {
  #settings;
  /** @type {string | undefined} */
  #firstClaim;
  /** @type {string | undefined} */
  #named;
  #hasChanged = false;
  #isBehindAgent = false;

  /** @param {import('../settings.js').Settings} settings */
  constructor(settings) {
    this.#settings = settings;
  }

  /** @param {import('../connection/answer.js').Headers} headers those of an answer */
  note(headers) {
    const name = String(headers['meridian-tenant'] ?? '');
    if (TENANT.test(name)) {
      this.#named ??= name;
      this.#hasChanged ||= name !== this.#named;
    } else if (headers['meridian-agent']) {
      this.#isBehindAgent = true;
    }
  }

  /**
   * @param {string[]} names those of the records of a folder
   * @returns {Owner}
   */
  owner(names) {
    const { tenant: option, endpoints: all } = this.#settings;
    const claim = this.#claim();
    const addresses = all.map(({ name }) => name).sort();
    const [claimHash, endpoints] = [shortHash(claim), shortHash(addresses.join())];
    const records = names.flatMap((name) => {
      const [, claim, endpoints, cluster = '', tenant] = RECORD.exec(name) ?? [];
      return tenant ? [{ claim, endpoints, cluster, tenant }] : [];
    });
    const recorded = records.map(({ tenant }) => tenant);

    const related = records.filter((record) => record.claim === claimHash || record.tenant === option);
    const here = related.filter((record) => record.endpoints === endpoints);
    // Without a claim, an agent at other endpoints may have selected the tenant.
    const hasMoved = here.length === 0 && claim !== '';
    const own = this.#named ? [] : hasMoved ? related : here;
    const clusters = new Set(own.map(({ cluster }) => cluster).filter((cluster) => cluster !== '0'));

    let tenant = this.#named;
    const isPresumed = !tenant && own.length === 0;
    if (isPresumed) {
      const isDefault = ['', DEFAULT_TOKEN].includes(claim) && recorded.every((name) => name === DEFAULT);
      tenant = option || (isDefault ? DEFAULT : undefined);
    } else if (new Set(own.map((record) => record.tenant)).size === 1 && !(hasMoved && clusters.size > 1)) {
      // At the same endpoints, several clusters are the restores of one.
      tenant = own[0]?.tenant;
    }

    const caller = `${claimHash}-${endpoints}`;
    // The name for files of an unknown tenant. No tenant can have it.
    const unknown = `_${caller}`;
    const readable = tenant ? [unknown, tenant] : [unknown];
    const written = !tenant || (isPresumed && this.#isBehindAgent) ? unknown : tenant;
    // Without the option, versions up to 0.3 stored the files of every tenant as `default`.
    const replaced = option || recorded.includes(DEFAULT) ? readable : [...readable, DEFAULT];
    const doubtful = tenant ? [] : [...new Set([...recorded, DEFAULT])];
    const needsRecord = written !== unknown && own.length === 0;
    return { caller, readable, doubtful, replaced, written, needsRecord, clusters };
  }

  #claim() {
    let claim;
    try {
      claim = claimOf(this.#settings);
    } catch (error) {
      // The file is being replaced.
      if (this.#firstClaim === undefined) throw error;
      claim = this.#firstClaim;
    }
    this.#firstClaim ??= claim;

    // Values of the earlier tenant can still arrive, or wait to be written.
    if (claim !== this.#firstClaim || this.#hasChanged) {
      throw new Error("the client's tenant or identity has changed: restart the program to use the cache again");
    }
    return claim;
  }
}

/** The cache file of a document, for the tenant of a client. */
class OwnFile {
  #tenancy;
  #folder;
  #place;
  #state;

  /**
   * @param {Tenancy} tenancy
   * @param {string} folder
   * @param {string[]} place what distinguishes the file in the cache of a tenant
   * @param {string} [state] the id of a state, if the file has one in place of a document
   */
  constructor(tenancy, folder, place, state) {
    this.#tenancy = tenancy;
    this.#folder = new CacheFolder(folder);
    this.#place = place;
    this.#state = state;
    this.folder = folder;
    /** The key of the document in states. */
    this.key = this.#under('').name;
  }

  /**
   * The file of a state in the same folder.
   * @param {string} id
   */
  ofState(id) {
    return new OwnFile(this.#tenancy, this.folder, ['$state', '', '', ''], id);
  }

  /** The files of the states of all tenants. */
  statePaths() {
    return this.#folder.statePaths().catch(() => /** @type {string[]} */ ([]));
  }

  /** The files that the client can have for these states. */
  async states() {
    const ids = (await this.statePaths()).flatMap((path) => /-([0-9a-f]+)\.state$/.exec(path)?.[1] ?? []);
    return [...new Set(ids)].map((id) => this.ofState(id));
  }

  /** The entry, if there is one. Fails if the file cannot be used. */
  async read() {
    const { readable, doubtful, clusters } = await this.#owner();
    for (const file of readable.map((tenant) => this.#under(tenant))) {
      const entry = await file.read();
      if (entry?.cluster && clusters.size > 0 && !clusters.has(entry.cluster.toString(16))) {
        throw file.error('it belongs to another cluster: give each cluster its own folder');
      }
      if (entry) return entry;
    }
    for (const file of doubtful.map((tenant) => this.#under(tenant))) {
      if (await file.read()) throw file.error(IN_DOUBT);
    }
    return undefined;
  }

  /**
   * Replaces the file. The promise is resolved when it is on the disk.
   * @param {Entry} entry
   */
  async write(entry) {
    const { caller, replaced, written, needsRecord } = await this.#owner();
    if (needsRecord) await this.#folder.addRecord(`${caller}-${entry.cluster.toString(16)}-${written}`);
    await this.#under(written).write(entry);
    // Without its tenant, the client does not know whose the other files are.
    if (!TENANT.test(written)) return;
    for (const tenant of replaced) if (tenant !== written) await this.#under(tenant).remove();
  }

  /** Removes the file, if there is one. */
  async remove() {
    for (const tenant of (await this.#owner()).replaced) await this.#under(tenant).remove();
  }

  async #owner() {
    try {
      return this.#tenancy.owner(await this.#folder.records());
    } catch (error) {
      throw new Error(`${this.#folder.path}: ${/** @type {Error} */ (error).message}`, { cause: error });
    }
  }

  /** @param {string} tenant */
  #under(tenant) {
    return new CacheFile(this.#folder.given, [tenant, ...this.#place], this.#state);
  }
}

/** @param {string} text */
function shortHash(text) {
  return sha256(Buffer.from(text)).toString('hex').slice(0, 16);
}

module.exports = { OwnFile, Tenancy, shortHash };
