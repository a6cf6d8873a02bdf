<!-- The switch of a flag. Pressing it changes nothing yet: it opens the dialog with the effect. -->
<script lang="ts">
  interface Props {
    label: string;
    isEnabled: boolean;
    /** Whether nobody gets the feature. */
    isInactive: boolean;
    canPress: boolean;
    onpress: () => void;
  }
  const { label, isEnabled, isInactive, canPress, onpress }: Props = $props();

  const isIdle = $derived(isEnabled && isInactive);
  const title = $derived(isIdle ? 'Enabled, but off for everybody' : isEnabled ? 'Enabled' : 'Disabled');
</script>

<button type="button" role="switch" class:isIdle aria-checked={isEnabled} aria-label={label} {title} disabled={!canPress} onclick={onpress}><span></span></button>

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

  /* Neither on, nor disabled: pressing it still stops the flag. */
  .isIdle[aria-checked] span {
    justify-content: center;
    background: none;
    box-shadow: inset 0 0 0 1px var(--control);
  }

  .isIdle span::before {
    background: var(--control);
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
