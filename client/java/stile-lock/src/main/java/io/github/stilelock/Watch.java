package io.github.stilelock;

import io.github.stilelock.internal.driver.Log;
import java.time.Duration;
import java.util.Optional;
import org.jspecify.annotations.Nullable;

/**
 * The holders of a key, one after the other: SPEC.md 13.20. {@link Stile#watch} creates it. It asks
 * the servers only during {@link #next}, so it needs no closing. It is not thread-safe.
 */
public final class Watch {
  private static final Duration PAUSE = Duration.ofMillis(500);

  private final Stile client;
  private final Log log;
  private final String key;

  /** The token that was told last, 0 for a free key, or null at the start. */
  private @Nullable Long told;

  Watch(Stile client, Log log, String key) {
    this.client = client;
    this.log = log;
    this.key = key;
  }

  /**
   * Returns the present holder at the first call, and afterwards waits for a change. The result is
   * empty if the key is free. Holders that came and went in between may be missed. The call rides
   * out failovers and outages of any length.
   *
   * @throws ClientClosedException if the client is closed
   * @throws UnsupportedException if the servers have no values
   * @throws RefusedException if the servers refuse for good, as with a wrong secret
   * @throws NoConnectionException if the secret needs TLS or {@link StileBuilder#plaintext}
   * @throws InterruptedException if the thread is interrupted
   */
  public Optional<Holder> next() throws InterruptedException {
    boolean warned = false;
    while (true) {
      try {
        Optional<Holder> holder = client.holder(key, told);
        Long token = holder.map(Holder::token).orElse(0L);
        if (!token.equals(told)) {
          told = token;
          return holder;
        }
        warned = false;
      } catch (NoConnectionException | NoActiveException | RefusedException e) {
        if (e instanceof RefusedException refused
            && !refused.code().matches("queue-full|over-quota|limit")) {
          throw e;
        }
        if (client.needsTls(e)) {
          throw e;
        }
        if (!warned) {
          log.warn("the watch is interrupted, and goes on", e);
        }
        warned = true;
        client.pause(PAUSE);
      }
    }
  }
}
