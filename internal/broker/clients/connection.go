package clients

import (
	"net"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/storage/batch"
)

const (
	// sampleMs is how often a connection's Produce or Fetch is decoded a second time.
	sampleMs = 5000
	// nameBytes bounds each text that a client can have the registry keep.
	nameBytes = 256
)

// Connection is what is known of one open connection.
type Connection struct {
	// Retire closes it once the requests that were received have their responses.
	Retire func()

	mu        sync.Mutex // guards the following
	client    Client
	sampledAt types.Millis
	metadata  bool
	used      protocolUse
	// firstProducedAt is 0 before the first Produce request.
	firstProducedAt types.Millis
}

// Client describes the connection's owner.
func (c *Connection) Client() Client {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.client
}

// IsTidemark reports a connection of another node or of a mirror.
func (c *Connection) IsTidemark() bool { return c.Client().Software == wire.SoftwareName }

// KnowsLeaders reports whether the client has shown on this connection that it looks up partition leaders.
func (c *Connection) KnowsLeaders() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.metadata || c.client.ProducedAt > 0
}

// FirstProducedAt returns the time of the connection's first Produce request.
func (c *Connection) FirstProducedAt() types.Millis {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.firstProducedAt
}

func (c *Connection) observe(req *wire.Request, r *Registry) {
	now := r.now()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.client.Host == "" && req.Remote != nil {
		c.client.ClientID = shorten(req.ClientID)
		c.client.Host, _, _ = net.SplitHostPort(req.Remote.String())
	}
	c.used.observe(req)
	due := now-c.sampledAt >= sampleMs
	switch req.Key {
	case wire.KeyProduce:
		if c.firstProducedAt == 0 {
			c.firstProducedAt = now
		}
		due, c.client.ProducedAt = due || c.client.ProducedAt == 0, now
	case wire.KeyFetch, wire.KeyShareFetch:
		due, c.client.FetchedAt = due || c.client.FetchedAt == 0, now
	case wire.KeyApiVersions, wire.KeyInitProducerId:
		due = true
	case wire.KeyHeartbeat, wire.KeyConsumerGroupHeartbeat, wire.KeyShareGroupHeartbeat,
		wire.KeyStreamsGroupHeartbeat:
		due, c.client.Member = false, true
	default:
		due, c.metadata = false, c.metadata || req.Key == wire.KeyMetadata
	}
	if !due || c.client.Software == wire.SoftwareName {
		return
	}
	c.sampledAt = now
	if msg, err := req.Decode(); err == nil { // the handler reports a malformed request
		learn(&c.client, msg, r.image())
	}
}

func learn(c *Client, msg kmsg.Request, image *meta.Image) {
	use := func(name string, id types.TopicID) {
		if t, ok := image.Topic(id); ok {
			c.AddTopic(t.Record.Name)
		} else if t, ok := image.TopicByName(name); ok {
			c.AddTopic(t.Record.Name)
		}
	}
	var transactionalID *string
	switch in := msg.(type) {
	case *kmsg.ApiVersionsRequest:
		c.Software = shorten(in.ClientSoftwareName)
		c.Version = shorten(in.ClientSoftwareVersion)
	case *kmsg.InitProducerIDRequest:
		transactionalID = in.TransactionalID
	case *kmsg.FetchRequest:
		for _, t := range in.Topics {
			use(t.Topic, t.TopicID)
		}
	case *kmsg.ShareFetchRequest:
		for _, t := range in.Topics {
			use("", t.TopicID)
		}
	case *kmsg.ProduceRequest:
		transactionalID = in.TransactionID
		c.Unacknowledged = in.Acks == 0
		for _, t := range in.Topics {
			if use(t.Topic, t.TopicID); len(t.Partitions) > 0 {
				h, err := batch.ParseHeader(t.Partitions[0].Records)
				c.Idempotent = err == nil && h.ProducerID >= 0
				c.HasKafkaProducerID = c.Idempotent && !h.IsTransactional() && h.ProducerID < types.FirstOwnProducerID
			}
		}
	}
	if transactionalID != nil {
		c.TransactionalID = shorten(*transactionalID)
	}
}

func shorten(text string) string {
	if len(text) <= nameBytes {
		return text
	}
	return strings.ToValidUTF8(text[:nameBytes], "") + "…"
}
