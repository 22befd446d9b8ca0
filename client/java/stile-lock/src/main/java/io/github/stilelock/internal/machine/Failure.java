package io.github.stilelock.internal.machine;

import io.github.stilelock.ClientClosedException;
import io.github.stilelock.StileException;
import java.util.List;
import java.util.function.BiConsumer;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/**
 * The error that has ended a client, and the holders and calls that must hear of it: SPEC.md 13.34.
 *
 * <p>The error may have left a step half done, so nothing here relies on the rules of the machine.
 * The heap may be full, so the holders are found and listed without an allocation.
 */
public final class Failure {
  private final Machine machine;
  private final BiConsumer<String, Grant> listGrant = (token, grant) -> list(grant);
  private volatile @Nullable Throwable cause;
  private @Nullable Grant firstListed;

  Failure(Machine machine) {
    this.machine = machine;
  }

  /** Keeps the first cause. From now on no lock counts as held. Any thread may call this. */
  public synchronized void set(Throwable error) {
    if (cause == null) {
      cause = error;
    }
  }

  public boolean hasHappened() {
    return cause != null;
  }

  public @Nullable Throwable cause() {
    return cause;
  }

  /** Gives a new error the failure as its cause, if the client has failed. */
  public <E extends StileException> E chain(E error) {
    if (cause != null) {
      error.initCause(cause);
    }
    return error;
  }

  /** Says why the client takes no more calls. */
  String reason() {
    return cause == null ? "the client is closed" : "the client has failed with " + cause;
  }

  public ClientClosedException closedError(boolean mayHaveHappened) {
    return chain(new ClientClosedException(reason(), mayHaveHappened));
  }

  ClientClosedException closedError(String call, boolean mayHaveHappened) {
    return chain(new ClientClosedException(call + ": " + reason(), mayHaveHappened));
  }

  public void listHeldLocks() {
    machine.grants.forEach(listGrant);
  }

  /** Lists a lock that was lost just before the failure, and returns whether there is one. */
  public boolean listIfLoss(Runnable completion) {
    if (completion instanceof Loss loss) {
      list(loss.grant());
      return true;
    }
    return false;
  }

  private void list(Grant grant) {
    if (!grant.isListed) {
      grant.isListed = true;
      grant.nextListed = firstListed;
      firstListed = grant;
    }
  }

  /** Only the thread that has listed the locks may call this, and it needs no step for that. */
  public void forEachListed(Consumer<Grant> action) {
    for (Grant grant = firstListed; grant != null; grant = grant.nextListed) {
      action.accept(grant);
    }
  }

  /** Ends every call that is under way. It may run again after an error. */
  public void failCalls() {
    for (Several batch : List.copyOf(machine.batches)) {
      ClientClosedException error = closedError("acquire of several keys", true);
      machine.effects.completions.add(() -> batch.result().completeExceptionally(error));
      machine.batches.remove(batch);
    }
    for (Call<?> call : List.copyOf(machine.calls)) {
      ClientClosedException error = call.closedError();
      machine.effects.completions.add(() -> call.result.completeExceptionally(error));
      machine.calls.remove(call);
    }
  }
}
