/**
 * The last valid documents on disk.
 *
 * In a folder that others can write to, such as a volume of Kubernetes, the files and their key are in a private
 * subfolder.
 */
'use strict';

const { randomBytes } = require('node:crypto');
const { link, lstat, mkdir, open, readFile, readdir, realpath, rename, rm, stat } = require('node:fs/promises');
const { hostname } = require('node:os');
const { basename, dirname, join } = require('node:path');

const { decode, decrypt, encode, encrypt, identityOf, isEncrypted, sha256 } = require('./cache-format.js');

/** @typedef {import('./cache-format.js').Entry} Entry */

const FILE_BYTES_MAX = (64 << 20) + (128 << 10);
// After this time, an unfinished file is that of a program that was killed.
const UNFINISHED_MS = 60_000;
const UNFINISHED_MAX = 1_000;
const RECORDS = 'tenants';
let counter = 0;
// Distinguishes containers that share a folder: their processes have the same ids.
const HOST = sha256(Buffer.from(hostname())).toString('hex').slice(0, 8);

/** The folder of the files, with their key and the records of their owners. */
class CacheFolder {
  /** @param {string} given */
  constructor(given) {
    this.given = given;
    /** The given folder, or the private one in it. */
    this.path = given;
  }

  /** @param {boolean} creates */
  async choose(creates) {
    if (creates) await mkdir(this.given, { recursive: true, mode: 0o700 });
    if (!isOpenToOthers(await stat(this.given))) {
      this.path = this.given;
      return;
    }
    this.path = join(this.given, `meridian-${user()}`);
    if (creates) await mkdir(this.path, { recursive: true, mode: 0o700 });
    const found = await lstat(this.path);
    if (!found.isDirectory() || found.uid !== user() || isOpenToOthers(found)) {
      throw new Error('its folder is a link, or other users own it or can write to it: remove this folder');
    }
  }

  async records() {
    try {
      await this.choose(false);
      return await readdir(join(this.path, RECORDS));
    } catch (error) {
      if (codeOf(error) === 'ENOENT') return [];
      throw error;
    }
  }

  /** The files of the states of all tenants. */
  async statePaths() {
    await this.choose(false);
    return (await readdir(this.path)).filter((name) => name.endsWith('.state')).map((name) => join(this.path, name));
  }

  /** @param {string} name */
  async addRecord(name) {
    await this.choose(true);
    const records = join(this.path, RECORDS);
    await mkdir(records, { recursive: true, mode: 0o700 });
    try {
      await create(join(records, name), Buffer.alloc(0));
      await flush(records);
    } catch (error) {
      if (codeOf(error) !== 'EEXIST') throw error;
    }
  }

  /** Beside the folder, so that a copy of the folder lacks the key; in it, if others or another volume are above. */
  async #keyPlaces() {
    if (this.path !== this.given) return [join(this.path, 'cache.key')];
    const folder = await realpath(this.path);
    const above = dirname(folder);
    const isBeside = above !== folder && (await stat(above)).dev === (await stat(folder)).dev;
    return [...(isBeside ? [join(above, `${basename(folder)}.key`)] : []), join(folder, 'cache.key')];
  }

  async key() {
    for (const place of await this.#keyPlaces()) {
      try {
        const key = await readFile(place);
        if (key.length !== 32) throw new Error('the key of the cache is damaged');
        return key;
      } catch (error) {
        if (codeOf(error) !== 'ENOENT') throw error;
      }
    }
    return undefined;
  }

  async createKey() {
    /** @type {unknown} */
    let problem;
    for (const place of await this.#keyPlaces()) {
      const temporary = `${place}.${randomBytes(8).toString('hex')}.new`;
      try {
        await create(temporary, randomBytes(32));
        // A link appears with its whole content, and never replaces the key of another program.
        await link(temporary, place).catch((error) => {
          if (codeOf(error) !== 'EEXIST') throw error;
        });
        await flush(dirname(place));
        return await readFile(place);
      } catch (error) {
        problem = error;
      } finally {
        await rm(temporary, { force: true }).catch(() => {});
      }
    }
    throw problem;
  }
}

/** The file of a document under the name of one tenant. */
class CacheFile {
  #folder;
  #identity;
  #name;

