package io.github.stilelock.spring;

import static io.github.stilelock.testing.Manual.recipe;

import io.github.stilelock.testing.Manual;
import java.nio.file.Path;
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
  static void compile() throws Exception {
    String ship = recipe("client/java/README.md", "Mono<Long> ship");
    Manual.compile(directory, "Shipping", SOURCE.formatted(ship));
  }

  @Override
  Path classes() {
    return directory;
  }
}
