package io.github.stilelock;

import java.io.File;
import java.io.UncheckedIOException;
import java.math.BigDecimal;
import java.math.RoundingMode;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.Consumer;
import java.util.function.Supplier;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.jspecify.annotations.Nullable;

/** Reads the variables of the command {@code stile}. No error quotes a secret. */
final class Environment {
  private static final Pattern DURATION_PART =
      Pattern.compile("(\\d+\\.?\\d*|\\.\\d+)(ns|[u\u00b5\u03bc]s|ms|s|m|h)");
  private static final List<String> URL_VARIABLES = List.of("STILE_URL", "STILE_URL_FILE");

  private final Map<String, String> variables;

  private Environment(Map<String, String> variables) {
    this.variables = variables;
  }

  /** The addresses are null unless the program gives them. */
  static StileBuilder read(Map<String, String> variables, @Nullable String addresses) {
    return new Environment(variables).builder(addresses);
  }

  private StileBuilder builder(@Nullable String addresses) {
    refuse("STILE_SECRET", "put the secret into a file, and set STILE_SECRET_FILE to its path");
    var builder = new StileBuilder(addresses == null ? servers() : servers(addresses));
    builder.warnAtConnect(Misspellings.warnings(variables.keySet()));
    ifSet("STILE_NAME", builder::name);
    ifSet("STILE_RETRY_FOR", text -> builder.retryFor(duration(text)));
    ifSet("STILE_SECRET_FILE", file -> builder.reloadedSecret(readable(file)));
    ifSet(
        "STILE_TLS",
        text -> {
          if (isTrue(text)) {
            builder.tls();
          }
        });
    ifSet("STILE_PLAINTEXT", text -> builder.plaintext(isTrue(text)));
    ifSet("STILE_TLS_CA", file -> builder.reloadedAuthorities(readable(file)));
    if (variables.containsKey("STILE_TLS_CERT") || variables.containsKey("STILE_TLS_KEY")) {
      String both = "STILE_TLS_CERT and STILE_TLS_KEY";
      String certificate = variables.getOrDefault("STILE_TLS_CERT", "");
      String key = variables.getOrDefault("STILE_TLS_KEY", "");
      if (certificate.isBlank() || key.isBlank()) {
        throw new IllegalArgumentException(both + " go together: give both a value, or unset both");
      }
      Path certificateFile = named("STILE_TLS_CERT", () -> readable(certificate));
      Path keyFile = named("STILE_TLS_KEY", () -> readable(key));
      named(both, () -> builder.tlsCertificate(certificateFile, keyFile));
    }
    return builder;
  }

  private Servers servers(String addresses) {
    Servers given = Servers.parse(addresses);
    String name = Url.isUrl(addresses) ? null : variableWithUrl();
    return name == null ? given : url(name).at(given.addresses());
  }

  private Servers servers() {
    String name = variableWithUrl();
    String list = variables.get("STILE_ADDRS");
    if (list == null || Url.isUrl(list)) {
      return name == null ? localNode() : url(name);
    }
    checkNotBlank("STILE_ADDRS", list);
    Servers listed = named("STILE_ADDRS", () -> Servers.parse(list));
    if (name == null) {
      return listed;
    }
    Servers url = url(name);
    // A client that knows no URLs would use only STILE_ADDRS: SPEC.md 13.36.
    if (!Set.copyOf(listed.addresses()).equals(Set.copyOf(url.addresses()))) {
      throw new IllegalArgumentException(
          name
              + " and STILE_ADDRS have different addresses: make them equal, or unset STILE_ADDRS");
    }
    return url;
  }

  private @Nullable String variableWithUrl() {
    var names = new ArrayList<>(URL_VARIABLES);
    names.removeIf(name -> variables.getOrDefault(name, "").isBlank());
    if (Url.isUrl(variables.getOrDefault("STILE_ADDRS", ""))) {
      names.add("STILE_ADDRS");
    }
    if (names.size() > 1) {
      throw new IllegalArgumentException(
          String.join(" and ", names) + " each give a URL: set only one of them");
    }
    return names.isEmpty() ? null : names.getFirst();
  }

  private Servers url(String name) {
    String value = variables.get(name);
    boolean isFile = name.equals("STILE_URL_FILE");
    return named(name, () -> isFile ? Servers.ofUrlFile(readable(value)) : Servers.ofUrl(value));
  }

  /** The client must not lock at the local node by mistake: SPEC.md 13.26. */
  private Servers localNode() {
    for (String name : new TreeSet<>(variables.keySet())) {
      if (URL_VARIABLES.contains(name)) {
        checkNotBlank(name, variables.get(name));
      }
      Misspellings.meaningAddresses(name).ifPresent(meant -> refuse(name, "rename it to " + meant));
    }
    return Servers.parse("127.0.0.1");
  }

  private void refuse(String name, String advice) {
    if (variables.containsKey(name)) {
      throw new IllegalArgumentException(name + " is set, but is no setting: " + advice);
    }
  }

  /** A blank value is an error, since a forgotten authority would turn TLS off. */
  private void ifSet(String name, Consumer<String> setting) {
    String value = variables.get(name);
    if (value == null) {
      return;
    }
    checkNotBlank(name, value);
    named(
        name,
        () -> {
          setting.accept(value);
          return value;
        });
  }

  private static void checkNotBlank(String name, String value) {
    if (value.isBlank()) {
      throw new IllegalArgumentException(name + " is set without a value: write one, or unset it");
    }
  }

  private static <T> T named(String name, Supplier<T> step) {
    try {
      return step.get();
    } catch (IllegalArgumentException | UncheckedIOException e) {
      throw new IllegalArgumentException(name + ": " + e.getMessage(), e);
    }
  }

  /** The error leaves the text out, since it may be the secret or the private key itself. */
  private static Path readable(String text) {
    var file = new File(text);
    if (!file.canRead()) {
      throw new IllegalArgumentException(
          "cannot read the file, as it is missing or forbidden: give its path, not its content");
    }
    return file.toPath();
  }

  private static boolean isTrue(String text) {
    return switch (text.toLowerCase(Locale.ROOT)) {
      case "true", "1", "yes", "on" -> true;
      case "false", "0", "no", "off" -> false;
      default ->
          throw new IllegalArgumentException("\"" + Url.shown(text) + "\": write true or false");
    };
  }

  /** Parses the durations of Go, except for negative ones. */
  static Duration duration(String text) {
    if (text.equals("0")) {
      return Duration.ZERO;
    }
    BigDecimal nanos = BigDecimal.ZERO;
    Matcher part = DURATION_PART.matcher(text);
    int at = text.startsWith("+") ? 1 : 0;
    do {
      if (!part.region(at, text.length()).lookingAt()) {
        throw new IllegalArgumentException(
            "\""
                + Url.shown(text)
                + "\" is not a duration: give a number with a unit, like 500ms or 1m30s");
      }
      nanos = nanos.add(new BigDecimal(part.group(1)).multiply(nanosOf(part.group(2))));
      at = part.end();
    } while (at < text.length());
    try {
      return Duration.ofNanos(nanos.setScale(0, RoundingMode.DOWN).longValueExact());
    } catch (ArithmeticException e) {
      throw new IllegalArgumentException("\"" + text + "\" is too long: give less", e);
    }
  }

  private static BigDecimal nanosOf(String unit) {
    return BigDecimal.valueOf(
        switch (unit) {
          case "h" -> 3_600_000_000_000L;
          case "m" -> 60_000_000_000L;
          case "s" -> 1_000_000_000L;
          case "ms" -> 1_000_000L;
          case "ns" -> 1L;
          default -> 1_000L;
        });
  }
}
