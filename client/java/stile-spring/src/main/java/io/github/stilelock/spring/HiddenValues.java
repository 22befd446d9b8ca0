package io.github.stilelock.spring;

import java.util.List;
import java.util.Set;
import java.util.stream.Collectors;
import org.jspecify.annotations.Nullable;
import org.springframework.boot.context.properties.bind.AbstractBindHandler;
import org.springframework.boot.context.properties.bind.BindContext;
import org.springframework.boot.context.properties.bind.BindException;
import org.springframework.boot.context.properties.bind.BindHandler;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.bind.UnboundConfigurationPropertiesException;
import org.springframework.boot.context.properties.source.ConfigurationProperty;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;
import org.springframework.core.env.Environment;

/**
 * Boot reports an unknown or invalid property with its value, which may be a URL with a secret.
 * This handler replaces such a value under {@code stile}: SPEC.md 13.36.
 */
final class HiddenValues extends AbstractBindHandler {
  private static final ConfigurationPropertyName ROOT = ConfigurationPropertyName.of("stile");
  private static final String HIDDEN = "(hidden; a URL belongs in stile.addresses or STILE_URL)";

  private final Environment environment;

  HiddenValues(BindHandler parent, Environment environment) {
    super(parent);
    this.environment = environment;
  }

  @Override
  public @Nullable Object onFailure(
      ConfigurationPropertyName name, Bindable<?> target, BindContext context, Exception error)
      throws Exception {
    boolean isOurs = ROOT.equals(name) || ROOT.isAncestorOf(name);
    if (!isOurs || error instanceof BindException) {
      return super.onFailure(name, target, context, error);
    }
    if (error instanceof UnboundConfigurationPropertiesException unknown) {
      Set<ConfigurationProperty> properties =
          unknown.getUnboundProperties().stream().map(this::shown).collect(Collectors.toSet());
      throw new UnboundConfigurationPropertiesException(properties);
    }
    ConfigurationProperty property = context.getConfigurationProperty();
    if (property != null && mayBeUrl(property)) {
      return refuse(
          name, target, "its value is invalid " + HIDDEN + ", in " + property.getOrigin());
    }
    return super.onFailure(name, target, context, error);
  }

  /**
   * Always throws. Boot would attach the property to any other exception than a {@link
   * BindException}, and only a binder can create one of those.
   */
  private static Object refuse(ConfigurationPropertyName name, Bindable<?> target, String reason) {
    var refusal =
        new BindHandler() {
          @Override
          public <T> Bindable<T> onStart(
              ConfigurationPropertyName started, Bindable<T> type, BindContext context) {
            throw new IllegalArgumentException(reason);
          }
        };
    return new Binder(List.of()).bind(name, target, refusal);
  }

  private ConfigurationProperty shown(ConfigurationProperty property) {
    return mayBeUrl(property)
        ? new ConfigurationProperty(property.getName(), HIDDEN, property.getOrigin())
        : property;
  }

  /**
   * Boot's report has the value as it is written, and the exception has it without placeholders.
   */
  private boolean mayBeUrl(ConfigurationProperty property) {
    String written = property.getValue().toString();
    return mayBeUrl(written) || mayBeUrl(environment.resolvePlaceholders(written));
  }

  static boolean mayBeUrl(String text) {
    return text.contains("@") || text.contains("://");
  }
}
