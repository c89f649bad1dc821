package planning

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"tidemark/internal/base/properties"
	"tidemark/internal/config"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group"
	"tidemark/internal/core/standby/clientinfo"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/protocol/source"
)

// usesQuery selects the clients of sorted topics, and the transactional ids that have been used since a time.
type usesQuery struct {
	Topics []string
	Since  types.Millis
}

var opUses = peer.Operation[usesQuery, []clientinfo.Use]{Name: "return-uses", Timeout: peer.QueryTimeout}

// serveUses lists what this node's clients and transactional ids need of Kafka.
func (svc *Service) serveUses(ctx context.Context, _ peer.Header, q usesQuery) ([]clientinfo.Use, error) {
	uses := svc.env.Clients.Uses(func(topic string) bool { return planrecord.Has(q.Topics, topic) })
	err := svc.visitTransactionalIDs(ctx, func(id string, described transaction.Metadata) {
		if described.UpdatedAt >= q.Since {
			uses = append(uses, clientinfo.Use{Kind: clientinfo.UsesTransactionTimeout, Value: int64(described.Timeout), By: []string{id}})
		}
	})
	return clientinfo.MergeUses(uses), err
}

// readCompatibility reads what the applications use here, and what Kafka offers.
func (g *gatherer) readCompatibility(ctx context.Context) error {
	if !g.facts.IsReadable() {
		return nil
	}
	if err := g.readUses(ctx); err != nil {
		return err
	}
	offers := make([]offer, len(g.view.Brokers))
	err := source.Overlap(ctx, len(offers), source.BrokersAtOnce, func(i int) error {
		offers[i] = g.readOffer(ctx, g.view.Brokers[i].ID)
		return nil
	})
	compareOffers(&g.facts.Compatibility, g.env.Config.Current(), offers)
	return err
}

func (g *gatherer) readUses(ctx context.Context) error {
	q := usesQuery{Topics: planrecord.Sorted(g.topics)}
	for _, t := range g.facts.Topics {
		if t.PromotedAt > 0 && (q.Since == 0 || t.PromotedAt < q.Since) {
			q.Since = t.PromotedAt
		}
	}
	return halts.Await(ctx, func() error {
		found, err := opUses.Everywhere(ctx, g.peers, g.rec.Name, q)
		g.facts.Compatibility.Uses = clientinfo.MergeUses(slices.Concat(found...))
		return err
	})
}

// offer is what one of Kafka's brokers has shown. Brokers differ during a rolling change.
type offer struct {
	configs             map[string]string
	versions            map[string][2]int16
	lacksConsumerGroups bool
	failure             error
}

func (g *gatherer) readOffer(ctx context.Context, broker types.BrokerID) (o offer) {
	o.versions, o.failure = g.kafka.OfferedVersions(ctx, broker)
	if o.failure != nil {
		return o
	}
	moving := g.facts.Groups.Moving
	if i := slices.IndexFunc(moving, func(l planrecord.LocalGroup) bool { return l.Type == group.TypeConsumer }); i >= 0 {
		isServed, err := g.kafka.ServesConsumerGroups(ctx, broker, moving[i].Name)
		o.lacksConsumerGroups, o.failure = err == nil && !isServed, err
	}
	_, configs, err := g.kafka.DescribeBroker(ctx, broker)
	if source.CodeOf(err) == errcode.ClusterAuthorizationFailed {
		g.mirror.SetBroker(g.view.Brokers[slices.Index(g.view.BrokerIDs(), broker)])
		_, configs, err = g.mirror.DescribeBroker(ctx, broker)
	}
	o.configs, o.failure = configs, cmp.Or(o.failure, err)
	return o
}

func limitsOf(node *config.Broker) map[string]int64 {
	return map[string]int64{
		returnplan.MaxTransactionTimeout: int64(node.Transactions.MaxTimeoutMs),
		returnplan.MinSessionTimeout:     int64(node.Group.MinSessionTimeoutMs),
		returnplan.MaxSessionTimeout:     int64(node.Group.MaxSessionTimeoutMs),
		returnplan.MaxClassicSize:        int64(node.Group.MaxSize),
		returnplan.MaxConsumerSize:       int64(node.Group.ConsumerMaxSize),
		returnplan.MaxShareSize:          int64(node.Share.MaxSize),
		returnplan.MaxStreamsSize:        int64(node.Streams.MaxSize),
		returnplan.MaxOffsetMetadata:     int64(node.Offsets.MetadataMaxBytes),
		returnplan.MaxRequestBytes:       int64(node.SocketRequestMaxBytes),
	}
}

// compareOffers keeps what every broker offers.
func compareOffers(c *returnplan.Compatibility, node *config.Broker, offers []offer) {
	c.Limits, c.Versions = map[string]returnplan.Limit{}, map[string][2]int16{}
	for _, o := range offers {
		c.Unread = cmp.Or(c.Unread, failureOf(o.failure))
		c.LacksConsumerGroups = c.LacksConsumerGroups || o.lacksConsumerGroups
		for key, here := range limitsOf(node) {
			value, err := strconv.ParseInt(o.configs[key], 10, 64)
			strictest, isKnown := c.Limits[key]
			if err == nil && (!isKnown || returnplan.Excludes(key, value, strictest.Kafka)) {
				c.Limits[key] = returnplan.Limit{Here: here, Kafka: value}
			}
		}
		narrowVersions(c, o.versions)
		if enabled := mechanismsOf(o.configs); enabled != nil && c.Mechanisms == nil {
			c.Mechanisms = enabled
		} else if enabled != nil {
			c.Mechanisms = slices.DeleteFunc(c.Mechanisms, func(m string) bool { return !slices.Contains(enabled, m) })
		}
		assignors := strings.ToLower(o.configs["group.consumer.assignors"]) // names, or classes that contain them
		for _, name := range node.Group.ConsumerAssignors {
			if assignors != "" && !strings.Contains(assignors, name) && !slices.Contains(c.MissingAssignors, name) {
				c.MissingAssignors = append(c.MissingAssignors, name)
			}
		}
	}
}

func narrowVersions(c *returnplan.Compatibility, offered map[string][2]int16) {
	for _, use := range c.Uses {
		if offered == nil || use.Kind != clientinfo.UsesVersion && use.Kind != clientinfo.PinsVersion {
			continue
		}
		common, isOffered := offered[use.Name]
		if !isOffered {
			common = [2]int16{0, -1}
		}
		if others, isKnown := c.Versions[use.Name]; isKnown {
			common = [2]int16{max(common[0], others[0]), min(common[1], others[1])}
		}
		c.Versions[use.Name] = common
	}
}

// mechanismsOf returns the SASL mechanisms of a broker's listeners, or nil if it hides any.
func mechanismsOf(configs map[string]string) (enabled []string) {
	for key, value := range configs {
		if !strings.HasSuffix(key, "sasl.enabled.mechanisms") {
			continue
		}
		if value == "" && strings.HasPrefix(key, "listener.") {
			return nil
		}
		enabled = append(enabled, properties.List(value)...)
	}
	return slices.Compact(planrecord.Sorted(enabled))
}
