package source

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// writerVersions are the versions in which the Writer's requests have the meaning that it needs. Newer
// transactional versions would change the producer's epoch with every transaction (KIP-890).
var writerVersions = map[kmsg.Key]versionRange{
	kmsg.Produce:      {7, 9},   // 7 allows zstd
	kmsg.Fetch:        {10, 12}, // 10 allows zstd
	kmsg.ListOffsets:  {2, 6},   // 2 has the isolation level
	kmsg.Metadata:     {8, 11},  // 8 lists the permissions
	kmsg.OffsetCommit: {5, 8},   // 5 leaves the retention to the broker
	kmsg.CreateTopics: {7, 7},   // 7 returns the topic id
	kmsg.DeleteTopics: {6, 6},   // 6 deletes by id

	kmsg.DeleteRecords: {1, 2}, kmsg.CreatePartitions: {1, 3}, kmsg.DescribeCluster: {0, 0},
	kmsg.DescribeConfigs: {2, 4}, kmsg.IncrementalAlterConfigs: {0, 1}, kmsg.AlterClientQuotas: {0, 1},
	kmsg.DescribeACLs: {1, 2}, kmsg.CreateACLs: {1, 2}, kmsg.DeleteACLs: {1, 2}, kmsg.AlterUserSCRAMCredentials: {0, 0},
	kmsg.AlterPartitionAssignments: {0, 1}, kmsg.ListPartitionReassignments: {0, 0}, kmsg.ElectLeaders: {1, 2},
	kmsg.UnregisterBroker: {0, 0},

	kmsg.FindCoordinator: {2, 3}, kmsg.InitProducerID: {1, 4}, kmsg.AddPartitionsToTxn: {1, 3}, kmsg.EndTxn: {1, 3},
	kmsg.WriteTxnMarkers: {0, 1}, kmsg.DescribeTransactions: {0, 0}, kmsg.ListTransactions: {0, 0},
	kmsg.DescribeProducers: {0, 0}, kmsg.DescribeLogDirs: {3, 5}, // 3 reports a denial, and 5 a cordon

	kmsg.Heartbeat: {2, 4}, kmsg.OffsetDelete: {0, 0}, kmsg.DescribeGroups: {4, 5}, kmsg.LeaveGroup: {3, 4},
	kmsg.ConsumerGroupDescribe: {0, 0}, kmsg.ConsumerGroupHeartbeat: {0, 0},
	kmsg.StreamsGroupDescribe: {0, 0}, kmsg.StreamsGroupHeartbeat: {0, 0},
	kmsg.ShareGroupDescribe: {1, 1}, kmsg.ShareGroupHeartbeat: {1, 1}, kmsg.DescribeShareGroupOffsets: {0, 0},
	kmsg.AlterShareGroupOffsets: {0, 0}, kmsg.DeleteShareGroupOffsets: {0, 0}, kmsg.DeleteGroups: {1, 2},
}

// writerVersion returns the highest version that both the Writer and a broker support.
func writerVersion(cn *conn, key kmsg.Key) (int16, error) {
	ours := writerVersions[key]
	offer, offered := cn.versions[int16(key)]
	version := min(ours.max, offer.max)
	if offered && version >= max(ours.min, offer.min) {
		return version, nil
	}
	return 0, &Error{Kind: ErrTooOld, Broker: cn.address, Op: key.Name(), Code: CodeUnsupportedVersion,
		Sentence: "the broker does not offer " + ours.String()}
}

func (r versionRange) String() string {
	if r.min == r.max {
		return fmt.Sprintf("version %d", r.min)
	}
	return fmt.Sprintf("any version from %d to %d", r.min, r.max)
}

// Capability is a kind of change at Kafka. Its text completes "needed to".
type Capability string

// The capabilities that a plan can need.
const (
	WritesRecords      Capability = "write records"
	WritesTransactions Capability = "write transactions"
	DeletesRecords     Capability = "raise a log start"
	CreatesTopics      Capability = "create topics"
	DeletesTopics      Capability = "delete topics"
	AddsPartitions     Capability = "add partitions"
	ChangesSettings    Capability = "change settings"
	CommitsOffsets     Capability = "set group offsets"
	RemovesMembers     Capability = "remove group members"
	ChangesACLs        Capability = "change ACLs"
	ChangesQuotas      Capability = "change quotas"
	ChangesUsers       Capability = "change SCRAM credentials"
	ElectsLeaders      Capability = "elect leaders"
	EnforcesACLRanges  Capability = "enforce ACLs for address ranges"
)

