package guest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/takeover"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkaadmin/guestreplicas"
	"tidemark/internal/protocol/kraft"
	"tidemark/internal/protocol/source"
	"tidemark/internal/protocol/wire"
)

const (
	// anyTopic stands for the topics that clients may create during a return. No ACL is likely to name it.
	anyTopic = "0-any-topic"
	// newestMetadataVersion is 4.4-IV2. Up to there, the guest is known to understand Kafka's replicas.
	newestMetadataVersion = 33
)

// askKafka checks Kafka's version, and replaces the file's settings with those that are in force.
func (g *Guest) askKafka(ctx context.Context) error {
	md, err := g.kafka.Metadata(ctx, []string{})
	if err == nil && len(md.Brokers) == 0 {
		err = errors.New("it lists no broker yet")
	}
	if err != nil {
		return fmt.Errorf("cannot reach Kafka's inter-broker listener: %w", err)
	}
	g.clusterID = md.ClusterID
	g.kafka.Pin(md.ClusterID)
	isOfFile := func(b source.Broker) bool { return b.Address() == g.site.brokers.Bootstrap[0] }
	broker := md.Brokers[max(0, slices.IndexFunc(md.Brokers, isOfFile))].ID
	_, inForce, err := g.kafka.DescribeBroker(ctx, broker)
	if err != nil {
		return fmt.Errorf("cannot read the settings of Kafka's broker %d, which needs DescribeConfigs on the cluster: %w", broker, err)
	}
	g.site, err = g.site.asRunning(inForce)
	if err != nil {
		return err
	}
	level, err := g.kafka.FeatureLevel(ctx, "metadata.version")
	if err != nil {
		return err
	}
	offered, err := g.kafka.OfferedVersions(ctx, broker)
	return cmp.Or(err, checkVersions(level, offered))
}

// checkVersions fails if Kafka's brokers may send requests that the guest cannot read. Their versions follow from
// metadata.version, and are not negotiated.
func checkVersions(metadataVersion int16, offered map[string][2]int16) error {
	for _, key := range []wire.Key{wire.KeyFetch, wire.KeyListOffsets, wire.KeyWriteTxnMarkers} {
		api, _ := wire.LookupAPI(key)
		if newest := offered[api.Name][1]; metadataVersion > newestMetadataVersion && newest > api.Max {
			return fmt.Errorf("this Kafka may send version %d of %s, and the guest knows only %d; "+
				"upgrade Tidemark, or return without --broker-config", newest, api.Name, api.Max)
		}
	}
	return nil
}

// CheckRights fails if the brokers' user lacks a right that a new return may need.
func (g *Guest) CheckRights(ctx context.Context) error {
	onCluster, err := g.kafka.ClusterAccess(ctx)
	if err != nil {
		return err
	}
	onTopics, err := g.kafka.TopicAccess(ctx, []string{transactions.StateTopic, anyTopic})
	if err != nil {
		return err
	}
	var missing []string
	for _, right := range []struct {
		isAllowed bool
		text      string
	}{
		{onCluster.Allows(int8(acl.Alter)), "Alter on the cluster, for reassignments and elections"},
		{onCluster.Allows(int8(acl.IdempotentWrite)), "IdempotentWrite on the cluster, to use up producer ids"},
		{
			onTopics[transactions.StateTopic].Allows(int8(acl.Describe)) && onTopics[anyTopic].Allows(int8(acl.Describe)),
			"Describe on all topics, because Kafka may place any of them on the guest",
		},
	} {
		if !right.isAllowed {
			missing = append(missing, right.text)
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("the brokers' user lacks %s", strings.Join(missing, "; "))
	}
	return nil
}

func (g *Guest) checkConnections(ctx context.Context) error {
	controller := kraft.NewController(g.site.controllers)
	defer controller.Close()
	if _, err := controller.Heartbeat(ctx, kraft.Identity{ID: takeover.Spare, Epoch: -1}); !kraft.IsUnregistered(err) {
		return fmt.Errorf("cannot use Kafka's controllers as a broker: %w", cmp.Or(err, errors.New("they accept an unknown broker")))
	}
	if _, err := g.standby.Records.Metadata(ctx, []string{}); err != nil {
		return fmt.Errorf("cannot read the standby; pass its address with --bootstrap, and a login with --command-config: %w", err)
	}
	return nil
}

// CheckTopics fails if the guest could not serve the topics of a return that has not begun. It changes nothing at Kafka.
func (g *Guest) CheckTopics(ctx context.Context, topics []string) error {
	if err := g.CheckRights(ctx); err != nil {
		return err
	}
	access, err := g.kafka.TopicAccess(ctx, topics)
	if err != nil {
		return err
	}
	denied := slices.DeleteFunc(slices.Clone(topics), func(name string) bool { return access[name].Allows(int8(acl.DescribeConfigs)) })
	if len(denied) > 0 {
		return fmt.Errorf("the brokers' user lacks DescribeConfigs on %s", phrase.Names(denied))
	}
	all, err := g.kafka.Assignments(ctx, nil)
	var taken []string
	for tp, at := range all.Partitions {
		if guestreplicas.StateOf(at).IsTaken() && !kafkaadmin.IsGuestRehearsal(tp.Topic) {
			taken = append(taken, tp.Topic)
		}
	}
	if len(taken) > 0 {
		slices.Sort(taken)
		return fmt.Errorf("the guest of another return has taken %s at Kafka; finish or abort that return first, "+
			"or take the steps that its forced abort has listed", phrase.Names(slices.Compact(taken)))
	}
	return err
}
