package io.github.stilelock;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;

import io.github.stilelock.internal.machine.Address;
import io.github.stilelock.internal.machine.Wire;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.nio.file.Path;
import java.security.cert.Certificate;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.util.Arrays;
import java.util.Base64;
import java.util.HexFormat;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/**
 * The addresses, the secret and the CAs in one text: SPEC.md 13.36. No error quotes a part of that
 * text or has a cause, because any part of a malformed URL may be the secret.
 *
 * @param secret the bytes of the secret, or ""
 * @param authorities the CAs to trust, or none for those of the JVM
 */
record Url(boolean tls, List<Address> addresses, String secret, List<Certificate> authorities) {
  static final int MAX_SIZE = 64 * 1024;
  private static final int MAX_ADDRESSES = 64;
  private static final String BLANKS = " \t\r\n";
  private static final Pattern SCHEME = Pattern.compile("(?i)[ \t\r\n]*+stile(s?)://");
  private static final Pattern ADDRESS =
      Pattern.compile(
          "(?:(?!\\d++(?::|\\z))[\\w.-]{1,255}+|\\[[\\p{XDigit}:.]++])(?::[1-9]\\d{0,4})?");
  private static final Pattern ESCAPE = Pattern.compile("%(\\p{XDigit}{2})?");

  /** Returns whether a text in place of addresses is meant as a URL, even a malformed one. */
  static boolean isUrl(String text) {
    return text.contains("@") || hasScheme(text);
  }

  static boolean hasScheme(String text) {
    return SCHEME.matcher(text).lookingAt();
  }

  /** Returns a wrong value or a path as an error may show it. */
  static String shown(Object value) {
    String text = value.toString();
    // A Path has only one of the two slashes.
    boolean isHidden = isUrl(text) || hasScheme(text.replace(":/", "://"));
    return isHidden ? "(hidden, as it may be a URL with a secret)" : text;
  }

  /** Returns the failure of a file as an error may show it, since its message has the path. */
  static IOException withoutUrl(IOException failure, Path file) {
    boolean isShown = shown(file).equals(file.toString());
    return isShown ? failure : new IOException(failure.getClass().getSimpleName());
  }

  static Url parse(String given) {
    String text = trimmed(given);
    refuseIf(text.getBytes(UTF_8).length > MAX_SIZE, "it has more than 64 KiB");
    Matcher scheme = SCHEME.matcher(text);
    refuseIf(!scheme.lookingAt(), "it must begin with stiles://, or with stile:// for no TLS");
    boolean tls = !scheme.group(1).isEmpty();
    String rest = text.substring(scheme.end());
    int at = rest.lastIndexOf('@');
    String secret = at < 0 ? "" : clientSecret(rest.substring(0, at));
    String[] parts = rest.substring(at + 1).split("\\?", 2);
    List<Address> addresses = addresses(parts[0].replaceFirst("/\\z", ""));
    boolean hasQuery = parts.length > 1;
    return new Url(tls, addresses, secret, hasQuery ? authorities(parts[1], tls) : List.of());
  }

  private static String trimmed(String text) {
    int start = 0;
    int end = text.length();
    while (start < end && BLANKS.indexOf(text.charAt(start)) >= 0) {
      start++;
    }
    while (start < end && BLANKS.indexOf(text.charAt(end - 1)) >= 0) {
      end--;
    }
    return text.substring(start, end);
  }

  /** The second secret is for the admin port, so the client checks it and does not keep it. */
  private static String clientSecret(String text) {
    String[] secrets = text.split(":", -1);
    refuseIf(secrets.length > 2, "it has more than two secrets: write a colon in a secret as %3A");
    return Stream.of(secrets).map(Url::secret).toList().getFirst();
  }

  private static String secret(String text) {
    refuseIf(!UTF_8.newEncoder().canEncode(text), "a secret must be UTF-8");
    String escaped = new String(text.getBytes(UTF_8), ISO_8859_1);
    String bytes =
        ESCAPE
            .matcher(escaped)
            .replaceAll(escape -> {
              String digits = escape.group(1);
              refuseIf(digits == null, "write a percent sign in a secret as %25");
              return Matcher.quoteReplacement(Character.toString(HexFormat.fromHexDigits(digits)));
            });
    try {
      var buffer = ByteBuffer.wrap(bytes.getBytes(ISO_8859_1));
      return Wire.secret(UTF_8.newDecoder().decode(buffer).toString());
    } catch (CharacterCodingException | IllegalArgumentException _) {
      throw invalid(
          "a secret must have 1 to 255 bytes of UTF-8, without spaces or control characters");
    }
  }

  private static List<Address> addresses(String text) {
    String[] list = text.split(",", -1);
    refuseIf(list.length > MAX_ADDRESSES, "it has more than 64 addresses");
    return Stream.of(list).map(Url::address).distinct().toList();
  }

  private static Address address(String text) {
    String rule =
        "write each address as host, host:port or [v6]:port, with only commas between them";
    refuseIf(!ADDRESS.matcher(text).matches(), rule);
    try {
      return Address.parse(text);
    } catch (IllegalArgumentException _) {
      throw invalid(rule);
    }
  }

  private static List<Certificate> authorities(String query, boolean tls) {
    refuseIf(!query.startsWith("ca="), "its only parameter is ca");
    refuseIf(!tls, "the parameter ca needs TLS, so begin with stiles://");
    String[] list = query.substring("ca=".length()).split(",", -1);
    refuseIf(list.length > 2, "the parameter ca has more than two certificates");
    return Stream.of(list).map(Url::authority).toList();
  }

  private static Certificate authority(String text) {
    String rule = "the parameter ca must be a whole certificate in DER, as base64url";
    try {
      byte[] der = Base64.getUrlDecoder().decode(text);
      Certificate certificate =
          CertificateFactory.getInstance("X.509")
              .generateCertificate(new ByteArrayInputStream(der));
      // The JDK also reads PEM, and ignores what follows a certificate.
      if (Arrays.equals(certificate.getEncoded(), der)) {
        return certificate;
      }
    } catch (CertificateException | IllegalArgumentException _) {
      throw invalid(rule);
    }
    throw invalid(rule);
  }

  private static void refuseIf(boolean wrong, String problem) {
    if (wrong) {
      throw invalid(problem);
    }
  }

  private static IllegalArgumentException invalid(String problem) {
    return new IllegalArgumentException(
        "invalid URL: " + problem + "; the form is stiles://SECRET@lock1,lock2?ca=CA");
  }

  @Override
  public String toString() {
    return "Url" + addresses;
  }
}
