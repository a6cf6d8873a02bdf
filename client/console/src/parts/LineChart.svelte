<!-- Values over time. `caption` says in words what the lines show, and the values must also be in a table. -->
<script module lang="ts">
  export interface Series {
    /** For the legend; without a name, there is none. */
    name?: string;
    look?: 'plain' | 'dashed' | 'dotted';
    /** In the order of the time. A gap in the values is one in the line. */
    points: readonly { at: number; value?: number | null | undefined }[];
  }
</script>

<script lang="ts">
  interface Props {
    series: readonly Series[];
    /** The values of the horizontal lines with a label. */
    lines: readonly { value: number; label: string }[];
    /** Times with a vertical line, and a letter above it that the page explains. */
    marks?: readonly { at: number; letter?: string }[];
    from: string;
    until: string;
    caption: string;
  }
  const { series, lines, marks = [], from, until, caption }: Props = $props();

  const WIDTH = 600;
  const HEIGHT = 180;
  const points = $derived(series.flatMap((one) => one.points));
  const values = $derived([...points.flatMap(({ value }) => value ?? []), ...lines.map((one) => one.value)]);
  const low = $derived(Math.min(...values));
  const high = $derived(Math.max(...values));
  const first = $derived(Math.min(...points.map(({ at }) => at)));
  const span = $derived(Math.max(Math.max(...points.map(({ at }) => at)) - first, 1));
  const x = (at: number) => ((WIDTH * (at - first)) / span).toFixed(1);
  const y = (value: number) => HEIGHT - 4 - ((HEIGHT - 8) * (value - low)) / Math.max(high - low, Number.MIN_VALUE);

  function path({ points: all }: Series): string {
    let isOpen = false;
    return all
      .map(({ at, value }) => {
        const step = value == null ? '' : `${isOpen ? 'L' : 'M'}${x(at)} ${y(value).toFixed(1)}`;
        isOpen = value != null;
        return step;
      })
      .join('');
  }

  /** A value between two gaps is part of no line, so it gets a dot: a line of no length with round ends. */
  function dots({ points: all }: Series): string {
    const isAlone = (place: number) => all[place - 1]?.value == null && all[place + 1]?.value == null;
    return all.map(({ at, value }, place) => (value != null && isAlone(place) ? `M${x(at)} ${y(value).toFixed(1)}h0` : '')).join('');
  }
</script>

<figure>
  {#if marks.some((mark) => mark.letter)}
    <div class="letters" aria-hidden="true">
      {#each marks as mark, place (place)}<span class="tag" style:left="{(100 * Number(x(mark.at))) / WIDTH}%">{mark.letter}</span>{/each}
    </div>
  {/if}
  <div class="plot">
    <svg viewBox="0 0 {WIDTH} {HEIGHT}" preserveAspectRatio="none" role="img" aria-label={caption}>
      {#each lines as line (line.value)}<path class="scale" d="M0 {y(line.value)}H{WIDTH}" />{/each}
      {#each marks as mark, place (place)}<path class="scale" d="M{x(mark.at)} 0V{HEIGHT}" />{/each}
      {#each series as one, place (place)}<path class={one.look} d={path(one)} /><path class="dots {one.look}" d={dots(one)} />{/each}
    </svg>
    <div class="labels muted" aria-hidden="true">
      {#each lines as line (line.value)}<span style:top="{(100 * y(line.value)) / HEIGHT}%">{line.label}</span>{/each}
    </div>
  </div>
  <p class="axis muted"><span>{from}</span><span>{until}</span></p>
  {#if series.some((one) => one.name)}
    <ul class="row" aria-hidden="true">
      {#each series as one (one.name)}<li><svg class="sample" viewBox="0 0 24 8"><path class={one.look} d="M0 4H24" /></svg> {one.name}</li>{/each}
    </ul>
  {/if}
</figure>

<style>
  figure {
    max-width: 840px;
    margin: 0;
  }

  .plot {
    display: grid;
    grid-template-columns: minmax(0, 1fr) 56px;
    gap: 8px;
  }

  svg {
    width: 100%;
    height: var(--chart-height, 180px);
    overflow: visible;
  }

  .sample {
    width: 24px;
    height: 8px;
  }

  path {
    fill: none;
    stroke: var(--link);
    stroke-width: 2;
    stroke-linecap: round;
    stroke-linejoin: round;
    vector-effect: non-scaling-stroke;
  }

  .dashed {
    stroke: var(--good);
    stroke-dasharray: 4 5;
  }

  .dotted {
    stroke: var(--warning);
    stroke-width: 1;
    stroke-dasharray: 1 3;
  }

  .dots {
    stroke-width: 7;
    stroke-dasharray: none;
  }

  .scale {
    stroke: color-mix(in srgb, var(--control) 60%, transparent);
    stroke-width: 1;
    stroke-dasharray: 2 4;
  }

  .labels {
    position: relative;
  }

  .labels span {
    position: absolute;
    transform: translateY(-50%);
    white-space: nowrap;
  }

  .letters {
    position: relative;
    height: 20px;
    margin-right: 64px;
  }

  .letters span {
    position: absolute;
    padding: 0 5px;
    background: var(--panel);
    font-weight: 600;
    transform: translateX(-50%);
  }

  .axis {
    display: flex;
    justify-content: space-between;
    margin-right: 64px;
  }
</style>
