package io.meridian.config;

import java.io.IOException;
import java.net.URI;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashSet;
import java.util.List;
import java.util.Set;

/** The open connections of a client. Some idle ones are kept for the next requests. */
final class ConnectionPool {
  private static final int IDLE_MAX = 8;

  private final Deque<Connection> idle = new ArrayDeque<>();
  private final Set<Connection> open = new HashSet<>();
  private boolean isClosed;

  /** Returns a connection with a time limit; a new one if {@code isNew}. */
  Connection take(URI endpoint, Credentials.Snapshot used, boolean isNew, long millis) throws IOException {
    synchronized (this) {
      if (isClosed) {
        throw MeridianException.closed();
      }
      for (Connection found : isNew ? List.<Connection>of() : idleTo(endpoint)) {
        idle.remove(found);
        if (found.credentials == used.generation() && !found.isIdleTooLong()) {
          found.limit(millis);
          return found;
        }
        discard(found);
      }
    }
    Connection opened = new Connection(endpoint, used.tls(), used.generation(), millis);
    synchronized (this) {
      open.add(opened);
      if (isClosed) {
        opened.close();
      }
    }
    return opened;
  }

  synchronized void release(Connection connection) {
    if (connection.isReusable() && !isClosed) {
      idle.push(connection);
      if (idle.size() > IDLE_MAX) {
        // The oldest one may lead to a member that is no longer used.
        discard(idle.removeLast());
      }
    } else {
      discard(connection);
    }
  }

  synchronized void discard(Connection connection) {
    open.remove(connection);
    connection.close();
  }

  synchronized void forgetIdle(URI endpoint) {
    List<Connection> found = idleTo(endpoint);
    found.forEach(this::discard);
    idle.removeAll(found);
  }

  private List<Connection> idleTo(URI endpoint) {
    return idle.stream().filter(connection -> connection.endpoint.equals(endpoint)).toList();
  }

  /** Closes all connections, also those that are being read. */
  synchronized void close() {
    isClosed = true;
    open.forEach(Connection::close);
    open.clear();
    idle.clear();
  }
}
