package meta

import (
	"cmp"
	"strings"
)

// What a return can carry to Kafka besides records and group offsets.
const (
	CarryACLs   = "acls"
	CarryQuotas = "quotas"
	// CarryChanges covers what has been deleted here since the failover, and the ACLs and quotas changed since.
	CarryChanges = "changes"
)

// QuotaKey names one quota of one entity.
type QuotaKey struct {
	User   Selector `json:"user,omitempty"`
	Client Selector `json:"client,omitempty"`
	Key    string   `json:"key"`
}

// QuotaChange is a quota that a return sets at Kafka. Before is empty if Kafka had none, and After if it is removed.
type QuotaChange struct {
	QuotaKey
	Before string `json:"before,omitempty"`
	After  string `json:"after"`
}

// GroupKey names one config of one group.
type GroupKey struct {
	Group string `json:"group"`
	Key   string `json:"key"`
}

// GroupSetting is a group config that an operation sets at Kafka. Before is empty if it was not set on the group.
type GroupSetting struct {
	GroupKey
	Before string `json:"before,omitempty"`
	After  string `json:"after"`
}

// CompareQuotaKeys orders quotas by user, client id and key.
func CompareQuotaKeys(a, b QuotaKey) int {
	return cmp.Or(cmp.Compare(a.User, b.User), cmp.Compare(a.Client, b.Client), cmp.Compare(a.Key, b.Key))
}

func (k QuotaKey) String() string {
	return k.Key + " of " + Entity{User: k.User, Client: k.Client}.Clients()
}

// Clients describes the clients to which an entity's quotas apply.
func (e Entity) Clients() string {
	var parts []string
	add := func(kind string, s Selector) {
		if name, named := s.Name(); named {
			parts = append(parts, kind+" "+name)
		} else if s != "" {
			parts = append(parts, "the default "+kind)
		}
	}
	add("user", e.User)
	add("client id", e.Client)
	return strings.Join(parts, " and ")
}
