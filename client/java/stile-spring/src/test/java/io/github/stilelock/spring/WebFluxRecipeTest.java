package io.github.stilelock.spring;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import javax.tools.ToolProvider;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.io.TempDir;

class WebFluxRecipeTest extends Recipe {
  private static final String SOURCE =
      """
      import io.github.stilelock.Stile;
      import io.github.stilelock.spring.Recipe.Orders;
      import java.util.function.LongFunction;
      import org.springframework.transaction.reactive.TransactionalOperator;
      import reactor.core.publisher.Mono;

      public record Shipping(Stile locks, Orders orders, TransactionalOperator transactions)
          implements LongFunction<Mono<Long>> {
        public Mono<Long> apply(long id) { return ship(id); }
        %s
      }
      """;

  @TempDir private static Path directory;

  @BeforeAll
  static void compile() throws IOException {
    Path file = directory.resolve("Shipping.java");
    Files.writeString(file, SOURCE.formatted(readme("java")));
    int status =
        ToolProvider.getSystemJavaCompiler().run(null, null, null, "-proc:none", file.toString());
    assertThat(status).isZero();
  }

  @Override
  Path classes() {
    return directory;
  }
}