// aclRanges is what a broker does with an address range as an ACL's host. Ranges came without a new API version
// (KIP-1276), and an older broker stores one as a host that matches nobody.
type aclRanges struct {
	enforced, creatable bool
}

func aclRangesOf(resp *kmsg.ApiVersionsResponse) (r aclRanges) {
	hasRanges := func(feature string, level int16) bool {
		const kafka44IV1 = 32
		return feature == "metadata.version" && level >= kafka44IV1 || feature == "tidemark.version"
	}
	for _, f := range resp.SupportedFeatures {
		r.enforced = r.enforced || hasRanges(f.Name, f.MaxVersion)
	}
	for _, f := range resp.FinalizedFeatures {
		r.creatable = r.creatable || hasRanges(f.Name, f.MaxVersionLevel)
	}
	return r
}

var capabilityAPIs = map[Capability][]kmsg.Key{
	WritesRecords: {kmsg.Produce, kmsg.ListOffsets},
	WritesTransactions: {
		kmsg.FindCoordinator, kmsg.InitProducerID, kmsg.AddPartitionsToTxn, kmsg.EndTxn, kmsg.DescribeTransactions,
	},
	DeletesRecords:  {kmsg.DeleteRecords},
	CreatesTopics:   {kmsg.CreateTopics},
	DeletesTopics:   {kmsg.DeleteTopics},
	AddsPartitions:  {kmsg.CreatePartitions},
	ChangesSettings: {kmsg.DescribeConfigs, kmsg.IncrementalAlterConfigs},
	CommitsOffsets:  {kmsg.OffsetCommit},
	RemovesMembers:  {kmsg.DescribeGroups, kmsg.LeaveGroup},
	ChangesACLs:     {kmsg.DescribeACLs, kmsg.CreateACLs, kmsg.DeleteACLs},
	ChangesQuotas:   {kmsg.AlterClientQuotas},
	ChangesUsers:    {kmsg.AlterUserSCRAMCredentials},
	ElectsLeaders:   {kmsg.AlterPartitionAssignments, kmsg.ListPartitionReassignments, kmsg.ElectLeaders},
}

// MissingAPIs names, for each capability, the APIs that some broker does not offer in a usable version.
// It asks every broker, because they differ during an upgrade, and leaves out those that it cannot reach.
func (w Writer) MissingAPIs(ctx context.Context) (map[Capability][]string, error) {
	md, err := w.Metadata(ctx, []string{})
	if err != nil {
		return nil, err
	}
	missing := map[Capability][]string{}
	note := func(cn *conn) error {
		if !cn.aclRanges.creatable {
			missing[EnforcesACLRanges] = []string{"metadata.version 4.4-IV1"}
		}
		for capability, keys := range capabilityAPIs {
			for _, key := range keys {
				name := fmt.Sprintf("%s in %s", key.Name(), writerVersions[key])
				if _, err := writerVersion(cn, key); err != nil && !slices.Contains(missing[capability], name) {
					missing[capability] = append(missing[capability], name)
				}
			}
		}
		return nil
	}
	for _, b := range md.Brokers {
		if cn, err := w.brokerConn(ctx, b.ID, purposeRequests); err == nil {
			_ = note(cn)
		}
	}
	return missing, w.anyBroker(ctx, note)
}

// MissingCapabilities returns those of the capabilities for which one broker lacks an API. It only reads the
// versions that the broker has announced.
func (c *Client) MissingCapabilities(ctx context.Context, wanted ...Capability) (missing []string, err error) {
	err = c.anyBroker(ctx, func(cn *conn) error {
		isMissing := func(key kmsg.Key) bool { _, err := writerVersion(cn, key); return err != nil }
		for _, capability := range wanted {
			lacksFeature := capability == EnforcesACLRanges && !cn.aclRanges.enforced
			if lacksFeature || slices.ContainsFunc(capabilityAPIs[capability], isMissing) {
				missing = append(missing, string(capability))
			}
		}
		return nil
	})
	return missing, err
}
