package io.github.stilelock;

import java.util.Arrays;
import java.util.Collection;
import java.util.Comparator;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.stream.IntStream;

/** Finds environment variables that look like misspelt settings: SPEC.md 13.26. */
final class Misspellings {
  private static final int MAX_LENGTH = 64;
  private static final int MAX_DISTANCE = 2;
  private static final List<String> KNOWN =
      List.of(
          "STILE_ADDRS",
          "STILE_SECRET_FILE",
          "STILE_TLS",
          "STILE_TLS_CA",
          "STILE_TLS_CERT",
          "STILE_TLS_KEY",
          "STILE_NAME",
          "STILE_RETRY_FOR",
          "STILE_PLAINTEXT",
          "STILE_URL",
          "STILE_URL_FILE");

  private Misspellings() {}

  static List<String> warnings(Collection<String> names) {
    return names.stream()
        .flatMap(name -> meaning(name).map(meant -> warning(name, meant)).stream())
        .sorted()
        .toList();
  }

  private static String warning(String name, String meant) {
    return "the environment variable %s is no setting, and is ignored: did you mean %s?"
        .formatted(name, meant);
  }

  /** Returns the variable with addresses or a URL that a name seems to stand for. */
  static Optional<String> meaningAddresses(String name) {
    boolean beginsAlike =
        name.startsWith("STILE_") && name.toUpperCase(Locale.ROOT).startsWith("STILE_ADDR");
    return beginsAlike
        ? Optional.of("STILE_ADDRS")
        : meaning(name).filter(meant -> meant.matches("STILE_(ADDRS|URL|URL_FILE)"));
  }

  /** Returns the variable that a name seems to mean, if it is misspelt. */
  static Optional<String> meaning(String name) {
    boolean valid = KNOWN.contains(name) || name.equals("STILE_TLS_CRL");
    if (valid || !name.startsWith("STILE_") || name.codePoints().count() > MAX_LENGTH) {
      return Optional.empty();
    }
    String upper = name.toUpperCase(Locale.ROOT);
    if (KNOWN.stream().noneMatch(known -> resembles(upper, known))) {
      return Optional.empty();
    }
    // STILE_ULR is as near to STILE_TLS as to STILE_URL, and must not lead to the local node.
    Comparator<String> nearest = Comparator.comparingInt(known -> distance(upper, known));
    return KNOWN.stream()
        .sorted(nearest.thenComparing(known -> !hasSameLetters(upper, known)))
        .findFirst();
  }

  private static boolean hasSameLetters(String name, String known) {
    return Arrays.equals(name.chars().sorted().toArray(), known.chars().sorted().toArray());
  }

  private static boolean resembles(String name, String known) {
    boolean extended = name.startsWith(known) && !known.equals("STILE_TLS");
    return extended || distance(name, known) <= MAX_DISTANCE;
  }

  /** Returns the Levenshtein distance. */
  private static int distance(String name, String known) {
    int[] row = IntStream.rangeClosed(0, known.length()).toArray();
    for (int character : name.codePoints().toArray()) {
      int[] above = row.clone();
      row[0]++;
      for (int i = 1; i < row.length; i++) {
        int replaced = above[i - 1] + (character == known.charAt(i - 1) ? 0 : 1);
        row[i] = Math.min(replaced, Math.min(above[i], row[i - 1]) + 1);
      }
    }
    return row[known.length()];
  }
}
