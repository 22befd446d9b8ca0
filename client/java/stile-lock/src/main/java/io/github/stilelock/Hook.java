package io.github.stilelock;

import io.github.stilelock.StileEvent.Kind;
import io.github.stilelock.internal.driver.Futures;
import io.github.stilelock.internal.driver.Log;
import io.github.stilelock.internal.driver.Queue;
import io.github.stilelock.internal.machine.Grant;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/** Gives the events of one client to the user's function. A client without one has no hook. */
final class Hook {
  private static final String FAILED = "the onEvent hook failed";
  private static final String THREAD = "stile-events";

  final Queue background = new Queue(THREAD);

  private final Consumer<StileEvent> listener;
  private final Log log;

  Hook(Consumer<StileEvent> listener, Log log) {
    this.listener = listener;
    this.log = log;
  }

  /** The thread for events must not wait for the log, since the events of other locks follow. */
  private void emit(StileEvent event) {
    try {
      listener.accept(event);
    } catch (Throwable e) {
      if (Thread.currentThread().getName().equals(THREAD)) {
        log.warnLater(FAILED, FAILED + " at " + event, e);
      } else {
        log.warn(FAILED, FAILED + " at " + event, e);
      }
    }
  }

  void failed(String key, long nanos, Exception error) {
    emit(new StileEvent(Kind.WAIT, key, 0, nanos, error, null));
  }

  /** Like {@link #failed}, for a caller that may be the I/O thread. */
  void failedInBackground(String key, long nanos, Exception error) {
    background.execute(() -> failed(key, nanos, error));
  }

  Hold granted(String key, Grant grant, long nanos) {
    var hold = new Hold(key, grant);
    emit(new StileEvent(Kind.WAIT, key, grant.token(), nanos, null, null));
    return hold;
  }

  void reconnected(String address, long nanos) {
    background.execute(() -> emit(new StileEvent(Kind.RECONNECT, null, 0, nanos, null, address)));
  }

  /** The events of one lock. It must not keep the {@link StileLock} reachable. */
  final class Hold {
    private final String key;
    private final Grant grant;
    private final long since = System.nanoTime();
    private final AtomicBoolean ended = new AtomicBoolean();
    private final AtomicBoolean lossTold = new AtomicBoolean();

    private Hold(String key, Grant grant) {
      this.key = key;
      this.grant = grant;
    }

    void lost() {
      if (!ended.getAndSet(true)) {
        tellLoss(grant.lossError(Futures.getUninterruptibly(grant.lost())));
        tellEnd();
      }
    }

    /** The holder gives up the lock with this call, which starts before the user's function. */
    CompletableFuture<@Nullable Void> end(
        Supplier<CompletableFuture<@Nullable Void>> call, long now) {
      if (ended.getAndSet(true)) {
        return call.get();
      }
      boolean held = grant.remaining(now) > 0;
      CompletableFuture<@Nullable Void> result = call.get();
      if (!held) {
        tellLoss(grant.lossError(grant.lost().getNow(grant + " was lost")));
      }
      tellEnd();
      result.whenComplete((none, error) -> {
        if (error instanceof LeaseLostException loss) {
          releaseFailed(loss);
        }
      });
      return result;
    }

    void releaseFailed(Exception error) {
      background.execute(() -> tellLoss(error));
    }

    private void tellLoss(Exception error) {
      if (!lossTold.getAndSet(true)) {
        emit(new StileEvent(Kind.LOSS, key, grant.token(), 0, error, null));
      }
    }

    private void tellEnd() {
      emit(new StileEvent(Kind.HOLD, key, grant.token(), System.nanoTime() - since, null, null));
    }
  }
}
