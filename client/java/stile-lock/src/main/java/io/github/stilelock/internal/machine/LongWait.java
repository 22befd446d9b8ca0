package io.github.stilelock.internal.machine;

import java.lang.System.Logger.Level;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** Logs who is in the way of a call that has waited for long: SPEC.md 13.27. */
final class LongWait {
  private static final long LONG_WAIT = 10 * Timers.SECOND;
  private static final int MAX_QUESTIONS = 10;

  /** One timer serves all calls, so that a short wait costs nothing. This bounds its searches. */
  private static final long SEARCH_EVERY = 250 * Timers.MILLISECOND;

  private final Machine machine;
  private final Timers.Timer timer;
  private final Map<String, Long> askedAt = new HashMap<>();

  LongWait(Machine machine) {
    this.machine = machine;
    this.timer = machine.timers.create(this::search);
  }

  void started(Acquire acquire, long deadline, long now) {
    if (now + LONG_WAIT < deadline) {
      acquire.warnAt = now + LONG_WAIT;
      timer.setNoLaterThan(acquire.warnAt);
    }
  }

  private void search(long now) {
    askedAt.values().removeIf(at -> now >= at + LONG_WAIT);
    boolean canAsk = machine.pool.usable().stream().anyMatch(each -> each.supports("value"));
    for (Call<?> call : List.copyOf(machine.calls)) {
      if (!(call instanceof Acquire acquire)) {
        continue;
      }
      if (now < acquire.warnAt) {
        timer.setNoLaterThan(Math.max(acquire.warnAt, now + SEARCH_EVERY));
        continue;
      }
      acquire.warnAt = Timers.NEVER;
      if (canAsk && askedAt.size() < MAX_QUESTIONS && !askedAt.containsKey(acquire.key())) {
        askedAt.put(acquire.key(), now);
        new Question(acquire).start(now);
      }
    }
  }

  private static final class Question extends Repeatable<Answer> {
    private final Acquire waiter;

    Question(Acquire waiter) {
      super(waiter.machine, "value", Wire.who(waiter.key()), waiter.key(), "");
      this.waiter = waiter;
    }

    @Override
    boolean mayHaveHappened() {
      return false;
    }

    @Override
    void served(Pending request, Answer answer, long now) {
      succeed(answer);
      Holding holding = answer.holding();
      if (holding == null || waiter.isDone()) {
        return;
      }
      String remark = remark(answer.value(), holding.name());
      machine.log(Level.WARNING, waiter + ": still waiting: " + holding + remark);
    }

    /** Only the token is proof, because containers repeat the name of a host and a process id. */
    private String remark(String token, String name) {
      if (machine.grants.containsKey(token)) {
        return "; the holder is this process";
      }
      boolean hasOwnName = machine.settings.isDefaultName().test(name);
      return hasOwnName ? "; the holder has the name of this process" : "";
    }
  }
}
