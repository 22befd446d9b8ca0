package io.github.stilelock.tools;

import static io.github.stilelock.testing.Manual.recipe;
import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.stream.Collectors.joining;
import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.github.stilelock.Stile;
import io.github.stilelock.testing.Manual;
import io.github.stilelock.testing.TestServer;
import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Uses the built jar as a new user does. */
@Timeout(value = 300, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class InstallIT {
  private static final String VERSION = System.getProperty("stile.version");
  private static final Path ROOT = Path.of("..").toAbsolutePath();
  private static final Path JAR = ROOT.resolve("stile-lock/target/stile-lock-" + VERSION + ".jar");
  private static final String JAVA = System.getProperty("java.home") + "/bin/java";
  private static final String QUICK_START = "-XX:TieredStopAtLevel=1";
  private static final Duration LEASE = Duration.ofSeconds(2);

  @TempDir static Path workerClasses;
  @TempDir Path project;
  @AutoClose private TestServer node = new TestServer();
  private String retryFor = "1m";
  private final List<Process> processes = new CopyOnWriteArrayList<>();

  @BeforeAll
  static void compileWorker() throws Exception {
    String worker = recipe("client/java/README.md", "class Worker");
    Manual.compile(workerClasses, "Worker", worker + resource("Reports.java"));
  }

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
    String client =
        recipe("client/java/README.md", "<dependency>").lines().findFirst().orElseThrow();
    String program = recipe("client/java/README.md", "public class First");
    write("pom.xml", resource("empty-pom.xml").formatted(client));
    write("src/main/java/module-info.java", "module app { requires io.github.stilelock; }");
    write("src/main/java/app/First.java", "package app;" + program);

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
    node.close();
    node = new TestServer("--default-lease=1h");
    var example = List.of("-cp", JAR.toString(), ROOT + "/examples/Leader.java", node.addresses());
    Process first = startJava(example);
    long term = awaitTerm(first);
    Process second = startJava(example);
    signal(first, "TERM");
    first.waitFor();
    assertThat(awaitTerm(second)).isGreaterThan(term);
    signal(second, "INT");
    second.waitFor();
    assertThat(node.isHeld("scheduler")).isFalse();
  }

  @Test
  void leaderExampleReportsAnOutageAndALossAndLeadsAgain() throws Exception {
    node.close();
    node = new TestServer("--default-lease=" + LEASE.toSeconds() + "s");
    node.kill(0);
    Process leader =
        start(
            JAVA,
            QUICK_START,
            "-cp",
            JAR.toString(),
            ROOT + "/examples/Leader.java",
            node.addresses());
    assertThat(leader.inputReader().lines().takeWhile(said -> !said.contains("cannot lead")))
        .noneMatch(said -> said.startsWith("leading"));
    node.start(0);
    long term = awaitTerm(leader);
    node.breakLock("scheduler");
    assertThat(leader.inputReader().lines().anyMatch(said -> said.contains("leadership ended")))
        .isTrue();
    assertThat(awaitTerm(leader)).isGreaterThan(term);
  }

  /** Both signals run the same hook, so only one case waits for longer than the lease. */
  @ParameterizedTest
  @CsvSource({"TERM, PT2.5S", "INT, PT0.1S"})
  void readmeShutdownKeepsTheLockUntilTheWorkHasStopped(String signal, Duration wait)
      throws Exception {
    node.close();
    node = new TestServer("--default-lease=" + LEASE.toSeconds() + "s");
    Process process = startWorker();
    assertThat(process.inputReader().readLine()).isEqualTo("working");
    signal(process, signal);
    assertThat(process.inputReader().readLine()).isEqualTo("stopping");

    try (Stile rival = Stile.builder(node.addresses()).retryFor(Duration.ofMinutes(1)).connect()) {
      assertThat(rival.tryAcquire("reports", wait)).isEmpty();
    }
    process.getOutputStream().close();
    assertThat(process.inputReader().lines()).containsExactly("stopped");
    process.waitFor();
    assertThat(node.isHeld("reports")).isFalse();
  }

  @Test
  void readmeWorkerReportsFailedWork() throws Exception {
    Process worker = startWorker("-Dwork.millis=0");
    failWork(worker);
    assertThat(failureOf(worker)).containsOnlyOnce("working").contains("the report has failed");
    assertThat(node.isHeld("reports")).isFalse();
  }

  @Test
  void readmeWorkerReportsWorkThatFailsDuringTheShutdown() throws Exception {
    Process worker = startWorker();
    assertThat(worker.inputReader().readLine()).isEqualTo("working");
    worker.toHandle().destroy();
    failWork(worker);
    assertThat(failureOf(worker)).contains("the report has failed");
    assertThat(node.isHeld("reports")).isFalse();
  }

  @Test
  void readmeWorkerStopsWhileItWaitsForABusyKey() throws Exception {
    try (Stile rival = Stile.builder(node.addresses()).retryFor(Duration.ofMinutes(1)).connect()) {
      rival.runLocked(
          "reports",
          lock -> {
            Process worker = startWorker();
            await()
                .atMost(Duration.ofMinutes(1))
                .until(() -> rival.holder("reports").orElseThrow().waiting().orElseThrow() == 1);
            worker.toHandle().destroy();
            assertThat(failureOf(worker)).isEmpty();
          });
    }
    assertThat(node.isHeld("reports")).isFalse();
  }

  @Test
  void readmeWorkerStopsItsWorkAndReportsALostLock() throws Exception {
    node.close();
    node = new TestServer("--default-lease=" + LEASE.toSeconds() + "s");
    Process worker = startWorker();
    worker.getOutputStream().close();
    assertThat(worker.inputReader().readLine()).isEqualTo("working");
    node.breakLock("reports");
    assertThat(failureOf(worker))
        .contains("stopped", "LeaseLostException")
        .doesNotContain("working");
  }

  @Test
  void readmeWorkerReportsAnOutage() throws Exception {
    node.kill(0);
    retryFor = "100ms";
    assertThat(failureOf(startWorker()))
        .contains("NoConnectionException")
        .doesNotContain("working");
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

  private Process startWorker(String... options) throws IOException {
    var arguments = new ArrayList<>(List.of(options));
    arguments.addAll(List.of("-cp", JAR + File.pathSeparator + workerClasses, "Worker"));
    return startJava(arguments);
  }

  /** A shell's background job ignores SIGINT, and a JVM would inherit that from the tests. */
  private Process startJava(List<String> arguments) throws IOException {
    var command = new ArrayList<>(List.of("perl", "-e", "$SIG{INT} = 'DEFAULT'; exec @ARGV"));
    command.addAll(List.of(JAVA, QUICK_START));
    command.addAll(arguments);
    return start(command.toArray(String[]::new));
  }

  private void signal(Process process, String name) throws Exception {
    run("sh", "-c", "kill -" + name + " " + process.pid());
  }

  /** Makes the worker's work fail at its end. */
  private static void failWork(Process worker) throws IOException {
    try (var input = worker.outputWriter()) {
      input.write("fail");
    }
  }

  /** Returns the remaining output of a process that must not succeed. */
  private static String failureOf(Process process) throws InterruptedException {
    String output = process.inputReader().lines().collect(joining("\n"));
    assertThat(process.waitFor()).as(output).isNotZero();
    return output;
  }

  private Process start(String... command) throws IOException {
    var builder = new ProcessBuilder(command).directory(project.toFile()).redirectErrorStream(true);
    builder.environment().put("MAVEN_OPTS", QUICK_START);
    builder.environment().keySet().removeIf(name -> name.startsWith("STILE_"));
    builder.environment().put("STILE_ADDRS", node.addresses());
    builder.environment().put("STILE_RETRY_FOR", retryFor);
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
