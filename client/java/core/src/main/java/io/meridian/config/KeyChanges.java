package io.meridian.config;

import java.util.List;

/**
 * A batch of a {@link KeyWatch}.
 *
 * @param revision save it after you have processed the events, and pass it to the next watch as it is
 * @param events those of one or more whole revisions, in order; none if only the revision has advanced
 */
public record KeyChanges(long revision, List<KeyEvent> events) {}
