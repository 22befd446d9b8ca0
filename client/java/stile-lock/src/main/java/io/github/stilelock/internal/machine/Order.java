package io.github.stilelock.internal.machine;

import java.util.TreeMap;
import org.jspecify.annotations.Nullable;

/**
 * The acquires of one key that still wait, in the order of their calls: SPEC.md 13.17. Of those
 * without a request, only the oldest looks for a connection.
 */
final class Order {
  private final Machine machine;
  private final String key;
  private final TreeMap<Long, Acquire> unsent = new TreeMap<>();
  private final TreeMap<Long, Pending> sent = new TreeMap<>();
  private boolean advancing;

  Order(Machine machine, String key) {
    this.machine = machine;
    this.key = key;
  }

  /** Returns the request of the youngest earlier call that has one out. */
  @Nullable Pending ahead(Acquire acquire) {
    var entry = sent.lowerEntry(acquire.number());
    return entry == null ? null : entry.getValue();
  }

  /** Whether an earlier call has no request out, so that this one can't look for a connection. */
  boolean holdsBack(Acquire acquire) {
    return unsent.lowerKey(acquire.number()) != null;
  }

  /** The call needs a request, and sends it in its turn. */
  void await(Acquire acquire, long now) {
    sent.remove(acquire.number());
    unsent.put(acquire.number(), acquire);
    if (unsent.firstKey() == acquire.number()) {
      advance(now);
    }
  }

  void sent(Acquire acquire, Pending request) {
    unsent.remove(acquire.number());
    sent.put(acquire.number(), request);
  }

  /** The call was granted, or has ended. */
  void leave(Acquire acquire, long now) {
    sent.remove(acquire.number());
    boolean searched = !unsent.isEmpty() && unsent.firstKey() == acquire.number();
    unsent.remove(acquire.number());
    if (unsent.isEmpty() && sent.isEmpty()) {
      machine.lines.remove(key, this);
    } else if (searched && !unsent.isEmpty()) {
      unsent.firstEntry().getValue().route.takeOver(acquire.route);
    }
    advance(now);
  }

  /** A loop, since a recursion would be as deep as the line is long. */
  private void advance(long now) {
    if (advancing || machine.isClosed()) {
      return;
    }
    advancing = true;
    Acquire asked = null;
    while (!unsent.isEmpty() && unsent.firstEntry().getValue() != asked) {
      asked = unsent.firstEntry().getValue();
      asked.ask(now);
    }
    advancing = false;
  }

  /** Finds out whether a request, and those before it, have reached the server's queue. */
  void sendBarrier(Pending ahead, long now) {
    Conn connection = ahead.connection;
    String nonce = machine.newNonce();
    ahead.barrier = Pending.Barrier.SENT;
    connection.send(Wire.cancel(key, nonce), key, nonce, this::barrierAnswered, now);
  }

  private void barrierAnswered(Pending barrier, Answer answer, long now) {
    for (Pending request : barrier.connection.acquires(key)) {
      if (request.index < barrier.index && request.barrier != Pending.Barrier.PASSED) {
        request.barrier = answer.op() == 'C' ? Pending.Barrier.PASSED : Pending.Barrier.REFUSED;
      }
    }
    advance(now);
  }
}
