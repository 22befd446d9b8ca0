package io.github.stilelock.spring;

import io.github.stilelock.LeaseLostException;
import io.github.stilelock.NotGrantedException;
import io.github.stilelock.Stile;
import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Runs a method of a bean under a lock, as {@link Stile#callLocked} does.
 *
 * <pre>
 * &#64;WithLock(key = "'orders/' + #id", waitFor = "5s")
 * &#64;Transactional
 * public void ship(long id) {
 *   orders.markShipped(id, CurrentLock.get().token());
 * }
 * </pre>
 *
 * <p>The lock is taken before the method's transaction begins, and released after its commit or
 * rollback.
 *
 * <p>If the <em>caller</em> has a transaction open, the lock is held until that transaction has
 * ended, and a loss makes its next locked call and its commit fail. The database cannot see a
 * deadlock that involves a key. So from 60 seconds after the method, the lock is lost if another
 * caller waits for it, or if the thread has not run for that long. And a method without {@code
 * waitFor} throws {@link NotGrantedException} after 5 seconds if its transaction holds a key that
 * sorts later, for which another caller waits.
 *
 * <p>The lock ends with the method if the caller's transaction is read-only or belongs to Spring's
 * test runner, or if the method's {@code @Transactional} suspends that transaction or begins one in
 * another database. The caller may have read its data before the lock, so the first call that joins
 * a transaction logs a warning.
 *
 * <p>A JPA persistence context that is open before the call returns entities as they were before
 * the lock. So the application fails to start if Boot has turned {@code spring.jpa.open-in-view} on
 * by default. Otherwise the first call with such a context logs a warning.
 *
 * <p>If the lock is lost, the thread is interrupted and the call throws {@link LeaseLostException}.
 * Every transaction that the thread then begins to commit within the method is rolled back, if its
 * manager is a bean. A commit that has begun goes on, and JPA sends its writes inside the commit,
 * so only the token keeps every late write out, and the exception can follow a commit. An interrupt
 * of the wait throws {@link InterruptedException} if the method declares it; otherwise it throws
 * {@link java.util.concurrent.CancellationException} and the thread stays interrupted.
 *
 * <p>Annotated methods are reentrant: one that the thread calls with a key that it holds through
 * this annotation, also for a transaction, shares that lock. As with {@code @Transactional}, <b>a
 * call on {@code this} bypasses the annotation</b>.
 *
 * <p>The bean fails to start if the expression is malformed or names an unknown argument, if the
 * method is private, static or final, if it is declared as an init or destroy method, as with
 * {@code @PostConstruct}, if it is a {@code @Bean} method that returns a functional interface, or
 * if its signature shows work that would outlast the lock: a future, a {@code Callable}, a reactive
 * type, Kotlin's {@code suspend}, {@code Flow} or {@code Sequence}, or an asynchronous result of
 * Spring MVC such as {@code DeferredResult}. An {@code @Async} method may return a future: it takes
 * the lock in its own thread.
 *
 * <p>The result of each call is checked too, whatever its declared type. A future of the JDK keeps
 * the lock until it is done, as in {@link Stile#callLocked}. A {@code Stream} is read to its end
 * under the lock, and the caller gets a stream of its elements. The other types above cause an
 * {@link IllegalStateException}. Any other result, such as an {@code Iterator}, counts as finished.
 *
 * <p>All attributes may contain {@code ${placeholders}}. Without Boot's auto-configuration, as in a
 * test slice, import {@link WithLockPostProcessor}.
 */
@Target(ElementType.METHOD)
@Retention(RetentionPolicy.RUNTIME)
@Documented
public @interface WithLock {
  /**
   * Returns a SpEL expression for the key. It may use arguments ({@code #id}, or {@code #p0} for
   * the first) and beans ({@code @tenants.current()}). The key is {@link Stile#keyOf} of the
   * result, so any text is valid. A direct call must pass its text through {@code keyOf} to take
   * the same lock. The method logs a warning the first time that {@code keyOf} changes a text that
   * was a valid key already.
   *
   * <p>The result, and each value that {@code +} joins to a text, must be a text, number, boolean,
   * UUID, enum constant or date. Null, and objects whose text may differ between machines, cause an
   * {@link IllegalArgumentException}, and the method does not run. The arguments of methods that
   * the expression calls are not checked.
   */
  String key();

  /**
   * Returns how long to wait before the call throws {@link NotGrantedException}, such as {@code
   * "5s"}. {@code "0s"} tries once. The default is no limit. With {@link SkipIfBusy}, the default
   * is not to wait, and a busy key skips the method instead.
   */
  String waitFor() default "";

  /** Returns the lease, such as {@code "10s"}. It is renewed. The default is the servers'. */
  String lease() default "";
}
