package io.github.stilelock.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.github.stilelock.Stile;
import io.github.stilelock.testing.TestServer;
import jakarta.annotation.PreDestroy;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Executor;
import java.util.concurrent.ThreadPoolExecutor;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.AbstractFactoryBean;
import org.springframework.beans.factory.config.DestructionAwareBeanPostProcessor;
import org.springframework.beans.factory.support.BeanDefinitionRegistry;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.autoconfigure.task.TaskExecutionAutoConfiguration;
import org.springframework.boot.autoconfigure.task.TaskSchedulingAutoConfiguration;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Lazy;
import org.springframework.core.env.Environment;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.EnableAsync;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.scheduling.concurrent.ThreadPoolTaskExecutor;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;

/** The executors end first, the other beans keep their order, and the client outlives its users. */
class DestructionOrderTest {
  private static final Duration PATIENCE = Duration.ofSeconds(60);
  private static final List<String> EVENTS = new CopyOnWriteArrayList<>();

  @AutoClose private static final TestServer NODE = new TestServer();

  private final ApplicationContextRunner boot =
      new ApplicationContextRunner()
          .withPropertyValues("stile.addresses=" + NODE.addresses(), "stile.retry-for=60s")
          .withUserConfiguration(Tasks.class)
          .withConfiguration(
              AutoConfigurations.of(
                  TaskExecutionAutoConfiguration.class, TaskSchedulingAutoConfiguration.class));
  private final ApplicationContextRunner starter =
      boot.withConfiguration(
          AutoConfigurations.of(StileAutoConfiguration.class, WithLockAutoConfiguration.class));

  @EnableAsync
  @EnableScheduling
  static class Tasks {}

  static class Resource {
    @PreDestroy
    void destroy() {
      EVENTS.add(getClass().getSimpleName() + " is destroyed");
    }
  }

  static class Exports extends Resource {
    @Async
    @WithLock(key = "'export'")
    public void export(Runnable work) {
      work.run();
    }
  }

  static class Cleaner extends Resource {
    @Scheduled(initialDelayString = "1h", fixedDelayString = "1h")
    @WithLock(key = "'clean'")
    public void clean() {}
  }

  static class Caller extends Resource {
    Caller(Exports exports) {}
  }

  static class ClientUser extends Resource {
    ClientUser(Stile client) {}
  }

  static class Secrets extends Resource {}

  /** Spring destroys this client as soon as it destroys the secrets. */
  static class OwnClient {
    @Bean
    Stile client(Secrets secrets, Environment environment) {
      return Stile.connect(environment.getRequiredProperty("stile.addresses"));
    }
  }

  /** Notes the destruction of the application's beans and of Boot's executors. */
  static class Observer implements DestructionAwareBeanPostProcessor {
    final List<String> destroyed = new ArrayList<>();
    final List<String> afterTheClient = new ArrayList<>();
    Stile client;

    @Override
    public boolean requiresDestruction(Object bean) {
      return bean instanceof Resource || bean instanceof Executor;
    }

    @Override
    public void postProcessBeforeDestruction(Object bean, String name) {
      destroyed.add(name);
      if (client.isClosed()) {
        afterTheClient.add(name);
      }
    }
  }

  @BeforeEach
  void forgetEvents() {
    EVENTS.clear();
  }

  private static Observer observe(ApplicationContextRunner runner, List<Class<?>> beans) {
    var observer = new Observer();
    runner = runner.withInitializer(it -> it.getBeanFactory().addBeanPostProcessor(observer));
    for (Class<?> type : beans) {
      runner = runner.withBean(type.getSimpleName(), type);
    }
    runner.run(context -> {
      observer.client = context.getBean(Stile.class);
      context.getBeansOfType(Executor.class); // Boot creates its executors at their first use.
    });
    return observer;
  }

