package io.meridian.config;

import java.io.IOException;
import java.net.SocketTimeoutException;
import java.net.URI;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/**
 * The open connections of a client. A connection is opened only if none to its member is idle, so
 * the limits of the requests in flight also limit the connections.
 */
final class ConnectionPool {
  /** The calls that need a connection to one member. Guarded by the pool. */
  private static final class Demand {
    int connecting;

    /** Each one receives a released connection, or null for its turn to connect. */
    final Deque<CompletableFuture<Connection>> waiting = new ArrayDeque<>();
  }

  private static final int IDLE_MAX = Admission.CALLS_MAX + Members.RESERVED_MAX;

  /** More handshakes at once would slow each other down until all of them time out. */
  private static final int HANDSHAKES_MAX = 4;

  private final Deque<Connection> idle = new ArrayDeque<>();
  private final Set<Connection> open = new HashSet<>();
  private final Map<URI, Demand> demands = new HashMap<>();
  private boolean isClosed;

  /**
   * Returns a connection whose reads end at the deadline.
   *
   * @param isNew replaces an idle connection, because the member may have closed it
   * @param isReserved connects without waiting for the handshakes of calls
   */
  Connection take(URI endpoint, Credentials.Snapshot used, boolean isNew, boolean isReserved, Deadline deadline) throws IOException {
    Demand demand;
    CompletableFuture<Connection> turn = null;
    synchronized (this) {
      if (isClosed) {
        throw MeridianException.closed();
      }
      Connection found = takeIdle(endpoint, used);
      if (found != null && !isNew) {
        found.limit(deadline.leftMillis());
        return found;
      } else if (found != null) {
        discard(found);
      }

      demand = isReserved ? new Demand() : demands.computeIfAbsent(endpoint, unknown -> new Demand());
      if (demand.connecting < HANDSHAKES_MAX) {
        demand.connecting++;
      } else {
        turn = new CompletableFuture<>();
        demand.waiting.add(turn);
      }
    }

    Connection released = turn == null ? null : await(demand, turn, deadline);
    if (released == null) {
      return connect(endpoint, used, demand, deadline);
    }
    if (released.credentials < used.generation()) {
      discard(released);
      return take(endpoint, used, isNew, isReserved, deadline);
    }
    released.limit(deadline.leftMillis());
    return released;
  }

  private Connection takeIdle(URI endpoint, Credentials.Snapshot used) {
    for (Iterator<Connection> newest = idle.iterator(); newest.hasNext(); ) {
      Connection found = newest.next();
      if (found.endpoint.equals(endpoint)) {
        newest.remove();
        if (found.credentials == used.generation() && !found.isIdleTooLong()) {
          return found;
        }
        discard(found);
      }
    }
    return null;
  }

  private Connection await(Demand demand, CompletableFuture<Connection> turn, Deadline deadline) throws IOException {
    try {
      return turn.get(deadline.leftMillis(), TimeUnit.MILLISECONDS);
    } catch (ExecutionException failure) {
      throw (IOException) failure.getCause();
    } catch (InterruptedException interrupted) {
      // Like a read of a socket, the wait continues and keeps the interrupt status.
      try {
        return await(demand, turn, deadline);
      } finally {
        Thread.currentThread().interrupt();
      }
    } catch (TimeoutException late) {
      synchronized (this) {
        if (demand.waiting.remove(turn)) {
          throw new SocketTimeoutException("no connection in time");
        }
      }
      // Its turn has come meanwhile.
      return await(demand, turn, deadline);
    }
  }

  private Connection connect(URI endpoint, Credentials.Snapshot used, Demand demand, Deadline deadline) throws IOException {
    Connection opened = null;
    IOException failure = null;
    try {
      opened = new Connection(endpoint, used.tls(), used.generation(), deadline.leftMillis());
      return opened;
    } catch (IOException error) {
      failure = error;
      throw error;
    } finally {
      connected(demand, opened, failure);
    }
  }

  /** Ends a handshake. After a failure, the waiting calls go to another member instead of repeating it. */
  private synchronized void connected(Demand demand, Connection opened, IOException failure) {
    if (opened != null) {
      open.add(opened);
      if (isClosed) {
        opened.close();
      }
    }

    while (failure != null && !demand.waiting.isEmpty()) {
      demand.waiting.remove().completeExceptionally(failure);
    }
    if (demand.waiting.isEmpty()) {
      demand.connecting--;
    } else {
      demand.waiting.remove().complete(null);
    }
  }

  synchronized void release(Connection connection) {
    if (!connection.isReusable() || isClosed) {
      discard(connection);
      return;
    }
    Demand demand = demands.get(connection.endpoint);
    if (demand != null && !demand.waiting.isEmpty()) {
      demand.waiting.remove().complete(connection);
      return;
    }

    idle.push(connection);
    // The oldest ones remain from a burst, or lead to a member that is no longer used.
    while (idle.size() > IDLE_MAX || !idle.isEmpty() && idle.getLast().isIdleTooLong()) {
      discard(idle.removeLast());
    }
  }

  synchronized void discard(Connection connection) {
    open.remove(connection);
    connection.close();
  }

  synchronized void forgetIdle(URI endpoint) {
    List<Connection> found = idle.stream().filter(connection -> connection.endpoint.equals(endpoint)).toList();
    found.forEach(this::discard);
    idle.removeAll(found);
  }

  /** Closes all connections, also those that are being read. */
  synchronized void close() {
    isClosed = true;
    open.forEach(Connection::close);
    open.clear();
    idle.clear();
    for (Demand demand : demands.values()) {
      demand.waiting.forEach(turn -> turn.completeExceptionally(new IOException("the client is closed")));
      demand.waiting.clear();
    }
  }
}
