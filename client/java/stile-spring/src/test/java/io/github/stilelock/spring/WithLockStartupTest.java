package io.github.stilelock.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.stilelock.Stile;
import io.github.stilelock.testing.StileTest;
import io.github.stilelock.testing.TestServer;
import jakarta.annotation.PostConstruct;
import jakarta.annotation.PreDestroy;
import java.lang.reflect.Method;
import java.time.LocalDate;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import java.util.function.Function;
import org.aopalliance.intercept.MethodInterceptor;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.beans.factory.InitializingBean;
import org.springframework.beans.factory.support.DefaultListableBeanFactory;
import org.springframework.boot.CommandLineRunner;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.context.annotation.Bean;
import org.springframework.http.ResponseEntity;
import org.springframework.web.context.request.async.DeferredResult;
import reactor.core.publisher.Mono;

@StileTest
class WithLockStartupTest {
  @AutoClose private static Stile client;

  private final ApplicationContextRunner runner =
      new ApplicationContextRunner()
          .withUserConfiguration(WithLockPostProcessor.class)
          .withInitializer(context -> context.getBeanFactory().registerSingleton("stile", client));

  @BeforeAll
  static void connect(TestServer server) {
    client = Stile.connect(server.addresses());
  }

  static class Configurable {
    @WithLock(key = "${key:#day}", waitFor = "${wait:}", lease = "${lease:}")
    String run(LocalDate day, List<Integer> ids) {
      return CurrentLock.get().key();
    }
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      quoteCharacter = '"',
      textBlock =
          """
          'day/' + #day                             | day/2026-01-02
          (#p0.year + '/' + #a1[0])                 | 2026/3
          (#ids.?[#this > 3].![intValue()].get(0))  | 4
          T(String).format('%02d', #ids[0])         | 03
          (#ids.empty ? 'no' : 'n' + (#ids[0] + 2)) | n5
          'closed/' + @stile.isClosed()             | closed/false
          """)
  void expressionsMakeKeys(String expression, String key) {
    runner
        .withPropertyValues("key=" + expression)
        .withBean(Configurable.class)
        .run(context ->
            assertThat(
                    context
                        .getBean(Configurable.class)
                        .run(LocalDate.of(2026, 1, 2), List.of(3, 4)))
                .isEqualTo(key));
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      quoteCharacter = '"',
      textBlock =
          """
          key='day/' + #dya   | #dya is not an argument
          key=#p2             | #p2 is not an argument
          key=day/{day}       | quote a text
          key='day/' +        | EL1042E
          key=${absent}       | absent
          wait=5              | write 5s
          wait=soon           | soon
          lease=0s            | lease
          """)
  void wrongSettingsStopTheStart(String property, String reason) {
    runner
        .withPropertyValues(property)
        .withBean(Configurable.class)
        .run(context ->
            assertThat(context).getFailure().hasMessageContainingAll("Configurable.run", reason));
  }

  static class Pages {
    @WithLock(key = "#text")
    String edit(String text) {
      return CurrentLock.get().key();
    }

    @WithLock(key = "#text")
    String delete(String text) {
      return CurrentLock.get().key();
    }
  }

  @ParameterizedTest
  @CsvSource({"josé,josé", "page?id=1,page?id=1", "a%20b,a%20b", "a\u2028b,a\\u2028b"})
  void eachMethodWarnsOnceOfAValidKeyThatItRewrites(String text, String shown) {
    try (var warnings = new Warnings()) {
      runner
          .withBean(Pages.class)
          .run(context -> {
            Pages pages = context.getBean(Pages.class);
            List.of("plain", "not valid", "?", "é".repeat(128)).forEach(pages::edit);
            assertThat(warnings.lines).isEmpty();
            assertThat(pages.edit(text)).isEqualTo(Stile.keyOf(text));
            pages.edit("zoë");
            pages.delete(text);
          });
      String keys = "takes the key \"%s\" for \"%s\"".formatted(Stile.keyOf(text), shown);
      assertThat(warnings.lines)
          .satisfiesExactly(
              line -> assertThat(line).contains("Pages.edit", keys, "Stile.keyOf"),
              line -> assertThat(line).contains("Pages.delete", keys, "Stile.keyOf"));
    }
  }

  @Test
  void missingParameterNamesAreExplained() throws Exception {
    Method withoutNames = String.class.getMethod("concat", String.class);
    var beans = new DefaultListableBeanFactory();
    assertThatThrownBy(() -> new KeyExpression("#str", withoutNames, beans))
        .hasMessageContaining("compile with -parameters");
    assertThat(new KeyExpression("#p0", withoutNames, beans).evaluate(new Object[] {"door"}))
        .isEqualTo("door");
  }

  static class PrivateMethod {
    @WithLock(key = "'k'")
    private void run() {}
  }

