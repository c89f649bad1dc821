package source

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/base/properties"
	"tidemark/internal/config"
)

// ClientFile is a Java or librdkafka client configuration, reduced to what NewConfig accepts.
type ClientFile struct {
	// Props are the properties under Java's names, with provider references resolved.
	Props map[string]string
	// Warnings name the keys that have no effect, with file and line.
	Warnings []string

	path  string
	lines map[string]int
	errs  []error
}

// ReadClientFile reads a client properties file. Err and Config report what is wrong with it.
func ReadClientFile(path string) *ClientFile {
	props, err := properties.ReadFile(path)
	if err != nil {
		return &ClientFile{errs: []error{err}}
	}
	return NewClientFile(path, props, properties.Providers{Settings: properties.Map(props)})
}

// NewClientFile takes the client properties that were found in the file at path.
func NewClientFile(path string, props []properties.Property, providers properties.Providers) *ClientFile {
	f := &ClientFile{Props: properties.Map(props), path: path, lines: map[string]int{}}
	for _, p := range props {
		f.lines[p.Key] = p.Line
	}
	for _, key := range slices.SortedFunc(maps.Keys(f.Props), func(a, b string) int { return f.lines[a] - f.lines[b] }) {
		if !f.keep(key, providers) {
			delete(f.Props, key)
		}
	}
	f.translateLibrdkafka()
	return f
}

// keep resolves a property's value, or records why the property is dropped.
func (f *ClientFile) keep(key string, providers properties.Providers) bool {
	value := f.Props[key]
	switch {
	case Uses(key), isLibrdkafkaKey(key):
		expanded, err := providers.Expand(value)
		if f.Props[key] = properties.Trim(expanded); err != nil {
			f.reject(key, err.Error())
		}
		return true
	case properties.IsProviderKey(key), config.IsBuiltInClass(key, value):
	case config.IsJavaOnly(key, value), config.IsListenerOnly(key), value == "", !config.IsSecurityKey(key, nearestKey(key)):
		f.Warnings = append(f.Warnings, f.describe(key, "has no effect"+suggestion(key)))
	case strings.HasSuffix(key, ".class"):
		f.reject(key, "custom Java classes cannot be loaded")
	default:
		f.reject(key, "unknown or unsupported security setting"+suggestion(key))
	}
	return false
}

func (f *ClientFile) describe(key, problem string) string {
	return fmt.Sprintf("%s: %s: %s", config.Setting{File: f.path, Line: f.lines[key]}.Where(), properties.DisplayKey(key), problem)
}

func (f *ClientFile) reject(key, problem string) {
	f.errs = append(f.errs, errors.New(f.describe(key, problem)))
}

// Err returns the problems that show without opening key stores or keytabs.
func (f *ClientFile) Err() error { return errors.Join(f.errs...) }

// Config is NewConfig with every problem reported by file and line.
func (f *ClientFile) Config(bootstrap []string) (*Config, error) {
	c, err := NewConfig(bootstrap, f.Props)
	errs := slices.Clone(f.errs)
	for _, e := range properties.KeyErrors(err) {
		if e.Key == "bootstrap.servers" && len(bootstrap) > 0 {
			errs = append(errs, e) // not from the file
		} else {
			errs = append(errs, errors.New(f.describe(e.Key, e.Err.Error())))
		}
	}
	if len(errs) > 0 {
		return nil, errors.Join(errs...)
	}
	return c, err
}
