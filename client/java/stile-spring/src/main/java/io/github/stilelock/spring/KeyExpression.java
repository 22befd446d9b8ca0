package io.github.stilelock.spring;

import java.lang.reflect.Method;
import java.time.temporal.TemporalAccessor;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeSet;
import java.util.UUID;
import org.jspecify.annotations.Nullable;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.context.expression.BeanFactoryResolver;
import org.springframework.core.DefaultParameterNameDiscoverer;
import org.springframework.expression.spel.ExpressionState;
import org.springframework.expression.spel.SpelNode;
import org.springframework.expression.spel.ast.CompoundExpression;
import org.springframework.expression.spel.ast.MethodReference;
import org.springframework.expression.spel.ast.OpPlus;
import org.springframework.expression.spel.ast.Projection;
import org.springframework.expression.spel.ast.PropertyOrFieldReference;
import org.springframework.expression.spel.ast.Selection;
import org.springframework.expression.spel.ast.Ternary;
import org.springframework.expression.spel.ast.VariableReference;
import org.springframework.expression.spel.standard.SpelExpressionParser;
import org.springframework.expression.spel.support.StandardEvaluationContext;
import org.springframework.util.Assert;

/**
 * The key of a {@link WithLock} method. SpEL alone would make {@code orders/null} of a misspelled
 * argument, and a key that excludes nobody of an object without {@code toString}.
 */
final class KeyExpression {
  private static final List<Class<?>> STABLE_TYPES =
      List.of(
          CharSequence.class,
          Character.class,
          Number.class,
          Boolean.class,
          UUID.class,
          Enum.class,
          TemporalAccessor.class);

  private final SpelNode expression;
  private final Map<String, Integer> positions = new HashMap<>();
  private final boolean hasNames;
  private final StandardEvaluationContext shared = new StandardEvaluationContext();

  KeyExpression(String text, Method method, BeanFactory beans) {
    expression = new SpelExpressionParser().parseRaw(text).getAST();
    @Nullable String[] names = new DefaultParameterNameDiscoverer().getParameterNames(method);
    hasNames = names != null;
    for (int i = 0; i < method.getParameterCount(); i++) {
      positions.putIfAbsent("p" + i, i);
      positions.putIfAbsent("a" + i, i);
      if (names != null && i < names.length && names[i] != null) {
        positions.put(names[i], i);
      }
    }
    check(expression, false);
    shared.setBeanResolver(new BeanFactoryResolver(beans));
  }

  /** Returns the text of the key, for a {@link KeyMapper}. */
  String evaluate(@Nullable Object[] arguments) {
    var context = new StandardEvaluationContext();
    shared.applyDelegatesTo(context);
    positions.forEach((name, position) -> context.setVariable(name, arguments[position]));
    String text = textOf(valueOf(expression, new ExpressionState(context)));
    Assert.isTrue(!text.isEmpty(), "the key is empty");
    return text;
  }

  /** Joins texts itself, to see each part. */
  private static @Nullable Object valueOf(SpelNode node, ExpressionState state) {
    if (node instanceof Ternary && node.getChild(0).getValue(state) instanceof Boolean condition) {
      return valueOf(node.getChild(condition ? 1 : 2), state);
    }
    if (node instanceof OpPlus && node.getChildCount() == 2) {
      Object left = valueOf(node.getChild(0), state);
      Object right = valueOf(node.getChild(1), state);
      if (!(left instanceof Number && right instanceof Number)) {
        return textOf(left) + textOf(right);
      }
    }
    return node.getValue(state);
  }

  /** There is no root object, so a name needs an object before it. */
  private void check(SpelNode node, boolean hasObject) {
    String text = node.toStringAST();
    if (node instanceof VariableReference
        && !positions.containsKey(text.substring(1))
        && !(hasObject && text.equals("#this"))) {
      throw new IllegalArgumentException(
          text
              + " is not an argument: "
              + (hasNames
                  ? "the method has " + new TreeSet<>(positions.keySet())
                  : "compile with -parameters, or write #p0 for the first argument"));
    }
    if (!hasObject
        && (node instanceof PropertyOrFieldReference || node instanceof MethodReference)) {
      throw new IllegalArgumentException(
          text + " is unknown: quote a text, and put # before an argument, as in 'orders/' + #id");
    }
    boolean isChain = node instanceof CompoundExpression;
    boolean iterates = node instanceof Selection || node instanceof Projection;
    for (int i = 0; i < node.getChildCount(); i++) {
      check(node.getChild(i), hasObject || iterates || isChain && i > 0);
    }
  }

  private static String textOf(@Nullable Object value) {
    Assert.isTrue(value != null, "a value in the key is null");
    Assert.isTrue(
        STABLE_TYPES.stream().anyMatch(type -> type.isInstance(value)),
        () ->
            "a value in the key is a %s, whose text may differ between machines: use its id"
                .formatted(value.getClass().getTypeName()));
    return value.toString();
  }
}
