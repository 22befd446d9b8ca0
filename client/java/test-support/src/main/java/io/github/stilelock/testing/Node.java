package io.github.stilelock.testing;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.UncheckedIOException;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.concurrent.TimeUnit;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/** A real server on loopback: the program in {@code $STILED}, or the one of {@code make build}. */
public final class Node implements AutoCloseable {
  private static final Pattern LISTENING = Pattern.compile("\"listen\":\"([^\"]+)\"");
  private static final Duration START_WITHIN = Duration.ofSeconds(60);

  private final Path directory;
  private final Process process;
  private final String address;

  private Node(String... flags) throws IOException, InterruptedException {
    directory = Files.createTempDirectory("stile-");
    String program = System.getenv().getOrDefault("STILED", "../../../bin/stiled");
    var command = new ArrayList<>(List.of(program, "--admin=off", "--log-format=json"));
    command.addAll(List.of("--listen=127.0.0.1:0", "--state-dir", directory.toString()));
    command.addAll(List.of(flags));
    Path log = directory.resolve("log");
    process =
        new ProcessBuilder(command).redirectErrorStream(true).redirectOutput(log.toFile()).start();
    Runtime.getRuntime().addShutdownHook(new Thread(process::destroyForcibly));
    address = awaitAddress(log);
  }

  /** Starts a server on a free port. */
  public static Node start(String... flags) {
    try {
      return new Node(flags);
    } catch (IOException | InterruptedException e) {
      throw new IllegalStateException("cannot start stiled: run `make build`, or set STILED", e);
    }
  }

  private String awaitAddress(Path log) throws IOException, InterruptedException {
    Instant deadline = Instant.now().plus(START_WITHIN);
    do {
      Matcher listening = LISTENING.matcher(Files.readString(log));
      if (listening.find()) {
        return listening.group(1);
      }
    } while (!process.waitFor(10, TimeUnit.MILLISECONDS) && Instant.now().isBefore(deadline));
    kill();
    throw new IOException("stiled did not start: " + Files.readString(log));
  }

  public String address() {
    return address;
  }

  /** Releases a lock behind its holder's back. */
  public void breakLock(String key, long token) throws IOException {
    String release = "R " + key + " " + token;
    String answer = ask(release);
    if (!answer.equals(release)) {
      throw new IllegalStateException(answer);
    }
  }

  /** Asks the server, without the client under test, whether a key is held. */
  public boolean isHeld(String key) {
    try {
      String answer = ask("A " + key + " -1 60");
      if (answer.equals("T " + key)) {
        return true;
      }
      breakLock(key, Long.parseLong(answer.split(" ")[2]));
      return false;
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  private String ask(String request) throws IOException {
    String[] parts = address.split(":");
    try (var socket = new Socket(parts[0], Integer.parseInt(parts[1]))) {
      socket.setSoTimeout(60_000);
      socket.getOutputStream().write((request + "\n").getBytes(UTF_8));
      return new BufferedReader(new InputStreamReader(socket.getInputStream(), UTF_8)).readLine();
    }
  }

  public void kill() {
    process.destroyForcibly().onExit().join();
  }

  @Override
  public void close() throws IOException {
    kill();
    try (Stream<Path> files = Files.walk(directory)) {
      for (Path file : files.sorted(Comparator.reverseOrder()).toList()) {
        Files.delete(file);
      }
    }
  }
}
