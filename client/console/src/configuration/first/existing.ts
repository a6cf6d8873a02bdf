// What an import or an export finds in the store.

import { ALL, readApplications, readDocuments, readEnvironments } from '../../api/configuration';
import type { Api } from '../../api/description';
import { get, path } from '../../api/request';
import { type Existing, FileProblem, type SourceFile } from './files';
import { entryOf, type KillSwitch, killSwitchesOf } from './killSwitches';

/** Leaves some of the browser's six connections to the rest of the page. */
const REQUESTS = 4;

/** Calls `read` for each item, a few at a time. The results have the order of the items. */
export async function readEach<T, R>(items: readonly T[], read: (item: T) => Promise<R>): Promise<R[]> {
  const results: R[] = [];
  const rest = items.entries();
  const work = async () => {
    for (const [index, item] of rest) results[index] = await read(item);
  };
  await Promise.all(Array.from({ length: REQUESTS }, work));
  return results;
}

export async function readExisting(signal: AbortSignal): Promise<Existing> {
  const [environments, applications, documents] = await Promise.all([readEnvironments(signal), readApplications(signal), readDocuments(signal)]);
  return { environments, applications, documents };
}

/** The kill switches of those applications that are wanted. `*` stands for the shared layers. */
export async function readKillSwitches({ applications }: Existing, signal: AbortSignal, isWanted = (_name: string) => true): Promise<KillSwitch[]> {
  const names = [ALL, ...applications.map(({ name }) => name)].filter(isWanted);
  const pages = await readEach(names, (name) => get<Api['ReadObjectsResponse']>(path`/v1/applications/${name}/objects`, { signal }));
  return pages.flatMap(({ objects }) => objects.flatMap(({ stops }) => stops.map(entryOf)));
}

/** What exists, with the kill switches of the applications for which a directory lists some. */
export async function readExistingFor(directory: readonly SourceFile[], signal: AbortSignal): Promise<Existing & { killSwitches: KillSwitch[] }> {
  const existing = await readExisting(signal);
  try {
    const listed = new Set(killSwitchesOf(directory).map(({ application }) => application));
    return { ...existing, killSwitches: await readKillSwitches(existing, signal, (name) => listed.has(name)) };
  } catch (error) {
    // The conversion of the files reports it.
    if (error instanceof FileProblem) return { ...existing, killSwitches: [] };
    throw error;
  }
}