  @ParameterizedTest
  @ValueSource(ints = {0, 1, 2, 3, 4, 5})
  void beansAreDestroyedAsWithoutTheStarter(int seed) {
    var beans =
        new ArrayList<Class<?>>(
            List.of(Exports.class, Cleaner.class, Caller.class, ClientUser.class, Secrets.class));
    if (seed >= 2) {
      beans.addAll(List.of(ThreadPoolTaskExecutor.class, ThreadPoolTaskScheduler.class));
    }
    Collections.shuffle(beans, new Random(seed));
    List<String> expected;
    if (seed % 2 == 0) {
      try (Stile client = Stile.connect(NODE.addresses())) {
        var plain = boot.withInitializer(it -> it.getBeanFactory().registerSingleton("c", client));
        expected = observe(plain, beans).destroyed;
      }
    } else {
      beans.add(OwnClient.class);
      expected = observe(boot, beans).destroyed;
    }
    Observer actual = observe(starter, beans);
    assertThat(actual.destroyed).hasSize(7);
    assertThat(resources(actual.destroyed)).hasSize(5).isEqualTo(resources(expected));
    assertThat(actual.afterTheClient).isSubsetOf("Secrets");
    assertThat(actual.client.isClosed()).isTrue();
  }

  private static List<String> resources(List<String> names) {
    return names.stream().filter(name -> !name.matches(".*(Executor|Scheduler)")).toList();
  }

  /** Spring's executor for virtual threads leaves its tasks to the client's interrupt. */
  @Test
  void clientClosesBeforeTheBeansThatLockedWorkMayNeed() {
    Observer actual = observe(starter, List.of(Secrets.class, Exports.class));
    assertThat(actual.afterTheClient).containsExactly("Secrets");
  }

  /** Closes its client where the starter can't put that off. */
  static class ClientFactory extends AbstractFactoryBean<Stile> {
    @Override
    public Class<?> getObjectType() {
      return Stile.class;
    }

    @Override
    protected Stile createInstance() {
      return Stile.connect(NODE.addresses());
    }

    @Override
    protected void destroyInstance(Stile client) {
      client.close();
    }
  }

  @Test
  void clientOfAFactoryBeanOutlivesItsUsers() {
    Observer actual =
        observe(starter, List.of(Exports.class, ThreadPoolTaskExecutor.class, ClientFactory.class));
    assertThat(actual.destroyed).containsSubsequence("ThreadPoolTaskExecutor", "Exports");
    assertThat(actual.afterTheClient).isEmpty();
    assertThat(actual.client.isClosed()).isTrue();
  }

  static class Store {
    @WithLock(key = "'flush'")
    public void flush() {}
  }

  static class LazyCaller extends Resource {
    final Store store;

    LazyCaller(@Lazy Store store) {
      this.store = store;
    }
  }

  @Test
  void clientOutlivesAnOlderBeanThatGetsALockingBeanLazily() {
    var observer = new Observer();
    starter
        .withInitializer(it -> it.getBeanFactory().addBeanPostProcessor(observer))
        .withBean("caller", LazyCaller.class)
        .withBean(Store.class)
        .run(context -> {
          observer.client = context.getBean(Stile.class);
          context.getBean(LazyCaller.class).store.flush();
        });
    assertThat(observer.destroyed).contains("caller");
    assertThat(observer.afterTheClient).isEmpty();
  }

  record LateCaller(ObjectProvider<Store> stores) {
    @PreDestroy
    void flush() {
      stores.getObject().flush();
      EVENTS.add("flushed");
    }
  }

  @Test
  void clientClosesAlthoughADestroyMethodCreatesALockingBean() {
    Stile client = Stile.builder(NODE.addresses()).retryFor(PATIENCE).connect();
    starter
        .withBean(Stile.class, () -> client)
        .withBean(LateCaller.class)
        .withBean(Store.class, Store::new, definition -> definition.setScope("prototype"))
        .run(context -> assertThat(context).hasNotFailed());
    assertThat(EVENTS).containsExactly("flushed");
    assertThat(client.isClosed()).isTrue();
  }

