package io.github.stilelock.spring;

import java.util.ArrayList;
import org.jspecify.annotations.Nullable;
import org.springframework.aop.scope.ScopedObject;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.transaction.ConfigurableTransactionManager;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.transaction.TransactionStatus;

/**
 * Turns a commit into a rollback if the thread runs a {@link WithLock} method whose lock is lost,
 * or if a lock is lost that was held for this transaction. As a listener of the transaction
 * manager, it also sees the transactions of the beans that the method calls, and it comes after
 * their synchronizations.
 */
final class CommitCheck implements TransactionExecutionListener {
  private static final CommitCheck FOR_JPA = new CommitCheck();
  private static final CommitCheck FOR_OTHERS = new CommitCheck();

  private CommitCheck() {}

  /** Adds the check to a bean, if that is a transaction manager. */
  static void addTo(@Nullable Object bean) {
    // A scoped proxy may have no target yet. The target is a bean of its own.
    boolean blocking =
        bean instanceof PlatformTransactionManager && !(bean instanceof ScopedObject);
    CommitCheck check = PersistenceContexts.isManager(bean) ? FOR_JPA : FOR_OTHERS;
    if (blocking
        && bean instanceof ConfigurableTransactionManager manager
        && !manager.getTransactionExecutionListeners().contains(check)) {
      // A new list, because the manager of a parent context may be in use.
      var listeners = new ArrayList<>(manager.getTransactionExecutionListeners());
      listeners.add(check);
      manager.setTransactionExecutionListeners(listeners);
    }
  }

  /** Adds the check to the managers that exist already, also in parent contexts. */
  static void addToAll(@Nullable BeanFactory factory) {
    if (factory instanceof ConfigurableListableBeanFactory beans) {
      for (String name : beans.getSingletonNames()) {
        addTo(beans.getSingleton(name));
      }
      addToAll(beans.getParentBeanFactory());
    }
  }

  @Override
  public void afterBegin(TransactionExecution transaction, @Nullable Throwable failure) {
    if (failure == null && transaction.isNewTransaction()) {
      OpenTransaction.noteBegin(transaction.getTransactionName());
    }
  }

  @Override
  public void beforeCommit(TransactionExecution transaction) {
    CurrentLock.checkNoneLost();
    OpenTransaction current = transaction.isNewTransaction() ? OpenTransaction.current() : null;
    if (current == null || current.locks().isEmpty()) {
      return;
    }
    // JPA would write inside the commit, where it can wait for a row until the lock is lost.
    if (this == FOR_JPA && transaction instanceof TransactionStatus status) {
      status.flush();
    }
    current.locks().forEach(PostponedRelease::commitBegins);
  }
}
