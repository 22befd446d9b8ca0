package io.github.stilelock.internal.driver;

import java.util.ArrayList;
import java.util.List;
import java.util.function.Predicate;
import org.jspecify.annotations.Nullable;

/**
 * The machine's completions, until they have run. The thread of a step runs them after the unlock.
 * If that thread fails, the {@link Breakdown} finds the rest here: SPEC.md 13.34.
 *
 * <p>The driver's lock guards all but {@link #run}.
 */
final class Completions {
  private static final Runnable[] NONE = {};

  private final List<Runnable> due;

  /** The batches that threads have taken. A completion that has run is null. */
  private final List<@Nullable Runnable[]> taken = new ArrayList<>();

  Completions(List<Runnable> due) {
    this.due = due;
  }

  @Nullable Runnable[] take() {
    for (int i = taken.size() - 1; i >= 0; i--) {
      if (hasRun(taken.get(i))) {
        taken.remove(i);
      }
    }
    if (due.isEmpty()) {
      return NONE;
    }
    Runnable[] batch = due.toArray(NONE);
    taken.add(batch);
    due.clear();
    return batch;
  }

  private static boolean hasRun(@Nullable Runnable[] batch) {
    for (int i = batch.length - 1; i >= 0; i--) {
      if (batch[i] != null) {
        return false;
      }
    }
    return true;
  }

  static void run(@Nullable Runnable[] batch) {
    for (int i = 0; i < batch.length; i++) {
      Runnable completion = batch[i];
      if (completion != null) {
        completion.run();
        batch[i] = null;
      }
    }
  }

  /** Removes the completions that the taker accepts. This allocates nothing. */
  void handOver(Predicate<Runnable> taker) {
    for (int i = due.size() - 1; i >= 0; i--) {
      if (taker.test(due.get(i))) {
        due.remove(i);
      }
    }
    for (int i = 0; i < taken.size(); i++) {
      @Nullable Runnable[] batch = taken.get(i);
      for (int j = 0; j < batch.length; j++) {
        Runnable completion = batch[j];
        if (completion != null && taker.test(completion)) {
          batch[j] = null;
        }
      }
    }
  }

  /** Returns the batches that may not have run to their end. To run one twice does no harm. */
  List<@Nullable Runnable[]> unfinished() {
    return List.copyOf(taken);
  }
}
