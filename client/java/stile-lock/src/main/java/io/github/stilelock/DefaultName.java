package io.github.stilelock;

import java.io.IOException;
import java.net.InetAddress;
import java.nio.file.Files;
import java.nio.file.Path;

/** The name that tells operators where to look for a holder: SPEC.md 13.1. */
final class DefaultName {
  static final String VALUE =
      of(System.getProperty("sun.java.command", ""), host(), ProcessHandle.current().pid());

  private static final int MAX_LENGTH = 64;

  private DefaultName() {}

  /** The command begins with a jar, a source file or the main class. */
  static String of(String command, String host, long pid) {
    String first = command.split(" ", 2)[0];
    String file = first.replaceFirst("\\.(jar|war|java)$", "");
    String program =
        clean(file.replaceFirst(file.equals(first) ? ".*[./]" : ".*[/\\\\]", ""), "java");
    String suffix = ":" + pid;
    int room = MAX_LENGTH - "@".length() - suffix.length();
    program = cut(program, room);
    return program + "@" + cut(clean(host, "unknown"), room - program.length()) + suffix;
  }

  private static String clean(String text, String fallback) {
    return text.isEmpty() ? fallback : text.replaceAll("[^!-~]", "_");
  }

  private static String cut(String text, int length) {
    return text.substring(0, Math.min(text.length(), length));
  }

  /** The JDK's own way comes last, since it waits for a name server. */
  private static String host() {
    try {
      Path kernel = Path.of("/proc/sys/kernel/hostname");
      if (Files.isReadable(kernel)) {
        return Files.readString(kernel).strip();
      }
      String windows = System.getenv("COMPUTERNAME");
      return windows != null ? windows : InetAddress.getLocalHost().getHostName();
    } catch (IOException e) {
      return "";
    }
  }
}
