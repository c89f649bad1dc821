//go:build upgrade

package upgrade

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/kclient"
)

// state is what clients and operators can read from a node.
type state struct {
	Cluster     string
	TopicIDs    map[string]string
	Retention   map[string]string   // by topic
	Records     map[string][]string // committed records by topic
	Offsets     map[string]int64    // by group
	Vault       map[string]string   // raw batches by entry id
	ACLs, Users string
}

func (n *node) state() (s state, err error) {
	s = state{TopicIDs: map[string]string{}, Retention: map[string]string{}, Records: map[string][]string{}, Offsets: map[string]int64{}}
	topics := []string{"own", "mirrored", "drill.friday.mirrored"}
	for _, topic := range append(topics, "__vault.mirrored") {
		if s.Records[topic], err = n.records(topic); err != nil {
			return s, err
		}
	}
	ctx, adm := harness.Context(n.t), n.Admin()
	defer adm.Close()
	for _, group := range []string{"local", "remote"} {
		offsets, err := adm.FetchOffsets(ctx, group)
		if err != nil {
			return s, err
		}
		offsets.Each(func(o kadm.OffsetResponse) { s.Offsets[group] = o.At })
	}
	metadata, metadataErr := adm.Metadata(ctx, topics...)
	s.Cluster = metadata.Cluster
	for name, topic := range metadata.Topics {
		s.TopicIDs[name] = topic.ID.String()
	}
	configs, configErr := adm.DescribeTopicConfigs(ctx, topics...)
	for _, topic := range configs {
		for _, c := range topic.Configs {
			if c.Key == "retention.ms" {
				s.Retention[topic.Name] = c.MaybeValue()
			}
		}
	}
	var aclErr, userErr, vaultErr error
	s.ACLs, aclErr = n.try("acl list -o json")
	s.Users, userErr = n.try("user list -o json")
	s.Vault, vaultErr = n.vault()
	return s, errors.Join(metadataErr, configErr, aclErr, userErr, vaultErr)
}

func (n *node) vault() (map[string]string, error) {
	list, err := n.try("vault list -o json")
	if err != nil {
		return nil, err
	}
	var entries []struct{ ID string }
	if err := json.Unmarshal([]byte(list), &entries); err != nil {
		return nil, err
	}
	batches := map[string]string{}
	for _, e := range entries {
		if batches[e.ID], err = n.try("vault export --format segments", e.ID); err != nil {
			return nil, err
		}
	}
	return batches, nil
}

// records reads the committed records of a non-empty topic, from its log start to its high watermark.
func (n *node) records(topic string) ([]string, error) {
	read, err := kclient.Read(harness.Context(n.t), n.Addr, kclient.Committed, []string{topic})
	if err == nil && len(read) == 0 {
		return nil, fmt.Errorf("%s is empty", topic)
	}
	var records []string
	for _, r := range read {
		records = append(records, fmt.Sprintf("offset %d epoch %d producer %d time %d %q=%q",
			r.Offset, r.LeaderEpoch, r.ProducerID, r.Timestamp.UnixMilli(), r.Key, r.Value))
	}
	return records, err
}

func (n *node) hasRecords(topic string, want int) error {
	records, err := n.records(topic)
	if err == nil && len(records) != want {
		return fmt.Errorf("%s has %d records, want %d", topic, len(records), want)
	}
	return err
}
