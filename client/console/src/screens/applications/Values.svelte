<!-- The values of a document of an application, with a column for each environment. -->
<script lang="ts">
  import { type Explained, type Leaf, readExplained } from '../../api/configuration';
  import { Problem } from '../../api/request';
  import { Resource } from '../../api/resource.svelte';
  import { visible } from '../../parts/format';
  import { router } from '../../router.svelte';
  import { readEach } from '../flags/state';

  interface Props {
    application: string;
    document: string;
    /** The environments; the defaults are the empty name. */
    columns: readonly string[];
    /** Whether the user may read the document in each of them. */
    readable: readonly boolean[];
  }
  const { application, document, columns, readable }: Props = $props();

  /** The others are on the screen of the document. */
  const SHOWN = 12;
  /** More are read, so that a value which one environment lacks is not simply beyond the end. */
  const READ = 100;
  const VALUE_CHARS = 60;

  // Equal lists must not read the document again.
  const asked = $derived(JSON.stringify([application, document, columns.filter((_, place) => readable[place])]));
  const explained = new Resource(() => {
    const [app, doc, environments] = JSON.parse(asked) as [string, string, string[]];
    return async (signal) => {
      const read = (environment: string) =>
        readExplained(app, doc, { environment }, signal, { limit: READ }).catch((error: unknown) => {
          // The document can be missing or invalid in some environments.
          if (error instanceof Problem && !error.isTemporary) return error;
          throw error;
        });
      const found = await readEach(environments, read);
      return new Map(environments.map((name, place) => [name, found[place]]));
    };
  }, ['config']);

  const documents = $derived([...(explained.data?.values() ?? [])].filter((one): one is Explained => !!one && !(one instanceof Problem)));
  const paths = $derived([...new Set(documents.flatMap(({ leaves }) => leaves.map(({ path }) => path)))].sort());

  /** The value in a column, or why there is none. */
  function cellOf(path: string, column: string): Leaf | string {
    const found = explained.data?.get(column);
    if (!found) return 'hidden';
    if (found instanceof Problem) return found.status === 404 ? 'none' : 'not readable';
    const leaf = found.leaves.find((one) => one.path === path);
    if (leaf?.value !== undefined) return leaf;
    return leaf || found.leaves.length >= found.count ? 'none' : '…';
  }

  const placeOf = ({ said }: Leaf) => said.findLast(({ counts }) => counts)?.layer.place ?? 'defaults';
  /** Equal masks would suggest equal secrets. */
  const textOf = ({ reference, value }: Leaf) => (reference.includes('${secret:') ? JSON.stringify(reference) : value);
  const short = (value = '') => visible(value.length > VALUE_CHARS ? `${value.slice(0, VALUE_CHARS)}…` : value);
  const address = (more: Record<string, string> = {}) => router.to('documents', { app: application, doc: document, ...more });
</script>

<tbody>
  {#each paths.slice(0, SHOWN) as path (path)}
    <tr>
      <td class="mono data"><span class="muted">{document}</span>{visible(path)}</td>
      {#each columns as column (column)}
        {const leaf = $derived(cellOf(path, column))}
        <td class="data">
          {#if typeof leaf === 'string'}<span class="muted">{leaf}</span>
          {:else}
            {const isOwn = $derived(placeOf(leaf) === (column ? `environment/${column}` : 'defaults'))}
            <a class={['mono', { strong: isOwn, muted: !isOwn }]} title="Set in {placeOf(leaf)}" href={address({ env: column, path })}>{short(textOf(leaf))}</a>
          {/if}
        </td>
      {/each}
    </tr>
  {/each}
  {#if explained.problem}
    <tr><td colspan={columns.length + 1} class="muted data">{document}: {explained.problem.message}</td></tr>
  {:else if paths.length > SHOWN}
    <tr><td colspan={columns.length + 1}><a class="data" href={address()}>All values of {document}</a></td></tr>
  {/if}
</tbody>
