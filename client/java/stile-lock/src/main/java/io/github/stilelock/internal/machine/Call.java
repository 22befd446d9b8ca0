package io.github.stilelock.internal.machine;

import io.github.stilelock.ClientClosedException;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/** An acquire, keep, release or cancel. One call may take several requests. */
public abstract class Call<T extends @Nullable Object> implements Pending.Owner {
  final Machine machine;
  public final CompletableFuture<T> result = new CompletableFuture<>();
  private boolean done;
  private @Nullable Set<Call<?>> waitingIn;

  Call(Machine machine) {
    this.machine = machine;
  }

  /** Sends the next request, or waits until that is possible. */
  abstract void proceed(long now);

  abstract void stopTimers();

  /** Whether the call gives up a key, so that a closing client lets it finish. */
  boolean releases() {
    return false;
  }

  void clientClosed(long now) {
    fail(closedError());
  }

  ClientClosedException closedError() {
    return machine.failure.closedError(toString(), true);
  }

  final boolean isDone() {
    return done;
  }

  final void succeed(T value) {
    end(() -> result.complete(value));
  }

  final void fail(RuntimeException error) {
    end(() -> result.completeExceptionally(error));
  }

  private void end(Runnable completion) {
    if (!done) {
      // The completion comes first, so that an error in the rest can't leave the caller waiting.
      machine.effects.completions.add(completion);
      done = true;
      stopTimers();
      stopWaiting();
      machine.calls.remove(this);
    }
  }

  /** Waits until the owner of the set lets its calls proceed. */
  final void waitIn(Set<Call<?>> calls) {
    stopWaiting();
    waitingIn = calls;
    calls.add(this);
  }

  final void stopWaiting() {
    if (waitingIn != null) {
      waitingIn.remove(this);
      waitingIn = null;
    }
  }
}
