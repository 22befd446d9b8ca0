package io.github.stilelock.tools;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import io.github.stilelock.Stile;
import io.github.stilelock.testing.TestServer;
import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Uses the built jar as a new user does. */
@Timeout(value = 300, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class InstallIT {
  private static final String VERSION = System.getProperty("stile.version");
  private static final Path ROOT = Path.of("..").toAbsolutePath();
  private static final Path JAR = ROOT.resolve("stile-lock/target/stile-lock-" + VERSION + ".jar");
  private static final String JAVA = System.getProperty("java.home") + "/bin/java";
  private static final String QUICK_START = "-XX:TieredStopAtLevel=1";
  private static final Duration LEASE = Duration.ofSeconds(2);

  @TempDir Path project;
  @AutoClose private TestServer node = new TestServer();
  private final List<Process> processes = new CopyOnWriteArrayList<>();

  @AfterEach
  void stopProcesses() {
    processes.forEach(Process::destroyForcibly);
  }

  @Test
  void readmeWorksInAnEmptyProject() throws Exception {
    install(ROOT.resolve("pom.xml"), "stile-parent", "pom");
    install(ROOT.resolve("stile-lock/pom.xml"), "stile-lock", "pom");
    install(JAR, "stile-lock", "jar");
    write(
        "settings.xml",
        resource("settings.xml")
            .formatted(Path.of(System.getProperty("maven.repository")).toUri()));
    String client = firstInReadme("xml").strip().lines().findFirst().orElseThrow();
    write("pom.xml", resource("empty-pom.xml").formatted(client));
    write("src/main/java/module-info.java", "module app { requires io.github.stilelock; }");
    write("src/main/java/app/First.java", "package app;" + firstInReadme("java"));

    String compile =
        "org.apache.maven.plugins:maven-compiler-plugin:%s:compile"
            .formatted(System.getProperty("compiler.version"));
    run(
        System.getProperty("maven.home") + "/bin/mvn",
        "-q",
        "--settings=settings.xml",
        "--global-settings=settings.xml",
        compile);

    assertThat(run(JAVA, "-p", "target/classes" + File.pathSeparator + JAR, "-m", "app/app.First"))
        .containsPattern("token \\d+");
  }

  @Test
  void leaderExampleHandsOverWhenItIsStopped() throws Exception {
    String[] example = {
      JAVA, QUICK_START, "-cp", JAR.toString(), ROOT + "/examples/Leader.java", node.addresses()
    };
    Process first = start(example);
    long term = awaitTerm(first);
    Process second = start(example);
    first.destroy();
    first.waitFor();
    assertThat(awaitTerm(second)).isGreaterThan(term);
  }

  @Test
  void readmeShutdownKeepsTheLockUntilTheWorkHasStopped() throws Exception {
    node.close();
    node = new TestServer("--default-lease=" + LEASE.toSeconds() + "s");
    String worker =
        Stream.of(Files.readString(ROOT.resolve("README.md")).split("```(java)?"))
            .filter(block -> block.contains("class Worker"))
            .findFirst()
            .orElseThrow();
    write("Worker.java", worker + resource("Reports.java"));
    Process process = start(JAVA, QUICK_START, "-cp", JAR.toString(), "Worker.java");
    assertThat(process.inputReader().readLine()).isEqualTo("working");
    process.toHandle().destroy(); // Process.destroy would also close the input.
    assertThat(process.inputReader().readLine()).isEqualTo("stopping");

    try (Stile rival = Stile.builder(node.addresses()).retryFor(Duration.ofMinutes(1)).connect()) {
      assertThat(rival.tryAcquire("reports", LEASE.plusMillis(500))).isEmpty();
    }
    process.getOutputStream().close();
    assertThat(process.inputReader().lines()).containsExactly("stopped");
    process.waitFor();
    assertThat(node.isHeld("reports")).isFalse();
  }

  @Test
  void programEndsWithoutClosingItsClient() throws Exception {
    write("Forgetful.java", resource("Forgetful.java"));
    // Nothing listens at the address of a node that has ended.
    String down;
    try (var ended = new TestServer()) {
      down = ended.addresses();
    }
    String addresses = "a.invalid,b.invalid,c.invalid," + down + "," + node.addresses();
    // The JVM looks names up in its input, which stays open and empty. So no lookup ends.
    String hosts = "-Djdk.net.hosts.file=/dev/stdin";
    assertThat(run(JAVA, QUICK_START, hosts, "-cp", JAR.toString(), "Forgetful.java", addresses))
        .contains("finished");
  }

  private static long awaitTerm(Process leader) {
    String line =
        leader
            .inputReader()
            .lines()
            .filter(said -> said.startsWith("leading"))
            .findFirst()
            .orElseThrow();
    return Long.parseLong(line.replaceAll("\\D", ""));
  }

  private void install(Path file, String artifact, String type) throws IOException {
    Path directory = project.resolve("repository/io/github/stile-lock/" + artifact + "/" + VERSION);
    Files.copy(
        file, Files.createDirectories(directory).resolve(artifact + "-" + VERSION + "." + type));
  }

  private void write(String name, String text) throws IOException {
    Files.createDirectories(project.resolve(name).getParent());
    Files.writeString(project.resolve(name), text);
  }

  private static String resource(String name) throws IOException {
    return Files.readString(Path.of("src/test/resources", name));
  }

  private static String firstInReadme(String language) throws IOException {
    return Files.readString(ROOT.resolve("README.md")).split("```" + language)[1].split("```")[0];
  }

  private Process start(String... command) throws IOException {
    var builder = new ProcessBuilder(command).directory(project.toFile()).redirectErrorStream(true);
    builder.environment().put("MAVEN_OPTS", QUICK_START);
    builder.environment().keySet().removeIf(name -> name.startsWith("STILE_"));
    builder.environment().put("STILE_ADDRS", node.addresses());
    builder.environment().put("STILE_RETRY_FOR", "1m");
    Process process = builder.start();
    processes.add(process);
    return process;
  }

  private String run(String... command) throws Exception {
    Process process = start(command);
    String output = new String(process.getInputStream().readAllBytes(), UTF_8);
    assertThat(process.waitFor()).as(output).isZero();
    return output;
  }
}
