// Reads the configuration as the files of a directory. `files.ts` describes the directory, and converts it back.

import { dump } from 'js-yaml';

import { ALL, type Layer, nameOf, readHistory } from '../../api/configuration';
import { path, send } from '../../api/request';
import { readBindings, readSchemas, readSchemaText } from '../../screens/documents/schemas';
import { readEach, readExisting, readKillSwitches } from './existing';
import { ALL_FOLDER, type SourceFile } from './files';
import { fileOfKillSwitches } from './killSwitches';

/** A file whose text needs a request. */
export type PlannedFile = () => Promise<SourceFile>;

/** Objects by their names, without the fields that have their default. */
function byName(objects: readonly { name: string; state?: object }[]): object {
  const isSet = ([, value]: [string, unknown]) => (Array.isArray(value) ? value.length > 0 : !!value);
  return Object.fromEntries(objects.map(({ name, state }) => [name, Object.fromEntries(Object.entries(state ?? {}).filter(isSet))]));
}

/** All files of the directory. */
export async function listFiles(signal: AbortSignal): Promise<PlannedFile[]> {
  // Read first: the files then contain at least this change.
  const [last] = await readHistory({ limit: 1 }, signal);
  const [existing, schemas, bindings] = await Promise.all([readExisting(signal), readSchemas(signal), readBindings(signal)]);
  const killSwitches = fileOfKillSwitches(await readKillSwitches(existing, signal));
  const bound = bindings.flatMap(({ layer, schema }) =>
    layer ? [{ document: nameOf(layer), ...(layer.place !== 'defaults' && { layer: layer.place }), schema }] : [],
  );
  const lists = { environments: byName(existing.environments), applications: byName(existing.applications), bindings: bound };
  const fileOf = (layer: Layer): PlannedFile => async () => {
    const address = path`/v1/config/${layer.application || ALL}/${layer.document}/content`;
    const response = await send('GET', address, { query: { place: layer.place, format: 'source' }, signal });
    const extension = response.headers.get('Meridian-Extension') ?? 'yaml';
    // `Response.text` would drop a byte order mark.
    const text = new TextDecoder('utf-8', { ignoreBOM: true }).decode(await response.arrayBuffer());
    return { path: `documents/${layer.application || ALL_FOLDER}/${layer.document}/${layer.place}.${extension}`, text };
  };
  const note = '# The last change before the export. `meridian apply` tells edits of the files from later edits of the store by it.';
  return [
    ...(last ? [async () => ({ path: '.meridian-export', text: `${note}\n${last.revision} ${last.id}\n` })] : []),
    ...Object.entries(lists)
      .filter(([, content]) => Object.keys(content).length > 0)
      .map(([name, content]) => async () => ({ path: `${name}.yaml`, text: dump(content) })),
    ...(killSwitches ? [async () => killSwitches] : []),
    ...schemas.map(({ name }) => async () => ({ path: `schemas/${name}.json`, text: `${await readSchemaText(name, signal)}\n` })),
    ...existing.documents.flatMap(({ layers }) => layers.map(({ layer }) => fileOf(layer))),
  ];
}

/** Reads files. `progress` gets the number of those that are read. */
export async function readFiles(planned: readonly PlannedFile[], progress: (done: number) => void): Promise<SourceFile[]> {
  let done = 0;
  const files = await readEach(planned, async (read) => {
    const file = await read();
    progress((done += 1));
    return file;
  });
  return files.sort((a, b) => (a.path < b.path ? -1 : 1));
}
