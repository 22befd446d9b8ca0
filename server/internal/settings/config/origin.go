package config

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
	"go.yaml.in/yaml/v3"
)

// sources finds the settings that are not on the command line, as a kong.Resolver, and remembers
// where.
type sources struct {
	file  yamlFile
	found map[string]found // by flag
}

type found struct{ value, where string }

// Resolve implements kong.Resolver. It is called for each flag that is not on the command line.
//
// A setting without a value is an error. An empty list of peers, which Docker Compose makes of an
// unset variable, would start a node that grants locks beside its cluster.
func (s *sources) Resolve(_ *kong.Context, _ *kong.Path, flag *kong.Flag) (any, error) {
	for _, env := range flag.Envs {
		if value, ok := os.LookupEnv(env); ok {
			if isBlank(value) {
				return nil, fmt.Errorf("%s has no value in the environment: give it one, or unset it", env)
			}
			s.found[flag.Name] = found{value, env}
			return value, nil
		}
	}
	node, ok := s.file.settings[flag.Name]
	if !ok || node.Kind == yaml.MappingNode { // Validate refuses that
		return nil, nil
	}
	value, where := yamlValue(&node), fmt.Sprintf("%s, line %d", s.file.name, node.Line)
	if isBlank(value) || node.Tag == "!!null" {
		return nil, fmt.Errorf("%s: %q has no value: write one, or remove the line", where, flag.Name)
	}
	s.found[flag.Name] = found{value, where}
	return value, nil
}

// has reports whether the environment or the file has a setting that is not on the command line.
func (s *sources) has(setting string) bool {
	_, ok := s.found[setting]
	return ok
}

// Validate implements kong.Resolver.
func (s *sources) Validate(app *kong.Application) error { return s.file.validate(app) }

var flagName = regexp.MustCompile(`--[a-z][a-z-]*`)

// explain adds the sources of the settings that an error names, which need not be the
// command line.
func (s *sources) explain(err error) error {
	text := err.Error()
	var from []string
	for _, name := range flagName.FindAllString(text, -1) {
		where := s.found[strings.TrimPrefix(name, "--")].where
		if says := name + " is from " + where; where != "" && !slices.Contains(from, says) && !strings.Contains(text, where) {
			from = append(from, says)
		}
	}
	if len(from) == 0 {
		return err
	}
	return fmt.Errorf("%w (%s)", err, strings.Join(from, ", "))
}

// blank returns an error if a flag has no value.
func blank(args []string) error {
	for i, arg := range args {
		name, value, ok := strings.Cut(arg, "=")
		if !ok && i > 0 {
			name, value, ok = args[i-1], arg, !strings.Contains(args[i-1], "=")
		}
		if ok && strings.HasPrefix(name, "--") && isBlank(value) {
			return fmt.Errorf("%s has no value: give one, or leave the flag out", name)
		}
	}
	return nil
}

func isBlank(value string) bool { return strings.TrimSpace(value) == "" }

// environment returns the variables in effect, and warnings about those that may be
// unintended.
func (s *sources) environment(app *kong.Application) (counts, warnings []string) {
	var shared []string
	for _, flag := range app.Flags {
		value, env := s.found[flag.Name].value, s.found[flag.Name].where
		if !slices.Contains(flag.Envs, env) {
			continue
		}
		counts = append(counts, env)
		if slices.Contains(sharedWithClients, env) {
			shared = append(shared, env)
		}
		if node, ok := s.file.settings[flag.Name]; ok && yamlValue(&node) != value {
			warnings = append(warnings, fmt.Sprintf("%s=%s in the environment overrides %s: %s (%s, line %d)", env, value, flag.Name, yamlValue(&node), s.file.name, node.Line))
		}
	}
	// An environment that gives the node its own address was made for that node, as in a container of compose.yaml.
	if slices.Contains(counts, variableOf("advertise")) {
		return counts, warnings
	}
	for _, env := range ofClients {
		if _, ok := os.LookupEnv(env); ok && len(shared) > 0 {
			warnings = append(warnings, fmt.Sprintf("this node uses %s from the environment, which also has %s, a variable of clients: if they are meant for a client, unset them or override them with flags", strings.Join(shared, ", "), env))
			break
		}
	}
	return counts, warnings
}

// fileLike reports whether an argument is probably a settings file.
func fileLike(arg string) bool {
	if strings.HasSuffix(arg, ".yaml") || strings.HasSuffix(arg, ".yml") {
		return true
	}
	info, err := os.Stat(arg)
	return err == nil && info.Mode().IsRegular()
}
