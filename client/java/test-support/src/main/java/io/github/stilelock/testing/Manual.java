package io.github.stilelock.testing;

import java.io.IOException;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.regex.Pattern;
import java.util.spi.ToolProvider;

/** Gives the tests the code of the manual, so that a page and its test can't drift apart. */
public final class Manual {
  /** Maven runs the tests of a module in that module's directory. */
  private static final Path REPOSITORY = Path.of("../../..");

  private static final Pattern BLOCK = Pattern.compile("(?ms)^```\\w*\n(.*?)^```$");

  private Manual() {}

  /** Returns the only fenced block of a page that contains the phrase. */
  public static String recipe(String page, String phrase) throws IOException {
    List<String> blocks =
        BLOCK
            .matcher(Files.readString(REPOSITORY.resolve(page)))
            .results()
            .map(match -> match.group(1))
            .filter(block -> block.contains(phrase))
            .toList();
    if (blocks.size() != 1) {
      throw new AssertionError(
          "%s has %d blocks with \"%s\", and not one".formatted(page, blocks.size(), phrase));
    }
    return blocks.get(0);
  }

  /** Compiles a class into a directory, with the class path of the test, and loads the class. */
  public static Class<?> compile(Path directory, String name, String source)
      throws IOException, ClassNotFoundException {
    Path file = Files.writeString(directory.resolve(name + ".java"), source);
    String[] arguments = {
      "-proc:none", "-parameters", "-sourcepath", directory.toString(), file.toString()
    };
    int status =
        ToolProvider.findFirst("javac").orElseThrow().run(System.out, System.err, arguments);
    if (status != 0) {
      throw new AssertionError("javac has refused this source:\n" + source);
    }
    return new URLClassLoader(new URL[] {directory.toUri().toURL()}).loadClass(name);
  }
}
