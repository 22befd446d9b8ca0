package io.github.stilelock;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.github.stilelock.internal.machine.Wire;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.HexFormat;

/**
 * Maps any text to a key. The mapping must never change, or two versions would not exclude each
 * other.
 */
final class Keys {
  private static final HexFormat HEX = HexFormat.of().withUpperCase();

  private Keys() {}

  static String of(String text) {
    byte[] bytes = text.getBytes(UTF_8);
    var key = new StringBuilder();
    for (byte b : bytes) {
      if (b > ' ' && b < 0x7f && b != '%' && b != '?') {
        key.append((char) b);
      } else {
        key.append('%').append(HEX.toHexDigits(b));
      }
    }
    if (!key.isEmpty() && key.length() <= Wire.MAX_KEY) {
      return key.toString();
    }
    String suffix = "%%" + HEX.formatHex(sha256(bytes));
    return key.substring(0, Math.min(key.length(), Wire.MAX_KEY - suffix.length())) + suffix;
  }

  private static byte[] sha256(byte[] bytes) {
    try {
      return MessageDigest.getInstance("SHA-256").digest(bytes);
    } catch (NoSuchAlgorithmException e) {
      throw new AssertionError("every JDK has SHA-256", e);
    }
  }
}
