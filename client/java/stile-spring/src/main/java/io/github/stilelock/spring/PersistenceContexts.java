package io.github.stilelock.spring;

import org.jspecify.annotations.Nullable;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ClassUtils;

/** Finds a JPA persistence context that Spring has bound to the thread, as open-in-view does. */
final class PersistenceContexts {
  /** Null if the application lacks spring-orm. */
  private static final @Nullable Class<?> HOLDER =
      find("org.springframework.orm.jpa.EntityManagerHolder");

  private static final @Nullable Class<?> MANAGER =
      find("org.springframework.orm.jpa.JpaTransactionManager");

  private PersistenceContexts() {}

  private static @Nullable Class<?> find(String name) {
    ClassLoader loader = PersistenceContexts.class.getClassLoader();
    return ClassUtils.isPresent(name, loader) ? ClassUtils.resolveClassName(name, loader) : null;
  }

  static boolean isManager(@Nullable Object bean) {
    return MANAGER != null && MANAGER.isInstance(bean);
  }

  static boolean isAnyBound() {
    if (HOLDER == null) {
      return false;
    }
    for (Object resource : TransactionSynchronizationManager.getResourceMap().values()) {
      if (HOLDER.isInstance(resource)) {
        return true;
      }
    }
    return false;
  }
}
