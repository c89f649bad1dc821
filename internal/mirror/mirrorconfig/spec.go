package mirrorconfig

import (
	"errors"
	"fmt"
	"time"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

// ErrSpec marks an invalid mirror specification or request.
var ErrSpec = errors.New("invalid mirror request")

// Spec is what `mirror create` asks for.
type Spec struct {
	Name string `json:"name"`
	// Bootstrap are the source's addresses, HOST:PORT.
	Bootstrap []string `json:"bootstrap"`
	// ClientConfig are the source client's properties by Kafka's names.
	ClientConfig map[string]string `json:"clientConfig,omitempty"`
	// Topics, Exclude and Groups are RE2 expressions for whole names. Empty: all, none, all.
	Topics  string `json:"topics,omitempty"`
	Exclude string `json:"exclude,omitempty"`
	Groups  string `json:"groups,omitempty"`
	// Settings are mirror settings, such as gap.policy.
	Settings map[string]string `json:"settings,omitempty"`
	// Local exempts the spec from mirror.credential.allowlist: its source and client properties
	// come from this process's command line, or are already stored. No request can set it.
	Local bool `json:"-"`
}

// Check says what is wrong with a spec, as far as that shows before a node
// runs: its expressions, settings and client properties.
func (s Spec) Check(node config.Mirror) error {
	_, err := s.Record(node)
	return err
}

// Record is the metadata record that the spec asks for, checked.
func (s Spec) Record(node config.Mirror) (meta.MirrorRecord, error) {
	rec := meta.MirrorRecord{
		Name: s.Name, Bootstrap: s.Bootstrap, ClientConfig: s.ClientConfig, Topics: s.Topics, Exclude: s.Exclude,
		Groups: s.Groups, Settings: s.Settings, Want: meta.WantCreated,
	}
	settings, err := SettingsOf(node, s.Settings)
	if err == nil {
		_, err = NewFilter(&rec)
	}
	if err != nil {
		return rec, fmt.Errorf("mirror %s: %w", s.Name, err)
	}
	if err := source.CheckAllowed(s.ClientConfig, node.CredentialAllowlist); err != nil && !s.Local {
		return rec, fmt.Errorf("mirror %s: %w: %w", s.Name, ErrSpec, err)
	}
	cfg, err := ClientConfig(&rec, settings)
	if err != nil {
		return rec, fmt.Errorf("mirror %s: %w: %w", s.Name, ErrSpec, err)
	}
	rec.Bootstrap = cfg.Bootstrap
	return rec, nil
}

// ClientConfig lays the mirror's settings under the client properties of its record.
func ClientConfig(rec *meta.MirrorRecord, s *config.Mirror) (*source.Config, error) {
	cfg, err := source.NewConfig(rec.Bootstrap, rec.ClientConfig)
	if err != nil {
		return nil, err
	}
	unset := func(key string) bool { return rec.ClientConfig[key] == "" }
	if unset("request.timeout.ms") {
		cfg.RequestTimeout = Duration(s.RequestTimeoutMs)
	}
	if unset("fetch.max.bytes") {
		cfg.FetchMaxBytes = s.FetchMaxBytes
	}
	if unset("max.partition.fetch.bytes") {
		cfg.FetchMaxPartitionBytes = s.PartitionFetchBytes
	}
	if unset("fetch.min.bytes") {
		cfg.FetchMinBytes = s.FetchMinBytes
	}
	if unset("fetch.max.wait.ms") {
		cfg.FetchMaxWait = Duration(s.FetchMaxWaitMs)
	}
	if unset("client.id") {
		cfg.ClientID = "tidemark-" + rec.Name
	}
	return cfg, nil
}

// Duration converts a setting in milliseconds.
func Duration(ms types.Millis) time.Duration { return time.Duration(ms) * time.Millisecond }
