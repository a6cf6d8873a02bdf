package io.meridian.config;

import io.meridian.config.Claim.Step;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.BiPredicate;

/** Sends the steps of a registrar, and has their leases. Only the thread of the registrar uses it. */
final class ClaimSteps {
  /** Selects a lease. The claim is null for one that registrations share. */
  private record Use(long seconds, Claim claim) {}

  /** Limits the leases that the client recognises as its own after their loss. */
  private static final int OWN_LEASES_MAX = 1_024;

  private final MeridianClient client;
  private final Registrar registrar;
  private final Map<Use, LeaseKeeper> leases = new HashMap<>();
  private final Deque<Long> ownLeases = new ArrayDeque<>();

  ClaimSteps(MeridianClient client, Registrar registrar) {
    this.client = client;
    this.registrar = registrar;
  }

  /** Throws if members do not answer. Permanent errors belong to single keys. */
  void take(List<Step> steps) {
    List<Step> together = new ArrayList<>();
    // All keys would get the same refusal.
    Map<Long, MeridianException> refusals = new HashMap<>();
    for (Step step : steps) {
      if (step.owner() == null && (step.isBlind() || step.claim().lease == null)) {
        // The key ends with its own lease, or was never sent.
        revoke((use, lease) -> use.claim() == step.claim());
        finish(step, true, null);
      } else if (step.owner() == null) {
        together.add(step);
      } else if (refusals.containsKey(step.owner().seconds)) {
        refuse(step, refusals.get(step.owner().seconds));
      } else {
        try {
          Step leased = step.with(leaseFor(step), step.isBlind());
          if (step.isBlind()) {
            writeBlind(leased);
          } else {
            together.add(leased);
          }
        } catch (MeridianException error) {
          refuse(step, error);
          refusals.put(step.owner().seconds, error);
        }
      }
    }
    if (!together.isEmpty()) {
      send(together);
    }
  }

  /** Writes a key that the caller may not read, once for each lease and value. */
  private void writeBlind(Step step) {
    try {
      new KeyWrites(client.members()).put(step.claim().key, step.owner().value, step.lease().id);
      finish(step, true, null);
    } catch (MeridianException error) {
      refuse(step, error);
    }
  }

  /** Takes steps in one transaction, and one by one if members refuse that. */
  private void send(List<Step> steps) {
    Request request =
        Request.json("POST", "/v3/kv/txn", Map.of("success", steps.stream().map(step -> Map.of("request_txn", step.transaction())).toList()));
    List<String> responses;
    try {
      responses = Json.items(client.members().send(request, Members.REQUEST_MILLIS).fields().get("responses"));
    } catch (MeridianException error) {
      handle(steps, error);
      return;
    }
    for (int at = 0; at < steps.size(); at++) {
      Map<String, String> result = Json.members(Json.members(responses.get(at)).get("response_txn"));
      boolean isChanged = "true".equals(result.get("succeeded"));
      String read = isChanged ? null : Json.members(Json.items(result.get("responses")).get(0)).get("response_range");
      finish(steps.get(at), isChanged, Json.items(Json.membersOrNone(read).get("kvs")).stream().map(KeyEntry::of).findFirst().orElse(null));
    }
  }

  private void handle(List<Step> steps, MeridianException error) {
    Step first = steps.get(0);
    boolean isLeaseGone = error.code().equals(LeaseKeeper.NOT_FOUND) && steps.stream().allMatch(step -> step.lease() == first.lease());
    if (error.isLasting() && steps.size() > 1 && error.status() != 401 && !isLeaseGone) {
      steps.forEach(step -> send(List.of(step)));
    } else if (error.status() == 403 && first.owner() != null && !mayRead(first.claim().key)) {
      // A comparison needs the permission to read.
      take(List.of(first.with(null, true)));
    } else {
      steps.forEach(step -> refuse(step, error));
    }
  }

  private boolean mayRead(KeyRange key) {
    try {
      KeyPage.read(client.members(), key, Map.of("count_only", true));
      return true;
    } catch (MeridianException error) {
      if (!error.isLasting()) {
        throw error;
      }
      return false;
    }
  }

  private void finish(Step step, boolean isChanged, KeyEntry found) {
    synchronized (registrar) {
      if (step.claim().finish(step, isChanged, found, found != null && ownLeases.contains(found.lease()))) {
        registrar.forget(step.claim());
      }
      registrar.wake();
    }
  }

  /** Records a permanent error, and throws all others. */
  private void refuse(Step step, MeridianException error) {
    if (!error.isLasting() && !error.code().equals(MeridianException.INVALID_SETTINGS)) {
      throw error;
    }
    boolean isLeaseGone = step.lease() != null && error.code().equals(LeaseKeeper.NOT_FOUND);
    revoke((use, lease) -> isLeaseGone && lease == step.lease());
    synchronized (registrar) {
      if (isLeaseGone) {
        step.claim().isDue = true;
      } else if (step.owner() == null && step.claim().owner == null && error.status() == 403) {
        // The key was never written, or its lease cannot be renewed any more.
        registrar.forget(step.claim());
      } else {
        step.claim().refuse(step, error);
      }
      registrar.wake();
    }
  }

  /** Returns the lease for a step, which is new after a loss. */
  private LeaseKeeper leaseFor(Step step) {
    Use use = new Use(step.owner().seconds, step.isBlind() ? step.claim() : null);
    LeaseKeeper lease = leases.get(use);
    if (lease == null || lease.hasEnded()) {
      lease = LeaseKeeper.grant(client, use.seconds());
      client.keyTasks().start("meridian-lease", lease);
      leases.put(use, lease);
      ownLeases.addFirst(lease.id);
      if (ownLeases.size() > OWN_LEASES_MAX) {
        ownLeases.removeLast();
      }
    }
    synchronized (registrar) {
      step.claim().use(lease);
    }
    return lease;
  }

  void revokeAllBut(Set<Long> used) {
    revoke((use, lease) -> !used.contains(lease.id));
  }

  private void revoke(BiPredicate<Use, LeaseKeeper> isSelected) {
    for (Use use : List.copyOf(leases.keySet())) {
      if (isSelected.test(use, leases.get(use))) {
        leases.remove(use).close(Deadline.after(Members.ATTEMPT_MILLIS));
      }
    }
  }
}
