// Package clientinfo describes the applications that are connected to a broker.
package clientinfo

import (
	"cmp"
	"slices"

	"tidemark/internal/core/types"
)

// Client is an application as a broker sees it. Processes with equal names on one host count as one.
type Client struct {
	ClientID string `json:"clientId"`
	Host     string `json:"host"`
	// Software and Version describe the library, if it has sent them (KIP-511).
	Software        string `json:"software,omitempty"`
	Version         string `json:"version,omitempty"`
	TransactionalID string `json:"transactionalId,omitempty"`
	Idempotent      bool   `json:"idempotent,omitempty"`
	// HasKafkaProducerID is set if it writes outside transactions with a producer id that a Kafka cluster has issued.
	HasKafkaProducerID bool `json:"hasKafkaProducerId,omitempty"`
	// Unacknowledged is set if it writes with acks=0.
	Unacknowledged bool `json:"unacknowledged,omitempty"`
	// Member is set if it sends a group's heartbeats.
	Member bool `json:"member,omitempty"`
	// ProducedAt and FetchedAt are the times of the latest such requests.
	ProducedAt types.Millis `json:"producedAt,omitempty"`
	FetchedAt  types.Millis `json:"fetchedAt,omitempty"`
	// Topics is a sorted sample of the topics in those requests.
	Topics []string `json:"topics,omitempty"`
}

// MayUse reports whether the client is not known to use only topics that selected rejects.
func (c Client) MayUse(selected func(topic string) bool) bool {
	return len(c.Topics) == 0 || len(c.Topics) >= topicsMax || slices.ContainsFunc(c.Topics, selected)
}

// Key is equal for the connections of one client.
func (c Client) Key() string { return c.ClientID + "@" + c.Host }

// Compare orders clients by their names and hosts, and is 0 for entries of one client.
func Compare(a, b Client) int {
	return cmp.Or(cmp.Compare(a.ClientID, b.ClientID), cmp.Compare(a.Host, b.Host), cmp.Compare(a.Software, b.Software),
		cmp.Compare(a.Version, b.Version), cmp.Compare(a.TransactionalID, b.TransactionalID))
}

// Merge sorts a list and combines the entries of each client.
func Merge(list []Client) (merged []Client) {
	for _, c := range slices.SortedFunc(slices.Values(list), Compare) {
		if len(merged) == 0 || Compare(merged[len(merged)-1], c) != 0 {
			merged = append(merged, c)
			continue
		}
		m := &merged[len(merged)-1]
		m.Idempotent, m.Member = m.Idempotent || c.Idempotent, m.Member || c.Member
		m.HasKafkaProducerID = m.HasKafkaProducerID || c.HasKafkaProducerID
		m.Unacknowledged = m.Unacknowledged || c.Unacknowledged
		m.ProducedAt, m.FetchedAt = max(m.ProducedAt, c.ProducedAt), max(m.FetchedAt, c.FetchedAt)
		for _, topic := range c.Topics {
			m.AddTopic(topic)
		}
	}
	return merged
}

// topicsMax bounds Client.Topics.
const topicsMax = 64

// AddTopic adds a topic to the sample. It never changes the present list, which copies of the client share.
func (c *Client) AddTopic(topic string) {
	if i, found := slices.BinarySearch(c.Topics, topic); !found && len(c.Topics) < topicsMax {
		c.Topics = slices.Insert(slices.Clip(c.Topics), i, topic)
	}
}
