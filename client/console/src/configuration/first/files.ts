// Converts files to edits: a directory as `meridian export` writes it, or single documents.
//
//   environments.yaml, applications.yaml     NAME: {..}
//   schemas/NAME.yaml, bindings.yaml         {document: APPLICATION/DOCUMENT, layer: PLACE, schema: SCHEMA}
//   documents/APPLICATION/DOCUMENT/          defaults.yaml, environment/prod.toml, ..; `_all` stands for all applications
//   kill-switches.yaml                       see `killSwitches.ts`

import { YAMLException } from 'js-yaml';

import type { Application, Document, Edit, Environment, Layer } from '../../api/configuration';
import { readYaml } from './yaml';

/** A file that the user selected. Its path begins inside the directory. */
export interface SourceFile {
  path: string;
  text: string;
}

/** What exists already, with the revisions on which the edits are based. */
export interface Existing {
  environments: readonly Environment[];
  applications: readonly Application[];
  documents: readonly Document[];
}

/** A file that cannot be imported. */
export class FileProblem extends Error {
  constructor(path: string, reason: string) {
    super(`${path}: ${reason}`);
  }
}

/** The folder with the documents of all applications. */
export const ALL_FOLDER = '_all';
/** The name of the list of kill switches, without its extension. */
export const KILL_SWITCHES = 'kill-switches';
type Format = 'json' | 'yaml' | 'toml' | 'properties' | 'env' | 'text';
const FORMATS: Record<string, Format> = {
  json: 'json',
  yaml: 'yaml',
  yml: 'yaml',
  toml: 'toml',
  properties: 'properties',
  env: 'env',
  txt: 'text',
};
const LISTS = /^(environments|applications|bindings)\.(ya?ml|json)$/;

/** Whether the files are a directory of configuration, and not single documents. */
export function isDirectory(files: readonly SourceFile[]): boolean {
  return files.some(({ path }) => /^(documents|schemas)\//.test(path) || LISTS.test(path));
}

/** The name of a file without its extension, and its format. */
export function nameOf(path: string): { name: string; format: Format } {
  const [, name, extension = ''] = /^(.*?)\.([^./]+)$/.exec(path) ?? [];
  // An exported text keeps the extension that it had.
  const format = FORMATS[extension.toLowerCase()] ?? (path.startsWith('documents/') ? 'text' : undefined);
  if (name === undefined || !format) throw new FileProblem(path, 'the extension must be .yaml, .json, .toml, .properties, .env or .txt');
  return { name, format };
}

/** Hidden files and descriptions are no configuration. */
export const isIgnored = (path: string): boolean => path.split('/').some((part) => part.startsWith('.') && part !== '.env') || /(^|\/)readme[^/]*$/i.test(path);

/** The content of a list. */
function read({ path, text }: SourceFile): unknown {
  try {
    return readYaml(text);
  } catch (error) {
    const line = error instanceof YAMLException && error.mark ? `line ${error.mark.line + 1}: ` : '';
    throw new FileProblem(path, `${line}${error instanceof YAMLException ? error.reason : String(error)}`);
  }
}

export function readList(file: SourceFile): unknown[] {
  const list = read(file) ?? [];
  if (!Array.isArray(list)) throw new FileProblem(file.path, 'the file has the form of a list');
  return list;
}

/** The layer of a file in a directory, if it is a document. */
export function layerOf({ path }: SourceFile): Layer | undefined {
  const [folder, application, document, ...place] = nameOf(path).name.split('/');
  if (folder !== 'documents' || !application || !document || place.length === 0) return undefined;
  return { application: application === ALL_FOLDER ? '' : application, document, place: place.join('/') };
}

function entriesOf<T>(file: SourceFile): [string, T][] {
  const content = read(file) ?? {};
  if (typeof content !== 'object' || Array.isArray(content)) throw new FileProblem(file.path, 'the file has the form NAME: {FIELD: VALUE}');
  return Object.entries(content).map(([name, state]) => {
    if (!state || typeof state !== 'object') throw new FileProblem(file.path, `“${name}” has no content; write “${name}: {}”`);
    return [name, state as T];
  });
}

/** An edit that stores the text of a document in its own format. The server reports errors with their line. */
function setting(layer: Layer, { path, text }: SourceFile, base: number): Edit {
  const { format } = nameOf(path);
  if (format === 'properties') return { set_flat_content: { layer, properties: text, base } };
  if (format === 'env') return { set_flat_content: { layer, env: text, base } };
  try {
    // The server would not name the file. It also accepts comments and last commas.
    if (format === 'json' && !/\/[/*]|,\s*[\]}]/.test(text)) JSON.parse(text);
  } catch (error) {
    throw new FileProblem(path, error instanceof Error ? error.message : String(error));
  }
  return { set_content: { layer, [format]: text, base } };
}

const isSame = (one: Layer, other: Layer) => one.application === other.application && one.document === other.document && one.place === other.place;

function revisionOf({ documents }: Existing, layer: Layer): number {
  const listed = documents.flatMap((document) => document.layers).find((one) => isSame(one.layer, layer));
  return listed?.stamp?.revision ?? 0;
}

/** The edits that store single documents of one layer. The name of a document is that of its file. */
export function editsOfDocuments(files: readonly SourceFile[], application: string, place: string, existing: Existing): Edit[] {
  return files.map((file) => {
    const { name } = nameOf(file.path.split('/').at(-1) ?? '');
    // A file `.env` has no other name.
    const layer = { application, document: name || 'env', place };
    return setting(layer, file, revisionOf(existing, layer));
  });
}

interface BindingEntry {
  document?: string;
  layer?: string;
  schema?: string;
}

/** The edits that store everything in a directory, except its kill switches. */
export function editsOfDirectory(files: readonly SourceFile[], existing: Existing): Edit[] {
  const environments: Edit[] = [];
  const applications: Edit[] = [];
  const schemas: Edit[] = [];
  const bindings: Edit[] = [];
  const documents: Edit[] = [];
  const baseIn = (list: readonly { name: string; revision: number }[], name: string) => list.find((one) => one.name === name)?.revision ?? 0;

  for (const file of files) {
    const { name } = nameOf(file.path);
    const parts = name.split('/');
    const layer = layerOf(file);
    if (name === 'environments') {
      for (const [name, state] of entriesOf<NonNullable<Environment['state']>>(file)) {
        environments.push({ set_environment: { name, state, base: baseIn(existing.environments, name) } });
      }
    } else if (name === 'applications') {
      for (const [name, state] of entriesOf<NonNullable<Application['state']>>(file)) {
        applications.push({ set_application: { name, state, base: baseIn(existing.applications, name) } });
      }
    } else if (name === 'bindings') {
      for (const { document: bound, layer: place = 'defaults', schema } of readList(file) as BindingEntry[]) {
        const [application = '', document] = (bound ?? '').split('/');
        if (!document || !schema) throw new FileProblem(file.path, 'an entry has the form {document: APPLICATION/DOCUMENT, schema: SCHEMA}');
        bindings.push({ bind_schema: { layer: { application: application === '*' ? '' : application, document, place }, schema } });
      }
    } else if (parts[0] === 'schemas' && parts[1] && parts.length === 2) {
      schemas.push({ put_schema: { name: parts[1], yaml: file.text } });
    } else if (layer) {
      documents.push(setting(layer, file, revisionOf(existing, layer)));
    } else if (name !== KILL_SWITCHES) {
      throw new FileProblem(file.path, 'this file does not belong in a directory of configuration; see `meridian apply --help`');
    }
  }
  return [...environments, ...applications, ...schemas, ...bindings, ...documents];
}
