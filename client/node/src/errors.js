const RETRY_AFTER_MS_MAX = 30_000;

/** A request failed. `code` is stable; the text says what to do next and never contains values. */
export class MeridianError extends Error {
  /**
   * @param {string} message
   * @param {string} code
   * @param {number} [status] the HTTP status of the member's answer
   */
  constructor(message, code, status = 0) {
    super(message);
    this.name = 'MeridianError';
    this.code = code;
    this.status = status;
    /** The time that a busy member asks to wait; zero after other errors. */
    this.retryAfterMs = 0;
  }

  /** Whether no member answered in time, or all were busy. */
  get isUnavailable() {
    return this.code === 'UNAVAILABLE' || [429, 502, 503, 504].includes(this.status);
  }
}

/**
 * The program rejected a document. `path` is where, such as `pool.max`; it is empty for the whole document. `reason` may contain a value
 * of the document, so be careful where you log it.
 */
export class InvalidDocument extends MeridianError {
  /** @type {string} */
  #reason;

  /**
   * @param {string} path
   * @param {string} reason
   * @param {string} [document]
   */
  constructor(path, reason, document = 'the document') {
    super(`${document} was rejected${path ? ` at ${path}` : ''}`, 'INVALID_DOCUMENT');
    this.name = 'InvalidDocument';
    this.path = path;
    this.#reason = reason;
  }

  /** A getter, because `console.log` prints the fields of errors. */
  get reason() {
    return this.#reason;
  }
}

/**
 * The error for members that do not answer.
 * @param {string} message
 */
export function unavailable(message) {
  return new MeridianError(message, 'UNAVAILABLE');
}

/**
 * The error that an answer of a member describes.
 * @param {number} status
 * @param {unknown} answer
 * @param {string} [retryAfter] the header of this name
 */
export function errorOfAnswer(status, answer, retryAfter = '') {
  const fields = /** @type {Record<string, unknown>} */ (answer && typeof answer === 'object' ? answer : {});
  const message = String(fields.message ?? fields.errorDetails ?? `status ${status}`).replace(/^meridian: /, '');
  const hint = fields.hint ? `; ${fields.hint}` : '';
  const error = new MeridianError(message + hint, String(fields.code || `HTTP_${status}`), status);
  if (status === 429 && /^\d+$/.test(retryAfter)) error.retryAfterMs = Math.min(Number(retryAfter) * 1_000, RETRY_AFTER_MS_MAX);
  return error;
}
