// The content of one layer, and the schema that is bound to its document.

import { ALL, type Layer } from '../../api/configuration';
import type { Api } from '../../api/description';
import { get, path, Problem, send } from '../../api/request';
import type { Schema } from '../../editor/schema';
import type { Format } from '../../editor/text';
import { pretty } from '../../parts/format';

export interface Content {
  text: string;
  /** The revision of its last change; 0 if it has no content. */
  revision: number;
}

export async function readContent(layer: Layer, format: Format, signal: AbortSignal): Promise<Content> {
  const address = path`/v1/config/${layer.application || ALL}/${layer.document}/content`;
  try {
    const response = await send('GET', address, { query: { place: layer.place, format }, signal });
    const revision = Number(response.headers.get('Meridian-Revision'));
    const text = (await response.text()).trim();
    return { text: format === 'json' ? pretty(text) : text, revision };
  } catch (error) {
    if (error instanceof Problem && error.status === 404) return { text: format === 'json' ? '{}' : '', revision: 0 };
    throw error;
  }
}

/** The schema of a document, if one is bound to it. */
export async function readSchema({ application, document }: Layer, signal: AbortSignal): Promise<Schema | undefined> {
  const { bindings } = await get<Api['ListBoundResponse']>('/v1/bindings', { signal });
  const matching = bindings.filter(({ layer }) => layer?.document === document && (layer.application === application || layer.application === ''));
  // The binding of the application itself is more specific than that of all applications.
  const binding = matching.find(({ layer }) => layer?.application === application) ?? matching[0];
  if (!binding) return undefined;
  return get(`/v1/schemas/${binding.schema.split('/').map(encodeURIComponent).join('/')}`, { signal });
}

/** The name of the draft of a layer. */
export function draftName({ application, document, place }: Layer, format: Format): string {
  return JSON.stringify([application, document, place, format]);
}

export interface Draft {
  text: string;
  /** The content that the draft began with. */
  base: Content;
}
