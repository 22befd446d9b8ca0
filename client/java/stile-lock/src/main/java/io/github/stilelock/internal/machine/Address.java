package io.github.stilelock.internal.machine;

import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.UnknownHostException;
import java.util.Locale;
import org.jspecify.annotations.Nullable;

/** The address of a server: SPEC.md 2.7. Different spellings of one address are equal. */
public final class Address {
  private static final int MAX_LENGTH = 261;
  private static final String DEFAULT_PORT = ":5625";

  public final String host;
  public final int port;
  private final String canonicalHost;
  private final String text;

  private Address(String text, String host, int port) {
    this.text = text;
    this.host = host;
    this.port = port;
    String name = host.toLowerCase(Locale.ROOT);
    this.canonicalHost = name.endsWith(".") ? name.substring(0, name.length() - 1) : name;
  }

  /** Parses an address that a user gave, who may leave out the port. */
  public static Address parse(String text) {
    Address address = fromWire(Wire.encode(withPort(text)));
    if (address == null || address.port == 0) {
      throw new IllegalArgumentException(
          "invalid address \""
              + text
              + "\": write host, host:port or [v6]:port, like 10.0.0.1:5625");
    }
    return address;
  }

  private static String withPort(String text) {
    if (text.startsWith("[")) {
      return text.endsWith("]") ? text + DEFAULT_PORT : text;
    }
    if (text.indexOf(':') != text.lastIndexOf(':')) {
      return "[" + text + "]" + DEFAULT_PORT;
    }
    // A number is a port without its host, although the JDK would take it for an IP address.
    return text.contains(":") || Wire.isDigits(text, MAX_LENGTH) ? text : text + DEFAULT_PORT;
  }

  public static Address of(InetSocketAddress peer) {
    return new Address(peer.toString(), peer.getAddress().getHostAddress(), peer.getPort());
  }

  /** Returns null if the field is malformed. */
  static @Nullable Address fromWire(String bytes) {
    int colon = bytes.lastIndexOf(':');
    String digits = bytes.substring(colon + 1);
    if (colon < 1
        || bytes.length() > MAX_LENGTH
        || !Wire.isField(bytes)
        || !Wire.isNumber(digits, 5)) {
      return null;
    }
    String host = parseHost(Wire.decode(bytes.substring(0, colon)));
    int port = Integer.parseInt(digits);
    return host == null || port > 65535 ? null : new Address(Wire.show(bytes), host, port);
  }

  private static @Nullable String parseHost(String host) {
    if (!host.contains(":")) {
      return host.contains("[") || host.contains("]") ? null : host;
    }
    try {
      // The JDK never looks up a literal in brackets.
      return host.matches("\\[[\\p{XDigit}:][\\p{XDigit}:.]+]")
          ? InetAddress.getByName(host).getHostAddress()
          : null;
    } catch (UnknownHostException malformed) {
      return null;
    }
  }

  public boolean isLiteral() {
    return host.contains(":") || host.matches("\\d+(\\.\\d+){3}");
  }

  boolean isLoopback() {
    return canonicalHost.startsWith("127.")
        || canonicalHost.equals("0:0:0:0:0:0:0:1")
        || canonicalHost.equals("localhost")
        || canonicalHost.endsWith(".localhost");
  }

  boolean isUnspecified() {
    return port == 0 || canonicalHost.equals("0.0.0.0") || canonicalHost.equals("0:0:0:0:0:0:0:0");
  }

  @Override
  public boolean equals(@Nullable Object other) {
    return other instanceof Address that
        && port == that.port
        && canonicalHost.equals(that.canonicalHost);
  }

  @Override
  public int hashCode() {
    return 31 * canonicalHost.hashCode() + port;
  }

  @Override
  public String toString() {
    return text;
  }
}
