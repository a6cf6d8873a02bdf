package io.meridian.config;

import java.util.Optional;

/**
 * The result of {@link KeyValues#compareAndSwap}.
 *
 * @param swapped whether the value was written
 * @param current the key afterwards; empty if it does not exist. Its revision is the one for the next attempt
 */
public record Swap(boolean swapped, Optional<KeyEntry> current) {}
