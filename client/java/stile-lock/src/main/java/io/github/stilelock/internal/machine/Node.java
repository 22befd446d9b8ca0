package io.github.stilelock.internal.machine;

import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.List;

/** The endpoints of one address: those in the rotation, and further ones (SPEC.md 13.16). */
public final class Node {
  public final Address address;

  /** Whether the user gave the address, as opposed to a redirect. */
  public final boolean listed;

  /** Whether a dial begins with the IP address that was connected last. A worker reads it. */
  public volatile boolean prefersLastIp = true;

  final List<Endpoint> endpoints = new ArrayList<>();
  final Further further = new Further(this);
  private final Machine machine;
  private String lastWarning = "";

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

  /**
   * Returns when the rotation last lost a connection to this address, or -1. A single address has
   * two connections, and either may be the first to come back: SPEC.md 13.18.
   */
  long lastLoss() {
    return endpoints.stream().mapToLong(Endpoint::lostAt).max().orElse(-1);
  }

  void connected() {
    prefersLastIp = true;
    further.connected();
    lastWarning = "";
  }

  /** Logs a warning unless it repeats the last one for this address, or the client is closed. */
  void warn(String warning) {
    if (!warning.equals(lastWarning) && !machine.isClosed()) {
      lastWarning = warning;
      machine.log(Level.WARNING, address + ": " + warning);
    }
  }
}
