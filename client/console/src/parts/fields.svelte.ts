// The fields of a form. Like all drafts they survive a reload, the end of a session, and closing the form by accident.
//
// A form that edits a stored object remembers what it began with. If others change the object, fields that the user has not touched
// follow it. A field that both have changed is a conflict, which the user must decide.

import { untrack } from 'svelte';

import { draftKey, keepDraft, readDraft } from './draft';

interface Options<T> {
  /** The revision at which the stored values were read. */
  revision?: () => number;
  /** Whether the stored values have arrived. */
  isRead?: () => boolean;
  /** The values in words, to show what others have changed. */
  describe?: (values: T) => string;
  /** Values with the changes of both sides of a conflict, if there are such. */
  merge?: (before: T, mine: T, theirs: T) => T | undefined;
}

/** What a form began with. */
interface Origin<T> {
  values: T;
  revision: number;
}

/** What dialogs need of their fields. */
export interface Form {
  close: () => void;
  readonly conflict?: { before: string; theirs: string } | undefined;
  readonly canKeepBoth?: boolean;
  decide?: (winner: 'mine' | 'theirs' | 'both') => void;
}

const isSame = (one: unknown, other: unknown) => JSON.stringify(one) === JSON.stringify(other);
const copy = <T>(values: T): T => JSON.parse(JSON.stringify(values)) as T;
const inWords = (values: object) =>
  Object.entries(values).map(([name, value]) => `${name}: ${typeof value === 'string' ? value : JSON.stringify(value, null, 2)}`).join('\n');

export class Fields<T extends object> implements Form {
  values: T = $state() as T;
  #origin: Origin<T> = $state.raw() as Origin<T>;
  #isClosed = $state(false);
  readonly #key: string;
  /** The object as it is stored now; `undefined` for forms that edit none. */
  readonly #stored: (() => Origin<T>) | undefined;
  readonly #describe: (values: T) => string;
  readonly #merge: Options<T>['merge'];

  /** `initial` is a function if it describes a stored object, which others can change. Passwords must not be among the fields. */
  constructor(form: string, initial: T | (() => T), { revision = () => 0, isRead = () => true, describe = inWords, merge }: Options<T> = {}) {
    this.#key = draftKey('form', form);
    this.#describe = describe;
    this.#merge = merge;
    const present = () => ({ values: typeof initial === 'function' ? initial() : copy(initial), revision: revision() });
    this.#stored = typeof initial === 'function' ? () => (isRead() ? present() : this.#origin) : undefined;
    const now = present();
    const { _origin: origin, ...draft } = readDraft<Partial<T> & { _origin?: Origin<T> }>(this.#key) ?? {};
    // A newer version of the console can have more fields than the draft.
    this.values = { ...copy(now.values), ...draft };
    this.#origin = origin ? { ...origin, values: { ...now.values, ...origin.values } } : now;
    $effect(() => {
      const changed = $state.snapshot(this.values) as T;
      const kept = { ...changed, ...(this.#stored && { _origin: this.#origin }) };
      if (!this.#isClosed) keepDraft(this.#key, isSame(changed, this.#origin.values) ? undefined : kept);
    });
    $effect(() => {
      if (this.#stored && !this.#isClosed && !this.conflict && !isSame(this.#stored(), this.#origin)) untrack(() => this.decide('mine'));
    });
  }

  /** The revision that the values are based on. */
  get base(): number {
    return this.#origin.revision;
  }

  /** Whether the user has changed a field. */
  get isTouched(): boolean {
    return !isSame(this.values, this.#origin.values);
  }

  get canKeepBoth(): boolean {
    return this.#merged !== undefined;
  }

  get #merged(): T | undefined {
    return this.#stored && this.#merge?.(this.#origin.values, this.values, this.#stored().values);
  }

  /** What others have changed, if the user has changed one of the same fields in another way. */
  get conflict(): { before: string; theirs: string } | undefined {
    const theirs = this.#isClosed ? undefined : this.#stored?.().values;
    if (!theirs) return undefined;
    const [before, mine] = [this.#origin.values, this.values];
    const isContested = (name: keyof T) => !isSame(theirs[name], before[name]) && !isSame(mine[name], before[name]) && !isSame(mine[name], theirs[name]);
    return (Object.keys(theirs) as (keyof T)[]).some(isContested) ? { before: this.#describe(before), theirs: this.#describe(theirs) } : undefined;
  }

  /** Continues with the object as it is stored now. `winner` has the fields that both have changed. */
  decide(winner: 'mine' | 'theirs' | 'both'): void {
    const now = this.#stored?.();
    if (!now) return;
    if (winner === 'both') this.values = copy(this.#merged ?? this.values);
    const before = this.#origin.values;
    for (const name of Object.keys(now.values) as (keyof T)[]) {
      const follows = winner === 'theirs' || isSame(this.values[name], before[name]);
      if (follows && !isSame(now.values[name], before[name])) this.values[name] = copy(now.values)[name];
    }
    this.#origin = now;
  }

  /** Begins again with other values. */
  restart(values: T): void {
    this.#origin = { values: copy(values), revision: 0 };
    this.values = values;
  }

  /** The form was submitted or cancelled. */
  close(): void {
    this.#isClosed = true;
    keepDraft(this.#key, undefined);
  }
}
