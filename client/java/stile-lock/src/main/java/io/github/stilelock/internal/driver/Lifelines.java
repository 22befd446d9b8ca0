package io.github.stilelock.internal.driver;

import io.github.stilelock.internal.machine.Address;
import io.github.stilelock.internal.machine.ExitListener;
import io.github.stilelock.internal.machine.Machine;
import io.github.stilelock.internal.machine.Node;
import java.lang.System.Logger.Level;
import java.nio.channels.Selector;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.Map;
import java.util.Set;

/**
 * The connections whose orderly close proves that this process has ended, and the grants that must
 * outlive it: SPEC.md 13.29. The driver's lock guards them.
 */
final class Lifelines implements ExitListener {
  private static final int MAX_OWED = 10_000;

  record Untie(String key, String token) {}

  final Driver driver;
  final Machine machine;
  final Dialer dialer;
  final Selector selector;
  final String tie;
  final Set<Untie> owed = new LinkedHashSet<>();

  private final Map<Node, Lifeline> lifelines = new HashMap<>();
  private final Set<Address> indirect = new HashSet<>();
  private boolean warned;
  private boolean closed;

  Lifelines(Driver driver, Machine machine, Dialer dialer, Selector selector, String tie) {
    this.driver = driver;
    this.machine = machine;
    this.dialer = dialer;
    this.selector = selector;
    this.tie = tie;
  }

  void start(long now) {
    machine.exitListener = this;
    machine.pool.endpoints.forEach(endpoint -> reached(endpoint.node, now));
  }

  @Override
  public void reached(Node node, long now) {
    if (!closed && !indirect.contains(node.address)) {
      lifelines.computeIfAbsent(node, unused -> new Lifeline(this, node)).check(now);
    }
  }

  @Override
  public void retired(Node node) {
    Lifeline lifeline = lifelines.remove(node);
    if (lifeline != null) {
      lifeline.reset();
    }
  }

  /** After "indirect", enough further attempts would find ports that are equal by chance. */
  void giveUpForGood(Node node) {
    indirect.add(node.address);
    lifelines.remove(node);
  }

  @Override
  public void untie(String key, String token, long now) {
    if (closed) {
      return;
    }
    var untie = new Untie(key, token);
    owed.add(untie);
    if (owed.size() > MAX_OWED) {
      close();
      machine.log(
          Level.WARNING,
          "freeAfterExit is off from now on, so the lease decides after a crash:"
              + " no server has confirmed 10,000 detached locks");
    }
    for (Lifeline lifeline : lifelines.values()) {
      lifeline.updateLinger(now);
      lifeline.sendUntie(untie, now);
    }
  }

  void untied(Untie untie, long now) {
    owed.remove(untie);
    if (owed.isEmpty()) {
      lifelines.values().forEach(lifeline -> lifeline.updateLinger(now));
    }
  }

  @Override
  public boolean awaitsUntie() {
    return !owed.isEmpty() && !lifelines.isEmpty();
  }

  void warnOnce(Address address, String reason) {
    if (!warned) {
      warned = true;
      String effect = ": freeAfterExit has no effect, so the lease decides after a crash: ";
      machine.log(Level.WARNING, address + effect + reason);
    }
  }

  /** Resets the lifelines for good, so that the exit of the process proves nothing. */
  void close() {
    closed = true;
    lifelines.values().forEach(Lifeline::reset);
    lifelines.clear();
    owed.clear();
  }
}
