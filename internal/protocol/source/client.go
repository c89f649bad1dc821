package source

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/types"
)

// Options are the parts of a Client that no properties file names.
type Options struct {
	Logger *slog.Logger
	// SoftwareVersion is told to the source in ApiVersions.
	SoftwareVersion string
	// Budget bounds the memory of fetch answers; nil makes one of 64 MiB for this client.
	Budget *Budget
	// ClusterID, if not empty, is the only cluster that is talked to (R26); see Client.Pin.
	ClusterID string
	// Remembered, if not nil, returns addresses that the cluster advertised to earlier clients.
	// They are tried when no other address is reachable.
	Remembered func(clusterID string) []string
}

// budgetBytes is the default budget of one client.
const budgetBytes = 64 << 20

// Client holds connections to the brokers of one source cluster: one for
// requests and one for fetches per broker. It is safe for concurrent use.
type Client struct {
	cfg    *Config
	log    *slog.Logger
	budget *Budget
	agent  string
	sharer fetchSharer
	// creations and alterations combine a Writer's concurrent validations.
	creations   batcher[NewTopic, Creation]
	alterations batcher[alteration, error]
	// peerVerbs selects the connections of PeerVerb.
	peerVerbs verbLoad
	// remembered is Options.Remembered.
	remembered func(clusterID string) []string
	// writes is nil unless the client is a Writer's.
	writes *OpenWrites
	// over, if not nil, takes the place of connections: the simulator's network.
	over func(types.BrokerID) Exchange
	// witnessedAt is when CurrentMetadata last found no broker to be cut off, or nil.
	witnessedAt atomic.Pointer[time.Time]
	// observer is what Observe has set, or nil.
	observer atomic.Pointer[func(*Metadata, bool)]

	mu sync.Mutex
	// guards the following
	clusterID    string // pinned, or empty
	brokers      map[types.BrokerID]Broker
	links        map[linkKey]*link
	coordinators map[string]types.BrokerID         // by group
	listed       map[types.BrokerID][]GroupListing // each broker's last complete list
	rotation     int                               // where the next search for any broker begins
	silent       []string                          // see SetSilent
	closed       bool
}

// purpose selects a connection. A broker serves a connection's requests one at a
// time, so whatever may hang or be throttled has its own. Each number from
// purposeFetches up is one lane of fetches.
type purpose int

const (
	purposeRequests purpose = iota
	purposeACLs
	purposeUsers
	purposeShareOffsets
	purposeSingleFetches
	purposeMarkers
	purposeMutations
	purposePings
	purposeController
	purposeDirect
	purposePeerVerbs
	purposeEnlistments = purposePeerVerbs + peerVerbConnections
	purposeGroups      = purposeEnlistments + enlistmentConnections
	purposeFetches     = purposeGroups + groupConnections
)

type linkKey struct {
	address string
	purpose purpose
}

// link is the place of one connection; whoever dials holds the turn.
type link struct {
	turn chan struct{} // one token
	c    *conn         // guarded by turn
	// fastest is that of the latest connection.
	fastest atomic.Pointer[minDuration]
}

// Open makes a client. It connects when first asked.
func Open(cfg *Config, o Options) *Client {
	c := &Client{
		cfg: cfg, log: o.Logger, budget: o.Budget, clusterID: o.ClusterID, agent: cleanVersion(o.SoftwareVersion),
		brokers: map[types.BrokerID]Broker{}, links: map[linkKey]*link{}, coordinators: map[string]types.BrokerID{},
		listed: map[types.BrokerID][]GroupListing{}, remembered: o.Remembered,
	}
	if c.log == nil {
		c.log = slog.New(slog.DiscardHandler)
	}
	if cfg != nil && cfg.TLS != nil {
		cfg.TLS.SetLogger(c.log)
	}
	if c.budget == nil {
		c.budget = NewBudget(budgetBytes)
	}
	return c
}

// unfitVersion matches what KIP-511 doesn't allow in a software version.
var unfitVersion = regexp.MustCompile(`[^a-zA-Z0-9.-]+`)

func cleanVersion(v string) string {
	v = strings.Trim(unfitVersion.ReplaceAllString(v, "-"), "-.")
	return cmp.Or(v, "unknown")
}

// Config gives the client's settings.
func (c *Client) Config() *Config { return c.cfg }

// Budget gives the budget of fetch answers.
func (c *Client) Budget() *Budget { return c.budget }

// Pin sets the only cluster id that is accepted from now on: a broker that says
// another one is ErrOtherCluster and is not asked anything more (R26).
// Connections that exist are closed, so that each is checked.
func (c *Client) Pin(clusterID string) {
	c.mu.Lock()
	if c.clusterID == clusterID {
		c.mu.Unlock()
		return
	}
	c.clusterID = clusterID
	old := c.links
	c.links = map[linkKey]*link{}
	c.mu.Unlock()
	closeLinks(old)
}

// Close ends all connections; calls under way fail.
func (c *Client) Close() {
	c.mu.Lock()
	c.closed = true
	old := c.links
	c.links = map[linkKey]*link{}
	c.mu.Unlock()
	closeLinks(old)
}

