package io.meridian.config;

import java.time.Instant;
import java.util.Optional;

/**
 * A write or a deletion of a key.
 *
 * @param revision that of the change
 * @param entry empty for a deletion
 * @param time empty if it is not recorded
 * @param author such as {@code user:ann}; empty if it is not recorded, or the caller lacks read_meta on the key
 */
public record KeyVersion(long revision, Optional<KeyEntry> entry, Optional<Instant> time, Optional<String> author) {}
