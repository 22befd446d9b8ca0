package io.github.stilelock;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;

/** Reads a secret by the rule of the servers, so that both can use one file. */
final class SecretFile {
  private static final int MAX_SIZE = 64 * 1024;
  private static final String BYTE_ORDER_MARK = "^\u00ef\u00bb\u00bf";

  private SecretFile() {}

  /** Returns the bytes of the first secret. No error quotes the content. */
  static String read(Path file) {
    try (var input = Files.newInputStream(file)) {
      return parse(new String(input.readNBytes(MAX_SIZE + 1), ISO_8859_1));
    } catch (IOException e) {
      IOException cause = Url.withoutUrl(e, file);
      throw new UncheckedIOException(
          "cannot read the secret file " + Url.shown(file) + ": " + cause, cause);
    } catch (IllegalArgumentException e) {
      throw new IllegalArgumentException(
          "invalid secret file %s: %s; it must have one or two lines of 1 to 255 bytes, in UTF-8"
              .formatted(Url.shown(file), e.getMessage()));
    }
  }

  private static String parse(String bytes) {
    refuseIf(bytes.length() > MAX_SIZE, "it has more than 64 KiB");
    var secrets = new ArrayList<String>();
    int number = 0;
    for (String line : bytes.replaceFirst(BYTE_ORDER_MARK, "").split("\n")) {
      String where = "line " + ++number;
      String secret = line.replaceAll("^[ \t\r]+|(?<![ \t\r])[ \t\r]++\\z", "");
      refuseIf(secret.length() > 255, where + " has " + secret.length() + " bytes");
      refuseIf(
          secret.chars().anyMatch(c -> c <= ' ' || c == 0x7f),
          where + " has a space or a control character");
      if (!secret.isEmpty()) {
        secrets.add(secret);
      }
    }
    refuseIf(secrets.isEmpty(), "it is empty");
    refuseIf(secrets.size() > 2, "it has " + secrets.size() + " lines");
    return secrets.get(0);
  }

  private static void refuseIf(boolean wrong, String reason) {
    if (wrong) {
      throw new IllegalArgumentException(reason);
    }
  }
}
