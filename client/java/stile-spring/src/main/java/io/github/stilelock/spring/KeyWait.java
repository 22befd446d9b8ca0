package io.github.stilelock.spring;

import io.github.stilelock.Stile;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Arrays;
import org.jspecify.annotations.Nullable;

/** The wait of a {@link WithLock} method in a transaction, which a deadlock may have to end. */
final class KeyWait {
  private final Stile client;
  private final String key;
  private final long since = System.nanoTime();

  private @Nullable Thread waiting = Thread.currentThread();
  private @Nullable String failure;
  private boolean hasInterrupted;
  private boolean isGranted;

  KeyWait(Stile client, String key) {
    this.client = client;
    this.key = key;
  }

  Stile client() {
    return client;
  }

  String key() {
    return key;
  }

  synchronized boolean hasLasted(Duration time) {
    return waiting != null && System.nanoTime() - since >= time.toNanos();
  }

  /** Compares the keys in the order that all clients use. */
  boolean isBefore(String other) {
    byte[] own = key.getBytes(StandardCharsets.UTF_8);
    return Arrays.compareUnsigned(own, other.getBytes(StandardCharsets.UTF_8)) < 0;
  }

  synchronized void fail(String why) {
    // Someone else's pending interrupt ends the wait by itself.
    if (waiting != null && !waiting.isInterrupted() && failure == null) {
      failure = why;
      hasInterrupted = true;
      waiting.interrupt();
    }
  }

  /** A grant that has come in the last moment counts. */
  synchronized void granted() {
    end();
    isGranted = true;
    failure = null;
  }

  synchronized boolean isGranted() {
    return isGranted;
  }

  /** Ends the wait, and clears its interrupt. Returns why it has failed, or null. */
  synchronized @Nullable String end() {
    waiting = null;
    if (hasInterrupted) {
      hasInterrupted = false;
      Thread.interrupted();
    }
    return failure;
  }
}
