package io.github.stilelock.internal.driver;

import io.github.stilelock.ClientClosedException;
import io.github.stilelock.internal.machine.Once;
import java.time.Duration;
import java.time.Instant;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import org.jspecify.annotations.Nullable;

/** The machine's wall clock, the log, and sleeps that end when the client is closed. */
public record RealTime(CountDownLatch closed, Log log) implements Once.Host {
  @Override
  public Instant now() {
    return Instant.now();
  }

  @Override
  public void warn(String text, String message) {
    log.warn(text, message, null);
  }

  @Override
  public void sleep(Duration duration) throws InterruptedException {
    if (closed.await(duration.toNanos(), TimeUnit.NANOSECONDS)) {
      throw new ClientClosedException("the client is closed", false);
    }
  }

  @Override
  public <T extends @Nullable Object> T await(CompletableFuture<T> future)
      throws InterruptedException {
    return Futures.get(future);
  }
}
