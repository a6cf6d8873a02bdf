// Reading YAML files in the browser.

import { CORE_SCHEMA, legacyMapTag, loadAll, mergeTag, type Schema } from 'js-yaml';

/** Standard YAML with `<<`. Names of members that are not strings become strings. */
export const STANDARD = CORE_SCHEMA.withTags(mergeTag, legacyMapTag);

/** The content of a file; `undefined` if it is empty or has only comments, which `load` would reject. */
export function readYaml(text: string, schema: Schema = STANDARD): unknown {
  const [content, ...others] = loadAll(text, { schema });
  if (others.length > 0) throw new Error('the file has more than one YAML document');
  return content;
}
