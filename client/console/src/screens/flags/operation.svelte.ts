// Operations on flags. The server turns the typed texts into edits, as it does for the command line.

import type { Edit } from '../../api/configuration';
import type { Api } from '../../api/description';
import { RawJson, read } from '../../api/json';
import { path, type Problem, send, URGENT } from '../../api/request';
import { Resource } from '../../api/resource.svelte';
import { Settled } from '../../parts/settled.svelte';

export type Operation =
  | { create: { description: string; owner: string }; launch?: { place: string; rollout: { percent: string } } }
  | { rollout: { percent: string; variant: string; others?: string; enable: boolean } }
  | { rule: { rule: string; serve: string; percent: string; enabled: boolean } }
  | { switch: { on: boolean; everywhere: boolean } }
  | { remove: Record<string, never> }
  /** The fields of a flag or a segment, as JSON. */
  | { replace: string }
  | { segment: string };

export type Request = Operation & {
  application: string;
  place: string;
  name: string;
  /** The revision at which the form has read the definition. */
  base?: number;
};

/** Its edits keep the text of their numbers. */
type Answer = Omit<Api['FlagEditsResponse'], 'edits'> & { edits: Edit[] };

/** The edits of an operation. Must be created while a component begins. */
export class Prepared {
  readonly #settled: Settled;
  readonly #answer: Resource<Answer>;

  /** `request` is called again when state that it reads changes. It returns `undefined` while the form is not complete. */
  constructor(request: () => Request | undefined) {
    this.#settled = new Settled(() => JSON.stringify(request() ?? null));
    this.#answer = new Resource(() => {
      const asked = this.#settled.value;
      const wanted = JSON.parse(asked) as Request | null;
      if (!wanted) return undefined;
      const address = path`/v1/applications/${wanted.application}/flag-edits`;
      const body = new RawJson(JSON.stringify({ ...wanted, application: undefined }));
      const headers = 'switch' in wanted ? URGENT : {};
      return async (signal) => read(await (await send('POST', address, { body, signal, headers })).text()) as Answer;
    }, ['config']);
  }

  get edits(): Edit[] {
    return this.#answer.data?.edits ?? [];
  }

  get notices(): readonly string[] {
    return this.#answer.data?.notices ?? [];
  }

  get problem(): Problem | undefined {
    return this.#answer.problem;
  }

  /** Whether the edits belong to an earlier state of the form. */
  get isOutdated(): boolean {
    return !this.#settled.isCurrent || this.#answer.isOther;
  }

  /** Whether there is a request, and no answer to it yet. */
  get isMissing(): boolean {
    return this.#settled.value !== 'null' && !this.#answer.data;
  }

  /** Whether the definition is already as the form says. */
  get isNothing(): boolean {
    return !this.isOutdated && this.#answer.data?.edits.length === 0;
  }
}
