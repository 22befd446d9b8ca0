package io.github.stilelock.internal.machine;

import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.List;
import org.jspecify.annotations.Nullable;

/** The endpoints of one address: those in the rotation, and further ones (SPEC.md 13.16). */
public final class Node {
  public final Address address;

  /** Whether the user gave the address, as opposed to a redirect. */
  public final boolean listed;

  final List<Endpoint> endpoints = new ArrayList<>();
  private final Machine machine;
  private String lastWarning = "";
  private String failure = "";
  private int failures;
  private long backoffUntil;

  Node(Machine machine, Address address, boolean listed) {
    this.machine = machine;
    this.address = address;
    this.listed = listed;
  }

  Endpoint add(boolean further) {
    var endpoint = new Endpoint(machine, this, further);
    endpoints.add(endpoint);
    return endpoint;
  }

  /** Returns a further connection that is being opened, or null just after one has failed. */
  @Nullable Conn dialFurther(long now) {
    if (now < backoffUntil) {
      return null;
    }
    for (Endpoint endpoint : endpoints) {
      Conn dial = endpoint.further ? endpoint.dialling() : null;
      // After a failure, one dial at a time shows whether the server takes connections again.
      if (dial != null && (failures > 0 || dial.backlog.size() < Conn.MAX_WAITING)) {
        return dial;
      }
    }
    Endpoint endpoint = add(true);
    endpoint.demand(now);
    return endpoint.dialling();
  }

  /**
   * Returns when the rotation last lost a connection to this address, or -1. A single address has
   * two connections, and either may be the first to come back: SPEC.md 13.18.
   */
  long lastLoss() {
    return endpoints.stream().mapToLong(Endpoint::lostAt).max().orElse(-1);
  }

  void connected() {
    failures = 0;
    backoffUntil = 0;
    lastWarning = "";
  }

  void furtherFailed(String reason, long now) {
    failure = "a further connection failed: " + reason;
    backoffUntil = now + Backoff.after(failures++);
    warn(failure);
  }

  String failure() {
    return failure;
  }

  /** Logs a warning unless it repeats the last one for this address, or the client is closed. */
  void warn(String warning) {
    if (!warning.equals(lastWarning) && !machine.isClosed()) {
      lastWarning = warning;
      machine.log(Level.WARNING, address + ": " + warning);
    }
  }
}
