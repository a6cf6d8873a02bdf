package io.meridian.config;

import java.util.List;

/**
 * The changes of watched keys since the last batch. The changes of one revision are never divided.
 *
 * @param snapshot all keys after the changes
 * @param events in the order of their revisions; after a reset, in the order of their keys
 * @param reset whether the single changes are unknown. The events are then the differences from what the callback has seen
 * @param reason of a reset: a constant of {@link ResetReason}; otherwise empty
 */
public record KeyBatch(KeySnapshot snapshot, List<KeyEvent> events, boolean reset, String reason) {
  /** The revision after the changes. */
  public long revision() {
    return snapshot.revision();
  }
}
