// `kill-switches.yaml` of an exported directory, as `meridian export` writes it. No file of a layer contains a kill switch, so this one
// lists the values that have the same effect in another tenant.

import { dump } from 'js-yaml';

import { ALL, type Edit, type Layer, membersOf } from '../../api/configuration';
import type { Api } from '../../api/description';
import { isJson, RawJson, read, write } from '../../api/json';
import { FileProblem, KILL_SWITCHES, layerOf, nameOf, readList, type SourceFile } from './files';
import { isObject, valueAt, valuesOf, withValue } from './values';

const FLAGS = 'flags';
const PURPOSE = `# Written by \`meridian export\`. In another tenant, \`meridian apply\` adds these values to the layers,
# so that the same flags are off. In the exported tenant, only \`apply --overwrite\` uses this file.
`;

interface Place {
  /** `*` for all applications. */
  application: string;
  layer: string;
}

interface EntryValue extends Place {
  path: string;
  /** As text, so that no parser changes a number. */
  json: string;
}

/** An entry of the file. */
export interface KillSwitch extends Place {
  flag: string;
  /** The change that has made it. */
  change: string;
  values: EntryValue[];
  /** No values for files have its effect, so the only value is the edit that makes a kill switch. */
  needs_kill_switch?: boolean;
}

const placeOf = (layer: Layer | undefined): Place => ({ application: layer?.application || ALL, layer: layer?.place ?? '' });
const layerAt = ({ application, layer }: Place): Layer => ({ application: application === ALL ? '' : application, document: FLAGS, place: layer });
const keyOf = ({ application, layer }: Place) => `${application} ${layer}`;

export function entryOf({ layer, flag, change, values, needs_kill_switch }: Api['FlagStop']): KillSwitch {
  const { application, layer: place } = placeOf(layer);
  const listed = values.map((one) => ({ ...placeOf(one.layer), path: one.path, json: String(one.value) }));
  return { application, flag, layer: place, change, values: listed, ...(needs_kill_switch && { needs_kill_switch }) };
}

/** The file, unless no kill switch has an effect. */
export function fileOfKillSwitches(all: readonly KillSwitch[]): SourceFile | undefined {
  const entries = all.filter(({ values }) => values.length > 0);
  return entries.length > 0 ? { path: `${KILL_SWITCHES}.yaml`, text: PURPOSE + dump(entries) } : undefined;
}

function isEntry(entry: unknown): entry is KillSwitch {
  const hasTexts = (one: unknown, ...names: string[]) => ['application', 'layer', ...names].every((name) => typeof valueAt(one, [name]) === 'string');
  if (!hasTexts(entry, 'flag', 'change')) return false;
  const { flag, values } = entry as KillSwitch;
  const isOfFlag = ([section, name, field]: string[]) => section === FLAGS && name === flag && field !== undefined;
  return Array.isArray(values) && values.every((one) => hasTexts(one, 'path', 'json') && isJson(one.json) && isOfFlag(membersOf(one.path)));
}

/** The kill switches that a directory lists. */
export function killSwitchesOf(files: readonly SourceFile[]): KillSwitch[] {
  const file = files.find(({ path }) => nameOf(path).name === KILL_SWITCHES);
  if (!file) return [];
  const entries = readList(file);
  if (entries.every(isEntry)) return entries;
  throw new FileProblem(file.path, `entry ${entries.findIndex((one) => !isEntry(one)) + 1} is invalid; export the tenant again`);
}

/** Whether a kill switch of the tenant has the effect of a listed one. */
function covers(own: KillSwitch, listed: KillSwitch): boolean {
  const effectOf = ({ values }: KillSwitch) => JSON.stringify(values.map((one) => [keyOf(one), one.path, one.json]));
  return keyOf(own) === keyOf(listed) && own.flag === listed.flag && (own.change === listed.change || effectOf(own) === effectOf(listed));
}

/**
 * The edits that turn the listed flags off. They follow those that store the files. `present` are the kill switches of the tenant.
 *
 * Each edit sets the whole definition of a flag in a layer. An edit of only `enabled` would make a new kill switch, which also covers
 * the children that the exported one has spared. It is the last resort, for an entry that needs it
 * and for a file that only the server can parse.
 */
export function editsOfKillSwitches(files: readonly SourceFile[], present: readonly KillSwitch[]): Edit[] {
  const missing = killSwitchesOf(files).filter((listed) => !present.some((own) => covers(own, listed)));
  if (missing.length === 0) return [];

  const layers = files.flatMap((file) => {
    const layer = layerOf(file);
    return layer?.document === FLAGS ? [{ ...placeOf(layer), text: file.text, content: valuesOf(file) }] : [];
  });
  const contents = new Map(layers.map((one) => [keyOf(one), one.content]));

  // Somebody can have removed the flag from the files since the export.
  const isDefined = ({ application, flag, values }: KillSwitch) =>
    values.some(({ path }) => membersOf(path)[2] === 'variants') ||
    layers
      .filter((one) => one.application === application || [one.application, application].includes(ALL))
      .some(({ text, content }) => (content ? valueAt(content, [FLAGS, flag]) !== undefined || typeof valueAt(content, [FLAGS]) === 'string' : text.includes(flag)));

  const edits = new Map<string, Edit>();
  const set = (at: Place, path: string, json: string) => edits.set(`${keyOf(at)} ${path}`, { set_path: { layer: layerAt(at), path, value: new RawJson(json) } });
  for (const { flag, values, needs_kill_switch } of missing.filter(isDefined)) {
    for (const value of values) {
      const before = contents.has(keyOf(value)) ? contents.get(keyOf(value)) : {};
      if (isObject(before) && !needs_kill_switch) {
        const after = withValue(before, membersOf(value.path), read(value.json));
        contents.set(keyOf(value), after);
        set(value, value.path.split('/', 3).join('/'), write(valueAt(after, [FLAGS, flag])));
      } else set(value, value.path, value.json);
    }
  }
  return [...edits.values()];
}
