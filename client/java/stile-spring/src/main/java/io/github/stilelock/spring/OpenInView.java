package io.github.stilelock.spring;

import static org.springframework.core.annotation.AnnotatedElementUtils.findMergedAnnotation;

import java.lang.reflect.Method;
import java.util.Collection;
import java.util.stream.Stream;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.core.annotation.AnnotationUtils;
import org.springframework.core.env.Environment;
import org.springframework.util.ReflectionUtils;

/** Refuses {@link WithLock} where Boot has turned open-in-view on without being asked. */
final class OpenInView {
  private static final String PROPERTY = "spring.jpa.open-in-view";

  /** Boot 3 and Boot 4 have it in different packages. */
  private static final String BOOTS_CONFIGURATION = ".JpaBaseConfiguration$JpaWebConfiguration";

  private OpenInView() {}

  /** Also goes by the types of the beans that don't exist yet, so that they stop the start too. */
  static void check(ConfigurableListableBeanFactory beans, Collection<Method> known) {
    if (!isOnByDefault(beans)) {
      return;
    }
    known.forEach(OpenInView::refuseIfLocked);
    for (String name : beans.getBeanDefinitionNames()) {
      Stream.of(methodsOf(beans, name)).forEach(OpenInView::refuseIfLocked);
    }
  }

  private static void refuseIfLocked(Method method) {
    WithLock settings = findMergedAnnotation(method, WithLock.class);
    if (settings != null) {
      throw new IllegalStateException(
          ("%s: Spring Boot has turned open-in-view on, so JPA would return entities as they were"
                  + " before the lock, and updates could be lost: set %s=false. If you need"
                  + " open-in-view, set it to true, and call EntityManager.refresh in the method")
              .formatted(LockedMethod.describe(method, settings), PROPERTY));
    }
  }

  private static boolean isOnByDefault(ConfigurableListableBeanFactory beans) {
    boolean isOn =
        Stream.of(beans.getBeanDefinitionNames()).anyMatch(it -> it.endsWith(BOOTS_CONFIGURATION));
    return isOn && !beans.getBean(Environment.class).containsProperty(PROPERTY);
  }

  private static Method[] methodsOf(ConfigurableListableBeanFactory beans, String name) {
    try {
      Class<?> type = beans.getType(name, /* allowFactoryBeanInit= */ false);
      if (type != null && AnnotationUtils.isCandidateClass(type, WithLock.class)) {
        return ReflectionUtils.getUniqueDeclaredMethods(type);
      }
    } catch (RuntimeException | LinkageError ignored) {
      // A lazy bean may need a library that the application lacks. Then it is never used.
    }
    return new Method[0];
  }
}
