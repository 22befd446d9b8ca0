package io.github.stilelock.spring;

import static org.springframework.core.env.StandardEnvironment.SYSTEM_ENVIRONMENT_PROPERTY_SOURCE_NAME;

import io.github.stilelock.Stile;
import io.github.stilelock.StileBuilder;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.jspecify.annotations.Nullable;
import org.springframework.boot.context.properties.bind.AbstractBindHandler;
import org.springframework.boot.context.properties.bind.BindContext;
import org.springframework.boot.context.properties.bind.BindHandler;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.source.ConfigurationProperty;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.MapPropertySource;
import org.springframework.core.env.PropertySource;
import org.springframework.util.Assert;

/** Has {@link Stile#fromEnv} read the variables that no property replaces: SPEC.md 13.26. */
final class Variables {
  /** Boot binds these to properties, but they would look like mistakes to the client. */
  private static final List<String> RELAXED_FORMS =
      List.of("STILE_ADDRESSES", "STILE_SECRET", "STILE_SECRETFILE", "STILE_RETRYFOR");

  private static final List<String> SERVERS = List.of("STILE_URL", "STILE_URL_FILE", "STILE_ADDRS");

  private static final List<String> TLS =
      List.of("STILE_TLS", "STILE_TLS_CA", "STILE_TLS_CERT", "STILE_TLS_KEY");

  private Variables() {}

  /** Returns a builder with the addresses, and all that the properties leave to the variables. */
  static StileBuilder builder(ConfigurableEnvironment environment, StileProperties properties) {
    Map<String, String> variables = read(environment);
    RELAXED_FORMS.forEach(variables::remove);
    if (properties.name() != null) {
      variables.remove("STILE_NAME");
    }
    if (properties.retryFor() != null) {
      variables.remove("STILE_RETRY_FOR");
    }
    if (properties.secret() != null || properties.secretFile() != null) {
      variables.remove("STILE_SECRET_FILE");
    }
    // Boot has bound both switches to their properties. A blank value stays, to be refused.
    boolean blankTls = variables.getOrDefault("STILE_TLS", "unset").isBlank();
    if (properties.sslBundle() != null) {
      TLS.forEach(variables::remove);
    } else if (properties.tls() || !blankTls) {
      variables.put("STILE_TLS", String.valueOf(properties.tls()));
    }
    boolean blankPlaintext = variables.getOrDefault("STILE_PLAINTEXT", "unset").isBlank();
    if (properties.plaintext() || !blankPlaintext) {
      variables.put("STILE_PLAINTEXT", String.valueOf(properties.plaintext()));
    }
    if (!properties.addresses().isEmpty()) {
      // Boot has split the text at its commas, also those of a URL.
      return Stile.fromEnv(variables, String.join(",", properties.addresses()));
    }
    StileBuilder builder = Stile.fromEnv(variables); // It names a blank or misspelt variable.
    // A default of localhost would give each machine locks of its own.
    Assert.state(
        SERVERS.stream().anyMatch(variables::containsKey),
        "set stile.addresses, or the variable STILE_URL or STILE_ADDRS, to the URL of the cluster or to the host of each lock server");
    return builder;
  }

  /** The property source comes first, because a {@code @StileTest} hides variables there. */
  private static Map<String, String> read(ConfigurableEnvironment environment) {
    PropertySource<?> source =
        environment.getPropertySources().get(SYSTEM_ENVIRONMENT_PROPERTY_SOURCE_NAME);
    Map<String, Object> all =
        source instanceof MapPropertySource map
            ? map.getSource()
            : environment.getSystemEnvironment();
    var variables = new HashMap<String, String>();
    all.forEach((name, value) -> variables.put(name, String.valueOf(value)));
    return variables;
  }

  /** Leaves {@code STILE_RETRY_FOR} to the client if Boot cannot read it, as with {@code 1m30s}. */
  static BindHandler leavingDurations(BindHandler parent, ConfigurableEnvironment environment) {
    return new AbstractBindHandler(parent) {
      @Override
      public @Nullable Object onFailure(
          ConfigurationPropertyName name, Bindable<?> target, BindContext context, Exception error)
          throws Exception {
        ConfigurationProperty property = context.getConfigurationProperty();
        boolean isVariable =
            name.toString().equals("stile.retry-for")
                && property != null
                && property.getValue().equals(read(environment).get("STILE_RETRY_FOR"));
        if (!isVariable) {
          return super.onFailure(name, target, context, error);
        }
        // Otherwise the same property in a file would count as unknown.
        super.onSuccess(name, target, context, property.getValue());
        return null;
      }
    };
  }
}