  private static ThreadPoolTaskExecutor waitingExecutor() {
    var executor = new ThreadPoolTaskExecutor();
    executor.setWaitForTasksToCompleteOnShutdown(true);
    executor.setAwaitTerminationMillis(PATIENCE.toMillis());
    return executor;
  }

  @ParameterizedTest
  @ValueSource(strings = {"taskExecutor", "applicationTaskExecutor"})
  void taskEndsUnderItsLockBeforeItsBeanIsDestroyed(String executor) {
    ApplicationContextRunner runner = starter.withBean(Exports.class);
    if (executor.equals("taskExecutor")) {
      runner =
          runner.withBean(
              executor, ThreadPoolTaskExecutor.class, DestructionOrderTest::waitingExecutor);
    }
    runner.run(context -> {
      ThreadPoolExecutor pool =
          context.getBean(executor, ThreadPoolTaskExecutor.class).getThreadPoolExecutor();
      var begun = new CompletableFuture<Void>();
      var closing = new CompletableFuture<Void>();
      context.addApplicationListener(event -> closing.complete(null));
      Runnable work =
          () -> {
            begun.complete(null);
            closing.join();
            if (executor.equals("taskExecutor")) {
              await().atMost(PATIENCE).until(pool::isShutdown);
            }
            EVENTS.add("held: " + CurrentLock.get().isHeld());
          };
      context.getBean(Exports.class).export(work);
      begun.get();
    });
    assertThat(EVENTS).containsExactly("held: true", "Exports is destroyed");
    assertThat(NODE.isHeld("export")).isFalse();
  }

  /** These are the README's properties. Boot creates this executor before all other beans. */
  @Test
  void bootWaitsForItsTasksBeforeTheirBeansAreDestroyed() {
    var waiting =
        starter.withPropertyValues("spring.task.execution.shutdown.await-termination=true");
    Observer actual = observe(waiting, List.of(Secrets.class, Exports.class));
    assertThat(actual.destroyed)
        .containsSubsequence("applicationTaskExecutor", "Exports", "Secrets");
  }

  static class Broken {
    Broken() {
      throw new IllegalStateException("the start fails");
    }
  }

  @Test
  void clientOutlivesALockingBeanAfterAFailedStart() {
    var observer = new Observer();
    starter
        .withInitializer(it -> it.getBeanFactory().addBeanPostProcessor(observer))
        .withBean("cleaner", Cleaner.class)
        .withBean(Stile.class, () -> observer.client = Stile.connect(NODE.addresses()))
        .withBean(Broken.class)
        .run(context -> assertThat(context).hasFailed());
    assertThat(observer.destroyed).contains("cleaner");
    assertThat(observer.afterTheClient).doesNotContain("cleaner");
    assertThat(observer.client.isClosed()).isTrue();
  }

  /** Spring warns of each bean while it misses a post-processor that it has counted. */
  @Test
  void springDoesNotWarnOfTheBeans() {
    try (var warnings = new Warnings("org.springframework.context.support", "Bean '")) {
      starter.withBean(Exports.class).run(context -> assertThat(context).hasNotFailed());
      assertThat(warnings.lines).isEmpty();
    }
  }

  @Test
  void clientThatTheApplicationRemovesClosesAtOnce() {
    starter
        .withBean(Exports.class)
        .run(context -> {
          Stile client = context.getBean(Stile.class);
          ((BeanDefinitionRegistry) context.getBeanFactory()).removeBeanDefinition("stile");
          assertThat(client.isClosed()).isTrue();
        });
  }

  @Test
  void clientWithoutADestroyMethodStaysOpen() {
    try (Stile client = Stile.connect(NODE.addresses())) {
      starter
          .withBean(Stile.class, () -> client, definition -> definition.setDestroyMethodName(""))
          .run(context -> assertThat(context).hasSingleBean(Stile.class));
      assertThat(client.isClosed()).isFalse();
    }
  }
}
