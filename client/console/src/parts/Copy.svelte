<!-- A button that copies a text. -->
<script lang="ts">
  import { Problem } from '../api/request';
  import Icon from './Icon.svelte';

  interface Props {
    text: string | (() => Promise<string>);
    /** What is copied, for example "command". */
    what: string;
    /** Whether the button says what it copies. */
    isNamed?: boolean;
  }
  const { text, what, isNamed = false }: Props = $props();
  let result = $state('');
  let timer: ReturnType<typeof setTimeout> | undefined;

  const SHOWN_MS = 1_500;
  const PROBLEM_SHOWN_MS = 6_000;

  function say(message: string, shownMs: number): void {
    clearTimeout(timer);
    result = message;
    timer = setTimeout(() => (result = ''), shownMs);
  }

  async function copy(): Promise<void> {
    let copied: string;
    try {
      copied = typeof text === 'string' ? text : await text();
    } catch (error) {
      say(Problem.from(error).message, PROBLEM_SHOWN_MS);
      return;
    }
    try {
      await navigator.clipboard.writeText(copied);
      say('Copied', SHOWN_MS);
    } catch {
      // Browsers allow it only with TLS or on localhost.
      say('Not allowed by the browser', PROBLEM_SHOWN_MS);
    }
  }
</script>

<button class={['button small', { quiet: !isNamed }]} type="button" onclick={copy} aria-label="Copy {what}" title="Copy {what}">
  <Icon name="copy" />{#if isNamed}Copy {what}{/if}
  <span aria-live="polite">{result}</span>
</button>

<style>
  span:empty {
    display: none;
  }
</style>