  static class StaticMethod {
    @WithLock(key = "'k'")
    public static void run() {}
  }

  static class FinalMethod {
    @WithLock(key = "'k'")
    public final void run() {}
  }

  static final class FinalClass {
    @WithLock(key = "'k'")
    public void run() {}
  }

  @ParameterizedTest
  @ValueSource(
      classes = {PrivateMethod.class, StaticMethod.class, FinalMethod.class, FinalClass.class})
  void methodThatNoProxyReachesStopsTheStart(Class<?> type) {
    runner
        .withBean(type)
        .run(context -> assertThat(context).getFailure().hasMessageContaining("cannot override"));
  }

  private static final AtomicBoolean RAN_UNLOCKED = new AtomicBoolean();

  static class Constructs {
    @PostConstruct
    @WithLock(key = "'k'")
    public void migrate() {
      RAN_UNLOCKED.set(true);
    }
  }

  static class Destroys {
    @PreDestroy
    @WithLock(key = "'k'")
    public void flush() {}
  }

  static class Initializing implements InitializingBean {
    @Override
    @WithLock(key = "'k'")
    public void afterPropertiesSet() {
      RAN_UNLOCKED.set(true);
    }
  }

  static class Disposable implements DisposableBean {
    @Override
    @WithLock(key = "'k'")
    public void destroy() {}
  }

  static class Ledger {
    @WithLock(key = "'k'")
    public void close() {}
  }

  static class CloseableLedger extends Ledger implements AutoCloseable {}

  static class NamesInitMethod {
    @Bean(initMethod = "close", destroyMethod = "")
    Ledger ledger() {
      return new Ledger();
    }
  }

  static class NamesDestroyMethod {
    @Bean(destroyMethod = "close")
    Ledger ledger() {
      return new Ledger();
    }
  }

  static class InfersDestroyMethod {
    @Bean
    Ledger ledger() {
      return new Ledger();
    }
  }

  static class HasNoDestroyMethod {
    @Bean(destroyMethod = "")
    Ledger ledger() {
      return new CloseableLedger();
    }
  }

  @ParameterizedTest
  @ValueSource(
      classes = {
        Constructs.class,
        Destroys.class,
        Initializing.class,
        Disposable.class,
        NamesInitMethod.class,
        NamesDestroyMethod.class
      })
  void initOrDestroyMethodStopsTheStartBeforeItRuns(Class<?> type) {
    runner
        .withUserConfiguration(type)
        .run(context -> assertThat(context).getFailure().hasMessageContaining("init or destroy"));
    assertThat(RAN_UNLOCKED).isFalse();
  }

  @ParameterizedTest
  @ValueSource(classes = {Ledger.class, HasNoDestroyMethod.class})
  void closeMethodThatSpringDoesNotCallMayBeLocked(Class<?> type) {
    assertThat(warningsOfClosingTheLedger(type)).isEmpty();
  }

  @ParameterizedTest
  @ValueSource(classes = {CloseableLedger.class, InfersDestroyMethod.class})
  void inferredDestroyMethodIsLockedForTheApplicationWithAWarning(Class<?> type) {
    assertThat(warningsOfClosingTheLedger(type))
        .singleElement()
        .asString()
        .contains("destroyMethod");
  }

  private List<String> warningsOfClosingTheLedger(Class<?> type) {
    try (var warnings = new Warnings()) {
      runner.withUserConfiguration(type).run(context -> context.getBean(Ledger.class).close());
      return warnings.lines.stream().filter(line -> line.contains("Ledger")).toList();
    }
  }

  static class ReturnsFuture {
    @WithLock(key = "'k'")
    public CompletableFuture<String> run() {
      return new CompletableFuture<>();
    }
  }

  static class ReturnsMono {
    @WithLock(key = "'k'")
    public Mono<String> run() {
      return Mono.never();
    }
  }

  static class ReturnsDeferredResult {
    @WithLock(key = "'k'")
    public DeferredResult<String> run() {
      return new DeferredResult<>();
    }
  }

  static class ReturnsEntityOfMono {
    @WithLock(key = "'k'")
    public ResponseEntity<Mono<String>> run() {
      return ResponseEntity.ok(Mono.never());
    }
  }

  static class SkipsWithPrimitive {
    @WithLock(key = "'k'")
    @SkipIfBusy
    public int run() {
      return 1;
    }
  }

  static class LimitsWithoutALock {
    @MaxHold("5m")
    public void run() {}
  }

  @Test
  void maxHoldWithoutALockStopsTheStart() {
    runner
        .withBean(LimitsWithoutALock.class)
        .run(context -> assertThat(context).getFailure().hasMessageContaining("add @WithLock"));
  }

  static class SkipsWithoutALock {
    @SkipIfBusy
    public void run() {}
  }