  /**
   * @param {string} folder
   * @param {string[]} identity
   * @param {string} [state] the id of a state, if the file has one in place of a document
   */
  constructor(folder, identity, state) {
    this.#folder = new CacheFolder(folder);
    this.#identity = identityOf(identity);
    this.#name = `${sha256(this.#identity).toString('hex').slice(0, 32)}${state ? `-${state}.state` : '.last'}`;
  }

  get name() {
    return this.#name;
  }

  get #path() {
    return join(this.#folder.path, this.#name);
  }

  /**
   * The entry, if there is one. Fails if the file cannot be used.
   * @returns {Promise<Entry | undefined>}
   */
  async read() {
    try {
      await this.#folder.choose(false);
      const found = await lstat(this.#path);
      if (!found.isFile() || isOpenToOthers(found)) {
        throw new Error('it is not a regular file, or other users can write to it');
      }
      if (found.size > FILE_BYTES_MAX) throw new Error('it is too large for a cache file');
      const content = await readFile(this.#path);
      const plain = isEncrypted(content) ? decrypt(await this.#folder.key(), this.#name, content) : content;
      return decode(plain, this.#identity);
    } catch (error) {
      if (codeOf(error) === 'ENOENT') return undefined;
      throw this.#failure(error);
    }
  }

  /**
   * Replaces the file. The promise is resolved when it is on the disk.
   * @param {Entry} entry
   */
  async write(entry) {
    try {
      const content = encode(entry, this.#identity);
      if (content.length > FILE_BYTES_MAX) throw new Error('the document is too large for the cache');
      await this.#folder.choose(true);
      const sealed = encrypt((await this.#folder.key()) ?? (await this.#folder.createKey()), this.#name, content);
      const temporary = await this.#writeBeside(sealed);
      try {
        await rename(temporary, this.#path);
        await flush(this.#folder.path);
      } finally {
        await rm(temporary, { force: true });
      }
    } catch (error) {
      throw this.#failure(error);
    }
  }

  /** Removes the file, if there is one. */
  async remove() {
    try {
      await this.#folder.choose(false);
      await rm(this.#path);
    } catch (error) {
      if (codeOf(error) !== 'ENOENT') throw this.#failure(error);
    }
  }

  /**
   * Writes an unfinished file. If its name exists, another version of this package in the same process may be using it.
   * @param {Buffer} content
   */
  async #writeBeside(content) {
    for (let attempts = 0; attempts < UNFINISHED_MAX; attempts += 1) {
      const path = join(this.#folder.path, `${this.#name.slice(0, 32)}.${HOST}-${process.pid}-${(counter += 1)}.new`);
      try {
        await create(path, content);
        return path;
      } catch (error) {
        if (codeOf(error) !== 'EEXIST') throw error;
        const found = await stat(path).catch(() => undefined);
        if (found && Date.now() - found.mtimeMs > UNFINISHED_MS) await rm(path, { force: true });
      }
    }
    throw new Error('the folder has too many unfinished files: remove those with the ending .new');
  }

  /** @param {string} reason */
  error(reason) {
    return new Error(`${this.#path}: ${reason}`);
  }

  /** @param {unknown} error */
  #failure(error) {
    return this.error(/** @type {Error} */ (error).message);
  }
}

/**
 * Whether other users than this one and root can change a file or folder.
 * @param {import('node:fs').Stats} found
 */
function isOpenToOthers({ mode, uid }) {
  const own = user();
  // Root can have a reason to use a folder of another user, such as one of the host in a container.
  const isForeign = own !== 0 && uid !== 0 && uid !== own;
  return isForeign || (mode & 0o022) !== 0;
}

function user() {
  return process.geteuid?.() ?? 0;
}

/** @param {unknown} error */
function codeOf(error) {
  return /** @type {NodeJS.ErrnoException} */ (error).code;
}

/**
 * @param {string} path
 * @param {Buffer} content
 */
async function create(path, content) {
  const file = await open(path, 'wx', 0o600);
  try {
    await file.writeFile(content);
    await file.sync();
  } catch (error) {
    await rm(path, { force: true });
    throw error;
  } finally {
    await file.close();
  }
}

/** @param {string} folder */
async function flush(folder) {
  const file = await open(folder, 'r');
  try {
    await file.sync();
  } finally {
    await file.close();
  }
}

module.exports = { CacheFile, CacheFolder };
