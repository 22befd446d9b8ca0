package io.github.stilelock.internal;

import java.time.Duration;
import java.util.List;
import org.jspecify.annotations.Nullable;

/**
 * The settings of a client that concern the protocol.
 *
 * @param addresses the servers, at least one
 * @param name the bytes of the name in the hello
 * @param onlyListed whether to refuse redirects to other addresses
 * @param retryFor how long an acquire looks for an active server; null for the rule of SPEC.md 13.7
 * @param connectTimeout the time for TCP, TLS and the hello of one IP address
 */
public record Settings(
    List<Address> addresses,
    String name,
    boolean onlyListed,
    @Nullable Duration retryFor,
    Duration connectTimeout) {
  Duration retryForOrDefault() {
    return retryFor != null ? retryFor : Duration.ofNanos(Search.RETRY_FOR);
  }
}
