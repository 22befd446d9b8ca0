package io.github.stilelock;

import static java.util.Objects.requireNonNull;

import io.github.stilelock.internal.driver.Log;
import io.github.stilelock.internal.machine.Address;
import java.nio.file.Path;
import java.security.cert.Certificate;
import java.util.List;
import java.util.function.Function;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/**
 * What a list of addresses or a URL says, before options replace its parts: SPEC.md 13.36. The
 * functions are called for each new connection.
 *
 * @param secret gives the bytes of the secret, or ""
 * @param authorities gives the CAs to trust, or none for those of the JVM
 */
record Servers(
    List<Address> addresses,
    boolean tls,
    @Nullable Function<Log, String> secret,
    Function<Log, List<Certificate>> authorities) {

  /** Parses a list of addresses, or a URL. */
  static Servers parse(String text) {
    if (Url.isUrl(requireNonNull(text, "addresses"))) {
      return ofUrl(text);
    }
    List<Address> addresses =
        Stream.of(text.split(","))
            .filter(address -> !address.isBlank())
            .map(address -> Address.parse(address.strip()))
            .toList();
    if (addresses.isEmpty()) {
      throw new IllegalArgumentException(
          "no address: give one or more host:port, separated by commas");
    }
    return new Servers(addresses, false, null, _ -> List.of());
  }

  static Servers ofUrl(String text) {
    Url url = Url.parse(text);
    return of(url, _ -> url);
  }

  static Servers ofUrlFile(Path file) {
    var reloaded = new Reloaded<>(new UrlFile(file), file);
    return of(reloaded.latest(), reloaded);
  }

  private static Servers of(Url first, Function<Log, Url> current) {
    return new Servers(
        first.addresses(),
        first.tls(),
        current.andThen(Url::secret),
        current.andThen(Url::authorities));
  }

  /** Returns the same with the program's addresses. Only the URL's own addresses get its secret. */
  Servers at(List<Address> others) {
    return new Servers(others, tls, addresses.containsAll(others) ? secret : null, authorities);
  }
}
