package host

import (
	"fmt"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
)

// DialWriter returns a client that can change a Kafka cluster, pinned unless clusterID is empty.
func (env *Env) DialWriter(bootstrap []string, props map[string]string, clusterID string) (source.Writer, error) {
	cfg, err := source.NewConfig(bootstrap, props)
	if err != nil {
		return source.Writer{}, fmt.Errorf("%w: %w", mirrorconfig.ErrSpec, err)
	}
	if props["client.id"] == "" {
		cfg.ClientID = "tidemark-writer"
	}
	return env.OpenWriter(cfg, clusterID), nil
}

// OpenWriter is DialWriter for a configuration that has been read already.
func (env *Env) OpenWriter(cfg *source.Config, clusterID string) source.Writer {
	return source.NewWriter(env.Open(cfg, clusterID), &env.KafkaWrites)
}

// CheckProperties rejects client properties from a request that would use this node's own credentials.
func (env *Env) CheckProperties(props map[string]string) error {
	if err := source.CheckAllowed(props, env.Config.Mirror.CredentialAllowlist); err != nil {
		return fmt.Errorf("%w: %w", mirrorconfig.ErrSpec, err)
	}
	return nil
}

// NotReturning rejects an operation that would disturb a return to Kafka.
func NotReturning(rec *meta.MirrorRecord) error {
	if !rec.Return.Active() {
		return nil
	}
	return fmt.Errorf("mirror %s is returning to Kafka: %w; let it finish, or run `tidemark mirror return %s --abort`", rec.Name, status.ErrState, rec.Name)
}

// NotRestoring rejects an operation that would conflict with a restore at the source, or with its ACL fence.
func NotRestoring(rec *meta.MirrorRecord) error {
	if !rec.SourceRestore.Active() && rec.RestoreFence() == nil {
		return nil
	}
	return fmt.Errorf("mirror %s has an unfinished restore at its source: %w; let it finish, or run `tidemark mirror restore %s --to-source --abort`", rec.Name, status.ErrState, rec.Name)
}
