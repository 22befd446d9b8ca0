package io.github.stilelock.internal.machine;

import static io.github.stilelock.internal.machine.Timers.MILLISECOND;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/**
 * The first step of a call for several keys, which tries them all in one write: SPEC.md 13.21.
 *
 * <p>Its result has the acquires that stand, in the order of the keys. All but the last are
 * granted, and the last goes on as any acquire. The caller asks for the remaining keys one by one.
 */
public final class Several {
  /** How long to wait for the other answers after a refusal, so that they need no cancel. */
  private static final long STRAGGLERS = 20 * MILLISECOND;

  private final Machine machine;
  private final List<Terms> terms;
  private final List<Acquire> tries = new ArrayList<>();
  private final CompletableFuture<List<Acquire>> result = new CompletableFuture<>();
  private final Timers.Timer timer;
  private boolean done;

  /** How many tries from the first on are granted, and how many have ended in any way. */
  private int granted;

  private int ended;

  public Several(Machine machine, List<Terms> terms) {
    this.machine = machine;
    this.terms = terms;
    this.timer = machine.timers.create(this::finish);
    terms.forEach(each -> tries.add(new Acquire(machine, each)));
  }

  public CompletableFuture<List<Acquire>> result() {
    return result;
  }

  public void start(long now) {
    machine.batches.add(this);
    Conn connection = choose();
    if (connection == null) {
      tries.clear();
      finish(now);
    } else {
      tries.forEach(acquire -> acquire.startTry(this, connection, now));
    }
  }

  /** Returns the connection for all tries, or null if the keys must go one by one. */
  private @Nullable Conn choose() {
    if (machine.isClosed() || machine.seekers + tries.size() > Seeker.MAX_WAITING) {
      return null;
    }
    Conn followed = null;
    for (Terms each : terms) {
      if (machine.lines.containsKey(each.key())) {
        return null;
      }
      for (Delivery release : machine.releasesOf(each.key())) {
        Conn carrier = release.carrier();
        if (carrier != null && release.awaitsRecord(carrier)) {
          return null;
        } else if (followed == null) {
          followed = carrier;
        } else if (carrier != null && carrier != followed) {
          return null;
        }
      }
    }
    if (followed != null) {
      return suits(followed) ? followed : null;
    }
    for (Conn connection : machine.pool.usable()) {
      if (machine.pool.serves(connection) && suits(connection)) {
        machine.pool.advancePast(connection.endpoint);
        return connection;
      }
    }
    return null;
  }

  private boolean suits(Conn connection) {
    for (Acquire acquire : tries) {
      if (!acquire.mayUse(connection) || acquire.fit(connection) != Seeker.Fit.FREE) {
        return false;
      }
    }
    return connection.supports("resume") && connection.hasRoomToWait(tries.size());
  }

  boolean startsWith(Acquire acquire) {
    return tries.get(0) == acquire;
  }

  /** A try was granted, was refused or has failed. */
  void tryEnded(long now) {
    if (done) {
      return;
    }
    while (granted < tries.size() && tries.get(granted).isGranted()) {
      granted++;
    }
    while (ended < tries.size() && !tries.get(ended).isTrying()) {
      ended++;
    }
    if (ended == tries.size()) {
      finish(now);
    } else if (ended > granted) {
      timer.setNoLaterThan(now + STRAGGLERS);
    }
  }

  private void finish(long now) {
    done = true;
    timer.stop();
    List<Acquire> standing = tries.subList(0, Math.min(granted + 1, tries.size()));
    // To wait with a later key in hand could deadlock.
    tries.subList(standing.size(), tries.size()).forEach(acquire -> acquire.abandon(now));
    if (granted < tries.size()) {
      tries.get(granted).leaveBatch(now);
    }
    machine.effects.completions.add(() -> result.complete(standing));
    machine.batches.remove(this);
  }

  /** The caller has not taken the result, and wants none of the keys. */
  public void abandon(long now) {
    done = true;
    timer.stop();
    machine.batches.remove(this);
    tries.forEach(acquire -> acquire.abandon(now));
  }
}
