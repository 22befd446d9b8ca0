package io.github.stilelock.internal;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.regex.Pattern;
import java.util.spi.ToolProvider;
import org.junit.jupiter.api.Test;

/** What each package may use. It reads class files, since threads and clocks need no import. */
class LayoutTest {
  private static final Path CLASSES = Path.of("target/classes/io/github/stilelock");
  private static final Pattern REFERENCE = Pattern.compile("= (?:Class|\\w+ref) .*// ([^:\\s]+)");
  private static final String API = "io/github/stilelock/(?!internal/|\\w+Exception|OnceResult).*";
  private static final String IMPURE =
      String.join(
          "|",
          API,
          "io/github/stilelock/internal/driver/.*",
          "java/(io|nio/channels|nio/file|security)/.*",
          "javax?/net/(?!Inet|UnknownHost).*",
          "java/lang/(Thread|Process|Runtime\\b|System\\.|System\\$Logger\\.|Object\\.wait).*",
          "java/time/(Clock.*|.*\\.now)",
          "java/util/Timer.*",
          "java/util/concurrent/(?!CompletableFuture|CompletionStage|CancellationException).*",
          "java/util/concurrent/.*\\.(get|join|.*Async|.*Timeout|.*Executor)");

  @Test
  void machineAndItsValuesHaveNoIoThreadOrClock() throws IOException {
    assertThat(uses("internal/machine", "*", IMPURE)).isEmpty();
    assertThat(uses("", "{*Exception,OnceResult*}", IMPURE)).isEmpty();
  }

  @Test
  void driverUsesOnlyValuesOfTheApi() throws IOException {
    assertThat(uses("internal/driver", "*", API)).isEmpty();
  }

  /** These waits run other tasks of a pool: SPEC.md 13.6. */
  @Test
  void onlyFuturesJoinsAFuture() throws IOException {
    String waits = "java/util/concurrent/(CompletableFuture|ForkJoinTask)\\.(get|join)";
    assertThat(uses("", "*", waits)).isEmpty();
    assertThat(uses("internal/driver", "*", waits)).allMatch(use -> use.startsWith("Futures."));
  }

  private static List<String> uses(String folder, String glob, String forbidden)
      throws IOException {
    var found = new ArrayList<String>();
    try (var files = Files.newDirectoryStream(CLASSES.resolve(folder), glob + ".class")) {
      for (Path file : files) {
        references(file).stream()
            .filter(name -> name.matches(forbidden))
            .forEach(name -> found.add(file.getFileName() + " uses " + name));
      }
    }
    return found;
  }

  private static List<String> references(Path file) {
    var text = new StringWriter();
    var out = new PrintWriter(text);
    ToolProvider.findFirst("javap").orElseThrow().run(out, out, "-v", file.toString());
    var names = REFERENCE.matcher(text.toString()).results().map(match -> match.group(1)).toList();
    assertThat(names).as("the references in %s", file).isNotEmpty();
    return names;
  }
}
