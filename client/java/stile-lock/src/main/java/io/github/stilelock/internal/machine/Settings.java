package io.github.stilelock.internal.machine;

import java.time.Duration;
import java.util.List;
import java.util.function.Predicate;
import org.jspecify.annotations.Nullable;

/**
 * The settings of a client that concern the protocol.
 *
 * @param addresses the servers, at least one
 * @param name the bytes of the name in the hello
 * @param onlyListed whether to refuse redirects to other addresses
 * @param retryFor how long an acquire looks for an active server; null for the rule of SPEC.md 13.7
 * @param connectTimeout the time for TCP, TLS and the hello of one IP address; null for the default
 * @param maxHoldMillis the default of the longest hold, or {@link Wire#NO_LIMIT}
 * @param freeAfterExitMillis the delay of SPEC.md 13.29, or {@link #OFF}
 * @param isDefaultName tells whether a name is this process's default name
 */
public record Settings(
    List<Address> addresses,
    String name,
    boolean onlyListed,
    @Nullable Duration retryFor,
    @Nullable Duration connectTimeout,
    long maxHoldMillis,
    long freeAfterExitMillis,
    Predicate<String> isDefaultName) {
  public static final long OFF = -1;

  public boolean isTied() {
    return freeAfterExitMillis != OFF;
  }

  public Duration connectTimeoutOrDefault() {
    return connectTimeout != null ? connectTimeout : Duration.ofSeconds(1);
  }

  public Duration retryForOrDefault() {
    return retryFor != null ? retryFor : Duration.ofNanos(Route.RETRY_FOR);
  }
}
