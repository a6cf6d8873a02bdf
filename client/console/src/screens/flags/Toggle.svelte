<!-- The switch of a flag: whether anybody gets the feature. Pressing it changes nothing yet: it opens the dialog with the effect. -->
<script lang="ts">
  interface Props {
    label: string;
    isOn: boolean;
    canPress: boolean;
    onpress: () => void;
  }
  const { label, isOn, canPress, onpress }: Props = $props();
</script>

<button type="button" role="switch" aria-checked={isOn} aria-label={label} title={isOn ? 'Turn off…' : 'Turn on…'} disabled={!canPress} onclick={onpress}><span></span></button>

<style>
  /* The target is higher than the track, without moving the text beside it. */
  button {
    display: flex;
    flex: none;
    align-items: center;
    height: var(--target-small);
    margin-block: calc((20px - var(--target-small)) / 2);
    padding: 0;
    border: 0;
    background: none;
    cursor: pointer;
  }

  span {
    display: flex;
    width: 28px;
    padding: 2px;
    border-radius: 12px;
    background: var(--control);
  }

  span::before {
    content: '';
    width: 12px;
    height: 12px;
    border-radius: 50%;
    background: var(--panel);
  }

  [aria-checked='true'] span {
    justify-content: end;
    background: var(--good);
  }

  button:disabled {
    opacity: 0.5;
    cursor: default;
  }

  @media (pointer: coarse) {
    span {
      width: 40px;
    }

    span::before {
      width: 18px;
      height: 18px;
    }
  }

  @media (forced-colors: active) {
    span,
    span::before {
      outline: 1px solid;
    }
  }
</style>