func closeLinks(links map[linkKey]*link) {
	for _, l := range links {
		l.turn <- struct{}{}
		if l.c != nil {
			l.c.close()
			l.c = nil
		}
		<-l.turn
	}
}

var errClosed = &Error{Kind: ErrClosed, Sentence: "the source client is closed"}

// connection gives a usable connection to address, making one if there is none.
func (c *Client) connection(ctx context.Context, address string, p purpose) (*conn, error) {
	if err := skipped(ctx, address); err != nil {
		return nil, err
	}
	for {
		l, err := c.link(address, p)
		if err != nil {
			return nil, err
		}
		select {
		case l.turn <- struct{}{}:
		case <-ctx.Done():
			return nil, ioError(address, "connect", ctx.Err())
		}
		if again, err := c.link(address, p); err != nil || again != l { // closed or pinned meanwhile
			<-l.turn
			if err != nil {
				return nil, err
			}
			continue
		}
		cn, err := c.refill(ctx, l, address, p)
		<-l.turn
		return cn, err
	}
}

func (c *Client) link(address string, p purpose) (*link, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, errClosed
	}
	key := linkKey{address, p}
	l := c.links[key]
	if l == nil {
		l = &link{turn: make(chan struct{}, 1)}
		c.links[key] = l
	}
	return l, nil
}

// refill connects if the link's connection can't be used any more. The caller holds the turn.
func (c *Client) refill(ctx context.Context, l *link, address string, p purpose) (*conn, error) {
	if l.c != nil {
		if l.c.usable(time.Now()) {
			return l.c, nil
		}
		l.c.retire()
		l.c = nil
	}
	cn, err := connect(ctx, c.cfg, c.agent, address, p)
	if err != nil {
		return nil, err
	}
	if err := c.identify(ctx, cn); err != nil {
		cn.close()
		return nil, err
	}
	writes := c.trackingAt(address)
	cn.mu.Lock() // its reader fails it if the broker closes it now
	cn.writes = writes
	cn.mu.Unlock()
	l.c = cn
	l.fastest.Store(&cn.fastest)
	return cn, nil
}

// identify checks on every connect that the broker belongs to the pinned cluster (R26).
func (c *Client) identify(ctx context.Context, cn *conn) error {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{}
	kr, err := cn.ask(ctx, req)
	if err != nil {
		if errors.Is(err, ErrUnreachable) && c.cfg.SASL == nil {
			return &Error{Kind: ErrAuth, Broker: cn.address, Op: "Metadata", Cause: err,
				Sentence: "the broker closed the connection at the first request; the port may require SASL (security.protocol=SASL_PLAINTEXT or SASL_SSL)"}
		}
		return err
	}
	return c.checkCluster(cn.address, kr.(*kmsg.MetadataResponse))
}

func (c *Client) checkCluster(address string, resp *kmsg.MetadataResponse) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.clusterID == "" {
		return nil
	}
	got := text(resp.ClusterID)
	if got != c.clusterID {
		return &Error{Kind: ErrOtherCluster, Broker: address, ClusterID: got,
			Sentence: "cluster " + strconv.Quote(got) + " is at this address; the mirror's source is cluster " + strconv.Quote(c.clusterID)}
	}
	return nil
}

// askAt sends a request to a live broker of the source, and gives its address.
func (c *Client) askAt(ctx context.Context, id types.BrokerID, req kmsg.Request) (kr kmsg.Response, address string, err error) {
	cn, err := c.brokerConn(ctx, id, purposeRequests)
	if err != nil {
		return nil, "", err
	}
	kr, err = cn.ask(ctx, req)
	return kr, cn.address, err
}

// brokerConn gives a connection to a broker that metadata has named.
func (c *Client) brokerConn(ctx context.Context, id types.BrokerID, p purpose) (*conn, error) {
	c.mu.Lock()
	b, ok := c.brokers[id]
	c.mu.Unlock()
	if !ok {
		return nil, &Error{Kind: ErrUnreachable, Sentence: "broker " + strconv.Itoa(int(id)) + " is not among the source's live brokers"}
	}
	cn, err := c.connection(ctx, b.Address(), p)
	return cn, asMoved(err)
}

// candidates lists the known brokers from a moving start, then the bootstrap addresses. Silent ones come last.
func (c *Client) candidates() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var known []string
	for _, b := range c.brokers {
		known = append(known, b.Address())
	}
	slices.Sort(known)
	var out []string
	add := func(list []string) {
		for i := range list {
			if a := list[(i+c.rotation)%len(list)]; !slices.Contains(out, a) {
				out = append(out, a)
			}
		}
	}
	add(known)
	add(c.cfg.Bootstrap)
	isSilent := func(address string) bool { return slices.Contains(c.silent, address) }
	last := slices.DeleteFunc(slices.Clone(out), func(address string) bool { return !isSilent(address) })
	return append(slices.DeleteFunc(out, isSilent), last...)
}

// Broker is one broker of the source as its metadata names it.
type Broker struct {
	ID   types.BrokerID
	Host string
	Port int32
	Rack string
}

// Address gives host:port.
func (b Broker) Address() string { return net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))) }
