package source

import (
	"errors"
	"maps"
	"slices"

	"tidemark/internal/base/properties"
	"tidemark/internal/config"
)

// Uses reports whether NewConfig acts on a key.
func Uses(key string) bool { return slices.Contains(usedKeys, key) }

func nearestKey(key string) string {
	return config.Nearest(key, slices.Concat(usedKeys, unusedKeys))
}

func suggestion(key string) string {
	if near := nearestKey(key); near != "" && near != key {
		return ": did you mean " + near + "?"
	}
	return ""
}

// checkKeys is strict because it also sees API requests, which have no place for warnings.
// ClientFile removes the keys that a file may have in addition.
func (c *Config) checkKeys(props map[string]string) (err error) {
	for _, key := range slices.Sorted(maps.Keys(props)) {
		switch {
		case Uses(key):
		case slices.Contains(unusedKeys, key):
			c.Unused = append(c.Unused, key)
		case properties.IsProviderKey(key):
			err = errors.Join(err, properties.Errorf(key, "config providers work only in files; send the resolved values"))
		case config.IsJavaOnly(key, props[key]):
		default:
			err = errors.Join(err, properties.Errorf(properties.DisplayKey(key), "unknown key%s", suggestion(key)))
		}
	}
	return err
}

func trimmed(props map[string]string) map[string]string {
	out := make(map[string]string, len(props))
	for key, value := range props {
		out[key] = properties.Trim(value)
	}
	return out
}