  @Test
  void skipWithoutALockStopsTheStart() {
    runner
        .withBean(SkipsWithoutALock.class)
        .run(context -> assertThat(context).getFailure().hasMessageContaining("add @WithLock"));
  }

  @Test
  void skipWithoutAResultToReturnStopsTheStart() {
    runner
        .withBean(SkipsWithPrimitive.class)
        .run(context -> assertThat(context).getFailure().hasMessageContaining("or Integer"));
  }

  @ParameterizedTest
  @ValueSource(
      classes = {
        ReturnsFuture.class,
        ReturnsMono.class,
        ReturnsDeferredResult.class,
        ReturnsEntityOfMono.class
      })
  void workThatOutlastsTheMethodStopsTheStart(Class<?> type) {
    runner
        .withBean(type)
        .run(context -> assertThat(context).getFailure().hasMessageContaining("before its work"));
  }

  interface Handler extends Consumer<String> {
    @Override
    void accept(String message);

    @Override
    boolean equals(Object other);
  }

  static class MakesRunner {
    @Bean
    @WithLock(key = "'k'")
    CommandLineRunner migration() {
      return arguments -> {};
    }
  }

  static class MakesHandler {
    @Bean
    @WithLock(key = "'k'")
    Handler handler() {
      return message -> {};
    }
  }

  @ParameterizedTest
  @ValueSource(classes = {MakesRunner.class, MakesHandler.class})
  void beanMethodThatReturnsALambdaStopsTheStart(Class<?> type) {
    runner
        .withUserConfiguration(type)
        .run(context ->
            assertThat(context)
                .getFailure()
                .rootCause()
                .hasMessageContainingAll("only the creation", "Stile.runLocked"));
  }

  static class MakesValues {
    @Bean
    @WithLock(key = "'k'")
    List<String> keys() {
      return List.of(CurrentLock.get().key());
    }

    @WithLock(key = "'k'")
    Runnable noBean() {
      return () -> {};
    }
  }

  @Test
  void otherBeanMethodsLockTheCreation() {
    runner
        .withUserConfiguration(MakesValues.class)
        .run(context -> assertThat(context.getBean("keys")).isEqualTo(List.of("k")));
  }

  /** The real configuration would need Hibernate and Spring MVC. */
  @ParameterizedTest
  @ValueSource(strings = {"autoconfigure.orm.jpa", "jpa.autoconfigure"})
  void openInViewStopsTheStartOnlyIfBootHasTurnedItOnByDefault(String bootsPackage) {
    String name =
        "org.springframework.boot." + bootsPackage + ".JpaBaseConfiguration$JpaWebConfiguration";
    var inView = runner.withBean(name, Object.class);
    for (boolean lazy : List.of(false, true)) {
      inView
          .withBean(Pages.class, Pages::new, bean -> bean.setLazyInit(lazy))
          .run(context ->
              assertThat(context)
                  .getFailure()
                  .hasMessageContainingAll("Pages.", "spring.jpa.open-in-view=false"));
    }
    for (var starting :
        List.of(
            inView,
            inView.withBean(Pages.class).withPropertyValues("spring.jpa.open-in-view=true"),
            runner
                .withBean(Pages.class)
                .withBean("openEntityManagerInViewInterceptor", Object.class))) {
      starting.run(context -> assertThat(context).hasNotFailed());
    }
  }

  @Test
  void disabledClientStopsTheStart() {
    new ApplicationContextRunner()
        .withConfiguration(
            AutoConfigurations.of(StileAutoConfiguration.class, WithLockAutoConfiguration.class))
        .withPropertyValues("stile.enabled=false")
        .withBean(Configurable.class)
        .run(context -> assertThat(context).getFailure().hasMessageContaining("no Stile bean"));
  }

  interface Orders {
    @WithLock(key = "'orders/' + #p0")
    String ship(long id);
  }

  static class DefaultOrders implements Orders, Function<String, String> {
    @Override
    public String ship(long id) {
      return CurrentLock.get().key();
    }

    @Override
    @WithLock(key = "#name")
    public String apply(String name) {
      return CurrentLock.get().key();
    }
  }

  @Test
  void annotationIsFoundOnInterfacesAndBehindBridges() {
    MethodInterceptor repository = call -> CurrentLock.get().key();
    runner
        .withBean("plain", DefaultOrders.class)
        .withBean(
            "jdk", Orders.class, () -> (Orders) new ProxyFactory(new DefaultOrders()).getProxy())
        .withBean("repository", Orders.class, () -> ProxyFactory.getProxy(Orders.class, repository))
        .run(context -> {
          assertThat(context.getBeansOfType(Orders.class).values())
              .hasSize(3)
              .allSatisfy(orders -> assertThat(orders.ship(7)).isEqualTo("orders/7"));
          Function<String, String> bridged = context.getBean("plain", DefaultOrders.class);
          assertThat(bridged.apply("door")).isEqualTo("door");
        });
  }
}
