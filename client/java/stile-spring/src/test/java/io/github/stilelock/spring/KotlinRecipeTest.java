package io.github.stilelock.spring;

import static io.github.stilelock.testing.Manual.recipe;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import java.nio.file.Files;
import java.nio.file.Path;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.io.TempDir;

/** Needs the Maven profile {@code kotlin}. The script check-versions runs it. */
@Tag("kotlin")
class KotlinRecipeTest extends Recipe {
  private static final String SOURCE =
      """
      import io.github.stilelock.Stile
      import io.github.stilelock.spring.Recipe
      import java.util.function.LongFunction
      import kotlinx.coroutines.*
      import kotlinx.coroutines.future.*
      import kotlinx.coroutines.reactor.*
      import org.springframework.transaction.reactive.*
      import reactor.core.publisher.Mono

      class Orders(val database: Recipe.Orders) {
        suspend fun markShipped(id: Long, token: Long): Long =
          database.markShipped(id, token).awaitSingle()
      }

      class Shipping(val locks: Stile, database: Recipe.Orders, val transactions: TransactionalOperator) :
          LongFunction<Mono<Long>> {
        val orders = Orders(database)
        override fun apply(id: Long): Mono<Long> = mono { ship(id) }
        %s
      }
      """;

  @TempDir private static Path directory;

  @BeforeAll
  static void compile() throws Exception {
    Path file = directory.resolve("Shipping.kt");
    String ship = recipe("client/java/README.md", "suspend fun ship");
    Files.writeString(file, SOURCE.formatted(ship));
    String classPath = System.getProperty("java.class.path");
    Process compiler =
        new ProcessBuilder(
                System.getProperty("java.home") + "/bin/java",
                "-XX:TieredStopAtLevel=1",
                "-cp",
                classPath,
                "org.jetbrains.kotlin.cli.jvm.K2JVMCompiler",
                "-no-stdlib",
                "-jvm-target=25",
                "-cp",
                classPath,
                "-d",
                directory.toString(),
                file.toString())
            .redirectErrorStream(true)
            .start();
    String output = new String(compiler.getInputStream().readAllBytes(), UTF_8);
    assertThat(compiler.waitFor()).as(output).isZero();
  }

  @Override
  Path classes() {
    return directory;
  }
}
