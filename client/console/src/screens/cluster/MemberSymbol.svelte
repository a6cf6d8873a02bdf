<!-- A member as a symbol. The leader is filled and has a star, a learner is dashed, and one that does not answer is crossed out. -->
<script lang="ts">
  import type { Member } from '../../api/cluster';

  const { member, isLeader }: { member: Member; isLeader: boolean } = $props();

  const STAR = 'M24 14.5l2.9 6 6.6.9-4.8 4.6 1.2 6.5-5.9-3.1-5.9 3.1 1.2-6.5-4.8-4.6 6.6-.9z';
  const CROSS = 'M18 18l12 12M30 18L18 30';
  const STORE = 'M17 18.5c0-3.3 14-3.3 14 0s-14 3.3-14 0v11c0 3.3 14 3.3 14 0v-11M17 24c0 3.3 14 3.3 14 0';
</script>

<svg viewBox="0 0 48 48" class={{ isLeader, isLearner: member.role === 'ROLE_LEARNER', isSilent: !member.answered }} aria-hidden="true">
  {#if isLeader}<circle class="halo" cx="24" cy="24" r="24" />{/if}
  <circle class="body" cx="24" cy="24" r="19" />
  <path d={isLeader ? STAR : member.answered ? STORE : CROSS} />
</svg>

<style>
  svg {
    flex: none;
    width: 48px;
    height: 48px;
    fill: none;
    stroke: var(--muted);
    stroke-width: 1.5;
    stroke-linecap: round;
    stroke-linejoin: round;
  }

  .body {
    fill: var(--panel);
  }

  .halo {
    fill: color-mix(in srgb, var(--link) 20%, transparent);
  }

  .isLeader {
    fill: var(--on-link);
    stroke: none;
  }

  .isLeader .body {
    fill: var(--link);
  }

  .isLearner .body {
    stroke-dasharray: 3 4.46;
  }

  .isSilent {
    stroke: var(--bad);
    stroke-width: 2;
  }
</style>
