package clientinfo

import (
	"cmp"
	"slices"
)

// UseKind says what a Use's name and value are.
type UseKind string

// The kinds of uses.
const (
	// UsesVersion has an API and the version that a client has negotiated, and PinsVersion one that it has not.
	UsesVersion UseKind = "version"
	PinsVersion UseKind = "pinned-version"
	// UsesMechanism has the name of a SASL mechanism.
	UsesMechanism UseKind = "mechanism"
	// UsesTransactionTimeout has a transaction.timeout.ms.
	UsesTransactionTimeout UseKind = "transaction-timeout"
)

// Use is something that applications rely on, and that another cluster may not offer.
type Use struct {
	Kind  UseKind
	Name  string `json:",omitempty"`
	Value int64  `json:",omitempty"`
	// By is a sorted sample of their client ids or transactional ids.
	By []string
}

// usersMax bounds Use.By.
const usersMax = 64

// MergeUses sorts a list and combines equal uses.
func MergeUses(list []Use) (merged []Use) {
	compare := func(a, b Use) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Value, b.Value))
	}
	for _, u := range slices.SortedFunc(slices.Values(list), compare) {
		if len(merged) == 0 || compare(merged[len(merged)-1], u) != 0 {
			merged = append(merged, Use{Kind: u.Kind, Name: u.Name, Value: u.Value})
		}
		last := &merged[len(merged)-1]
		last.By = append(last.By, u.By...)
	}
	for i, u := range merged {
		by := slices.Compact(slices.Sorted(slices.Values(u.By)))
		merged[i].By = by[:min(len(by), usersMax)]
	}
	return merged
}
