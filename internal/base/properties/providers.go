package properties

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// The classes of Kafka's built-in config providers (KIP-297, KIP-632, KIP-887).
const (
	fileProvider      = "org.apache.kafka.common.config.provider.FileConfigProvider"
	directoryProvider = "org.apache.kafka.common.config.provider.DirectoryConfigProvider"
	envProvider       = "org.apache.kafka.common.config.provider.EnvVarConfigProvider"
)

var (
	usualProviders = map[string]string{"file": fileProvider, "dir": directoryProvider, "directory": directoryProvider, "env": envProvider}
	reference      = regexp.MustCompile(`\$\{([^}:]*):(?:([^}:]*):)?([^}]*)\}`)
)

// IsProviderKey reports whether a key declares or configures a config provider.
func IsProviderKey(key string) bool {
	return key == "config.providers" || strings.HasPrefix(key, "config.providers.")
}

// Providers resolves ${provider:[path:]key} references. It reads this process's files and
// environment, so it must never be given values that arrived over the network.
type Providers struct {
	// Settings contains the config.providers keys.
	Settings map[string]string
	// Implied enables the built-in providers under their usual names. A connector's
	// providers are declared in its worker's file.
	Implied bool
}

// Expand replaces the references in a value. The replacements are not expanded again.
func (p Providers) Expand(value string) (string, error) {
	var errs []error
	expanded := reference.ReplaceAllStringFunc(value, func(ref string) string {
		m := reference.FindStringSubmatch(ref)
		name := m[1]
		class := p.Settings["config.providers."+name+".class"]
		switch {
		case p.Implied:
			class = cmp.Or(class, usualProviders[name])
		case slices.Contains(List(p.Settings["config.providers"]), name):
		case usualProviders[name] != "":
			errs = append(errs, fmt.Errorf("config provider %q is not listed in config.providers", name))
			return ref
		default:
			return ref // literal text, as in Kafka
		}
		resolved, err := p.lookup(name, class, m[2], m[3])
		if err != nil {
			errs = append(errs, fmt.Errorf("config provider %q: %w", name, err))
			return ref
		}
		return resolved
	})
	return expanded, errors.Join(errs...)
}

func (p Providers) lookup(name, class, path, key string) (string, error) {
	param := func(key string) string { return p.Settings["config.providers."+name+".param."+key] }
	switch allowed := List(param("allowed.paths")); {
	case class == envProvider:
		return lookupEnv(path, key, cmp.Or(param("allowlist.pattern"), ".*"))
	case class != fileProvider && class != directoryProvider:
		return "", fmt.Errorf("its class must be %s, DirectoryConfigProvider or EnvVarConfigProvider", fileProvider)
	case path == "":
		return "", errors.New("a reference must have the form ${PROVIDER:PATH:KEY}")
	case len(allowed) > 0 && !Within(filepath.Clean(path), allowed):
		return "", fmt.Errorf("%q is outside allowed.paths", path)
	case class == directoryProvider:
		if key != filepath.Base(key) {
			return "", fmt.Errorf("%q is not a file name", key)
		}
		return ReadText(filepath.Join(path, key))
	}
	props, err := ReadFile(filepath.Clean(path))
	if err != nil {
		return "", err
	}
	for _, prop := range slices.Backward(props) {
		if prop.Key == key {
			return prop.Value, nil
		}
	}
	return "", fmt.Errorf("%s has no key %q", path, key)
}

func lookupEnv(path, name, pattern string) (string, error) {
	allowed, err := regexp.MatchString("^(?:"+pattern+")$", name)
	value, set := os.LookupEnv(name)
	switch {
	case err != nil:
		return "", fmt.Errorf("allowlist.pattern: %w", err)
	case path != "":
		return "", errors.New("a reference must have the form ${PROVIDER:VARIABLE}")
	case !allowed:
		return "", fmt.Errorf("variable %q does not match allowlist.pattern", name)
	case !set:
		return "", fmt.Errorf("variable %q is not set", name)
	}
	return value, nil
}

// Within reports whether path is absolute, has no ".." element, and is one of roots or below one.
func Within(path string, roots []string) bool {
	return filepath.IsAbs(path) && !slices.Contains(strings.Split(path, "/"), "..") && slices.ContainsFunc(roots, func(root string) bool {
		rel, err := filepath.Rel(root, path)
		return err == nil && filepath.IsLocal(rel)
	})
}
