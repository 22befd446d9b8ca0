package io.github.stilelock.internal.driver;

import io.github.stilelock.internal.machine.Once;
import java.time.Duration;
import java.time.Instant;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/** The machine's wall clock, the log, and sleeps that end when the client is closed or fails. */
public record RealTime(Driver driver) implements Once.Host {
  @Override
  public Instant now() {
    return Instant.now();
  }

  @Override
  public void warn(String text, String message) {
    driver.log().warn(text, message, null);
  }

  @Override
  public void sleep(Duration duration) throws InterruptedException {
    if (driver.awaitEnd(duration)) {
      throw driver.failure().closedError(false);
    }
  }

  @Override
  public <T extends @Nullable Object> T await(CompletableFuture<T> future)
      throws InterruptedException {
    return Futures.get(future);
  }
}
