package io.github.stilelock.internal;

import static io.github.stilelock.internal.Timers.SECOND;
import static java.util.Objects.requireNonNull;

import java.lang.System.Logger.Level;
import org.jspecify.annotations.Nullable;

/** An address in the rotation, with at most one connection: SPEC.md 13.2, 13.5 and 13.8. */
final class Endpoint {
  private static final long RECONNECT_EVERY = 3 * SECOND;
  private static final long DIAL_ON_DEMAND = SECOND;
  private static final long KEEP_UNLISTED = 30 * SECOND;

  final Address address;

  /** Whether the user gave the address, as opposed to a redirect. */
  final boolean listed;

  private final Machine machine;
  private final Timers.Timer reconnect;
  private final Timers.Timer backoff;
  private final Timers.Timer dialTimeout;
  private final Timers.Timer retirement;
  private @Nullable Connection connection;
  private boolean dialling;
  private boolean spare;
  private String failure = "no connection yet";
  private String lastWarning = "";
  private int failures;
  private long dialledAt;
  private long backoffUntil;
  private long lastDial;

  Endpoint(Machine machine, Address address, boolean listed) {
    this.machine = machine;
    this.address = address;
    this.listed = listed;
    this.reconnect = machine.timers.create(this::connect);
    this.backoff = machine.timers.create(this::demand);
    this.dialTimeout = machine.timers.create(this::dialTimedOut);
    this.retirement = machine.timers.create(this::retire);
  }

  /** Returns the connection if its hello was answered. */
  @Nullable Connection live() {
    return connection != null && connection.state() == Connection.State.LIVE ? connection : null;
  }

  /** Returns the connection if it is live and not silent. */
  @Nullable Connection usable() {
    return connection != null && connection.isUsable() ? connection : null;
  }

  /** Whether the server redirected, so that it is asked only if no other serves. */
  boolean isSpare() {
    return spare;
  }

  /** Whether a dial has ended since {@link Rotation#dialsEnded} had this value. */
  boolean wasDialledSince(long dialsEnded) {
    return lastDial > dialsEnded;
  }

  /** Dials in the background. */
  void connect(long now) {
    dial(RECONNECT_EVERY, now);
  }

  /** Dials for a call that waits, unless there is a connection. */
  void demand(long now) {
    if (live() != null) {
      return;
    }
    if (connection != null) {
      dialTimeout.setNoLaterThan(now + DIAL_ON_DEMAND);
    } else if (now < backoffUntil) {
      backoff.setNoLaterThan(backoffUntil);
    } else {
      dial(DIAL_ON_DEMAND, now);
    }
  }

  private void dial(long timeout, long now) {
    reconnect.stop();
    backoff.stop();
    dialledAt = now;
    dialTimeout.set(now + timeout);
    connection = new Connection(machine, this);
    dialling = true;
    machine.dials.add(connection);
  }

  private void dialTimedOut(long now) {
    boolean greeting = requireNonNull(connection).state() == Connection.State.GREETING;
    connection.fail(greeting ? "connected, but the hello timed out" : "connect timed out", now);
  }

  void connected() {
    machine.log(lastDial == 0 ? Level.DEBUG : Level.INFO, address + ": connected");
    endDial();
    failures = 0;
    lastWarning = "";
    promote();
  }

  void disconnected(String reason, boolean heardFrom, long now) {
    connection = null;
    failure = reason;
    if (dialling) {
      warn("cannot connect: " + reason);
      endDial();
      backoffUntil = now + Backoff.after(failures++);
    } else {
      warn("connection lost: " + reason);
    }
    scheduleRetirement(now);
    long pause = (long) (RECONNECT_EVERY * (0.9 + 0.2 * machine.random.nextDouble()));
    reconnect.set((heardFrom ? now : dialledAt) + pause);
  }

  private void endDial() {
    dialling = false;
    dialTimeout.stop();
    lastDial = ++machine.rotation.dialsEnded;
  }

  /** The server is new, or a redirect names it. */
  void promote() {
    spare = false;
    if (live() != null) {
      retirement.stop();
    }
  }

  /** The server redirected. */
  void demote(long now) {
    spare = true;
    scheduleRetirement(now);
  }

  private void scheduleRetirement(long now) {
    if (!listed) {
      retirement.setNoLaterThan(now + KEEP_UNLISTED);
    }
  }

  private void retire(long now) {
    machine.rotation.remove(this);
    if (connection != null) {
      connection.fail("the address is not listed and has not served for 30 seconds", now);
    }
    reconnect.stop();
    backoff.stop();
    retirement.stop();
    machine.connectionsChanged(now);
  }

  /** Logs a warning unless it repeats the last one for this address. */
  void warn(String warning) {
    if (!warning.equals(lastWarning)) {
      for (Endpoint twin : machine.rotation.endpoints) {
        if (twin.address.equals(address)) {
          twin.lastWarning = warning;
        }
      }
      machine.log(Level.WARNING, address + ": " + warning);
    }
  }

  String status() {
    if (live() == null) {
      return failure;
    }
    if (usable() == null) {
      return "silent";
    }
    return spare ? "redirects" : "connected";
  }
}
