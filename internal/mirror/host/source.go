package host

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/protocol/source"
)

// Source is a client of a mirror's source, as source.Client describes each call.
type Source interface {
	Config() *source.Config
	// Pin ends connections that lead to another cluster.
	Pin(clusterID string)
	Close()
	Metadata(ctx context.Context, topics []string) (*source.Metadata, error)
	TopicConfigs(ctx context.Context, topics []string) (map[string]source.TopicConfigs, error)
	ListOffsets(ctx context.Context, broker types.BrokerID, queries []source.OffsetQuery) (map[types.TopicPartition]source.OffsetAnswer, error)
	EpochEnds(ctx context.Context, broker types.BrokerID, queries []source.EpochQuery) (map[types.TopicPartition]source.EpochAnswer, error)
	Lineage(ctx context.Context, broker types.BrokerID, queries []source.LineageQuery) (map[types.TopicPartition]source.Lineage, error)
	// Mirrored asks a source that speaks KIP-1279 what it mirrored of cluster ours; nil from any other.
	Mirrored(ctx context.Context, broker types.BrokerID, ours string, queries []source.MirroredQuery) (map[types.TopicPartition]source.Mirrored, error)
	Producers(ctx context.Context, broker types.BrokerID, list []types.TopicPartition) (map[types.TopicPartition][]source.Producer, error)
	FetchAt(ctx context.Context, broker types.BrokerID, p source.FetchPartition) (*source.FetchedPartition, *source.FetchAnswer, error)
	Groups(ctx context.Context) ([]source.GroupListing, error)
	GroupOffsets(ctx context.Context, groups []string, stable bool) map[string]source.GroupOffsets
	Verb(ctx context.Context, broker types.BrokerID, verb string, body []byte, patience time.Duration) ([]byte, error)
	// NewSession makes a fetch session with a broker.
	NewSession(broker types.BrokerID, o source.SessionOptions) Session
}

// Session is a fetch session with one broker of the source, as source.Session describes it.
type Session interface {
	Set(p source.FetchPartition)
	Remove(tp types.TopicPartition)
	Fetch(ctx context.Context, lim source.FetchLimits) (*source.FetchAnswer, error)
}

// KafkaSource is the client over the Kafka protocol.
type KafkaSource struct{ *source.Client }

var _ Source = KafkaSource{}

// NewSession implements Source.
func (k KafkaSource) NewSession(broker types.BrokerID, o source.SessionOptions) Session {
	return k.Client.NewSession(broker, o)
}

// Dial makes the client of a source, pinned to a cluster unless the id is empty.
func (env *Env) Dial(cfg *source.Config, clusterID string) Source {
	if env.Connect != nil {
		return env.Connect(cfg, clusterID)
	}
	return KafkaSource{env.Open(cfg, clusterID)}
}

// Open returns a Kafka client that falls back on the brokers that mirrors remember.
func (env *Env) Open(cfg *source.Config, clusterID string) *source.Client {
	remembered := func(clusterID string) []string {
		for e := range env.Node.Image().Mirrors() {
			if b := e.Record.SourceBrokers; b != nil && e.Record.SourceClusterID == clusterID && slices.Equal(b.Bootstrap, cfg.Bootstrap) {
				return b.Addresses
			}
		}
		return nil
	}
	if env.DialSource != nil && cfg.Dial == nil {
		cfg.Dial = env.DialSource
	}
	return source.Open(cfg, source.Options{Logger: env.Logger, SoftwareVersion: env.Version, ClusterID: clusterID, Remembered: remembered})
}

// ClientOf gives a client of its own to a mirror's source, which done closes: the
// run's ends its connections when it learns which cluster they lead to.
func (env *Env) ClientOf(rec *meta.MirrorRecord) (client Source, done func(), err error) {
	s, err := mirrorconfig.SettingsOf(env.Config.Mirror, rec.Settings)
	if err != nil {
		return nil, nil, err
	}
	cfg, err := mirrorconfig.ClientConfig(rec, s)
	if err != nil {
		return nil, nil, err
	}
	client = env.Dial(cfg, rec.SourceClusterID)
	return client, client.Close, nil
}

// OtherCluster refuses what a cluster answers that isn't the one that the mirror follows, as
// its record says: addresses may lead nodes to two (R26). An empty record knows none yet.
func OtherCluster(known, answers string) error {
	if known == "" || answers == known {
		return nil
	}
	return &source.Error{Kind: source.ErrOtherCluster, ClusterID: answers,
		Sentence: fmt.Sprintf("this address belongs to cluster %q; the mirror's source is cluster %q", answers, known)}
}

// ReasonOf returns the reason code for an error of the source client. A TLS handshake that ends without a response counts as
// unreachable, because a proxy in front of a dead broker accepts connections and closes them.
func ReasonOf(err error) core.Reason {
	switch {
	case errors.Is(err, source.ErrAuth), source.IsRejection(err):
		return core.SourceAuth
	case errors.Is(err, source.ErrThrottled):
		return core.SourceThrottled
	case errors.Is(err, source.ErrTooOld):
		return core.SourceTooOld
	case errors.Is(err, source.ErrOtherCluster):
		return core.OtherCluster
	case errors.Is(err, source.ErrProtocol):
		return core.CorruptSource
	default:
		return core.SourceUnreachable
	}
}
