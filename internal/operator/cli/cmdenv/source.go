package cmdenv

import (
	"fmt"
	"maps"
	"os"

	"tidemark/internal/config"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/protocol/source"
)

// Source says what to mirror, for `mirror create` and `standby`.
type Source struct {
	Source       []string `help:"Bootstrap addresses of the source cluster." placeholder:"HOST:PORT" required:""`
	SourceConfig string   `help:"A Kafka client properties file for the source (security.protocol, sasl.jaas.config, …)." type:"existingfile" placeholder:"FILE"`
	Topics       string   `help:"RE2 expression matching the whole names of topics to mirror (default: all). A Tidemark source's drill topics are included only if it contains 'drill.'." placeholder:"RE"`
	Exclude      string   `help:"RE2 expression of topics to exclude." placeholder:"RE"`
	Groups       string   `help:"RE2 expression of the groups whose offsets are mirrored (default: all)." placeholder:"RE"`
	StartFrom    string   `help:"Where to start in existing topics: earliest (default), earliest-local, latest, or a time such as 2026-03-01T08:00:00Z." placeholder:"POSITION"`
}

// ReadClientFile reads a client properties file and prints its warnings.
func ReadClientFile(path string) *source.ClientFile {
	file := source.ReadClientFile(path)
	for _, w := range file.Warnings {
		fmt.Fprintln(os.Stderr, "warning:", w)
	}
	return file
}

// Spec reads the source's properties file and checks it before anything is started.
func (f *Source) Spec(name string, settings map[string]string) (mirrorconfig.Spec, error) {
	spec := mirrorconfig.Spec{Name: name, Bootstrap: f.Source, Topics: f.Topics, Exclude: f.Exclude, Groups: f.Groups, Settings: settings, Local: true}
	if f.StartFrom != "" {
		spec.Settings = map[string]string{config.StartPositionKey: f.StartFrom}
		if maps.Copy(spec.Settings, settings); spec.Settings[config.StartPositionKey] != f.StartFrom {
			return spec, fmt.Errorf("%w: --start-from and %s disagree; give only one", ErrUsage, config.StartPositionKey)
		}
	}
	if f.SourceConfig != "" {
		file := ReadClientFile(f.SourceConfig)
		if _, err := file.Config(f.Source); err != nil {
			return spec, fmt.Errorf("%w: --source-config: %w", ErrUsage, err)
		}
		spec.ClientConfig = file.Props
	}
	if err := spec.Check(config.Default().Mirror); err != nil {
		return spec, fmt.Errorf("%w: %w", ErrUsage, err)
	}
	return spec, nil
}
