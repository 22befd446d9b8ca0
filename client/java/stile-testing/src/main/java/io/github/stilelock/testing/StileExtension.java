package io.github.stilelock.testing;

import static org.junit.platform.commons.support.AnnotationSupport.findAnnotatedFields;
import static org.junit.platform.commons.support.AnnotationSupport.findAnnotation;
import static org.junit.platform.commons.support.AnnotationSupport.findRepeatableAnnotations;

import java.lang.reflect.Field;
import java.util.Objects;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;
import org.junit.jupiter.api.extension.RegisterExtension;

/** Implements {@link StileTest} for JUnit. */
@SuppressWarnings("deprecation") // JUnit 5 lacks the replacements.
final class StileExtension implements ParameterResolver {
  private static final String SPRING_EXTENSION =
      "org.springframework.test.context.junit.jupiter.SpringExtension";

  /** JUnit closes the one interface up to 5.12, and the other since. */
  private record Running(TestServer server)
      implements ExtensionContext.Store.CloseableResource, AutoCloseable {
    @Override
    public void close() {
      server.close();
    }
  }

  @Override
  public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
    return parameter.getParameter().getType() == TestServer.class
        && !(usesSpring(context) && SpringSupport.injects(parameter, context));
  }

  @Override
  public TestServer resolveParameter(ParameterContext parameter, ExtensionContext context) {
    if (usesSpring(context)) {
      return SpringSupport.server(context);
    }
    StileTest settings =
        classes(context)
            .flatMap(type -> findAnnotation(type, StileTest.class).stream())
            .findFirst()
            .orElseThrow();
    return context
        .getStore(ExtensionContext.Namespace.create(StileExtension.class))
        .getOrComputeIfAbsent(
            settings, it -> new Running(new TestServer(it.nodes(), it.flags())), Running.class)
        .server();
  }

  /** Compares names, because Spring may be absent. */
  private static boolean usesSpring(ExtensionContext context) {
    return classes(context)
        .flatMap(StileExtension::extensions)
        .anyMatch(extension -> extension.getName().equals(SPRING_EXTENSION));
  }

  private static Stream<Class<?>> extensions(Class<?> type) {
    return Stream.concat(
        findRepeatableAnnotations(type, ExtendWith.class).stream()
            .flatMap(annotation -> Stream.of(annotation.value())),
        findAnnotatedFields(type, RegisterExtension.class).stream().map(Field::getType));
  }

  /** Returns the test class, and then those that it is nested in. */
  private static Stream<Class<?>> classes(ExtensionContext context) {
    return Stream.iterate(context, Objects::nonNull, inner -> inner.getParent().orElse(null))
        .flatMap(each -> each.getTestClass().stream());
  }
}
