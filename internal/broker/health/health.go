// Package health watches what a node needs in order to keep serving: its certificates, the metadata quorum and
// free space. The readiness check and the metrics show the same readings, and only TryConnections sends requests.
package health

import (
	"context"
	"fmt"
	"slices"
	"time"

	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/auth/tlsconfig"
	"tidemark/internal/telemetry"
)

// Node reads one node's health. Its fields do not change once it is in use.
type Node struct {
	ID         types.BrokerID
	Interfaces []Interface
	Disks      []*Disk
	Quorum     func() Quorum
	Peers      func() Peers
	// TryStore may be nil.
	TryStore func(context.Context) StoreTrial
	// Vault returns the vault's size and its limit, which is negative if it has none. It may be nil.
	Vault func() (size, limit int64)
	// Removals reports the vault entries with committed records. It may be nil.
	Removals func() []verdict.Note
	// Stalled returns the directories whose disks have stalled. It may be nil.
	Stalled func() []string
}

// Notes returns the node's findings.
func (n *Node) Notes(now time.Time) []verdict.Note {
	notes := n.Quorum().notes(n.ID)
	for _, i := range n.Interfaces {
		notes = append(notes, i.Notes(n.ID, now)...)
	}
	for _, d := range n.Disks {
		notes = append(notes, d.notes(n.ID)...)
	}
	for _, dir := range n.stalled() {
		notes = append(notes, verdict.Note{Area: verdict.Disk, Level: verdict.Fail, ID: "disk-stalled",
			Detail: fmt.Sprintf("the disk of %s on node %d has stalled", dir, n.ID),
			Fix:    "see A stalled disk in docs/cluster.md"})
	}
	if n.Removals != nil {
		notes = append(notes, n.Removals()...)
	}
	return append(notes, n.vaultNotes()...)
}

// vaultWarnPercent is also the threshold of the shipped alert.
const vaultWarnPercent = 80

func (n *Node) vaultNotes() []verdict.Note {
	if n.Vault == nil {
		return nil
	}
	size, limit := n.Vault()
	if limit < 0 || size < limit/100*vaultWarnPercent {
		return nil
	}
	return []verdict.Note{{Area: verdict.Disk, Level: verdict.Warn, ID: "vault-limit",
		Fix: "run `tidemark vault purge`, or raise vault.max.bytes",
		Detail: fmt.Sprintf("the vault of node %d has %d of %d bytes, and a consistent failover needs room for what it truncates",
			n.ID, size, limit)}}
}

func (n *Node) stalled() []string {
	if n.Stalled == nil {
		return nil
	}
	return n.Stalled()
}

// Covers reports whether a TLS listener's certificate is valid for a host.
func (n *Node) Covers(listener, host string) bool {
	return slices.ContainsFunc(n.Interfaces, func(i Interface) bool {
		return i.Name == listenerPrefix+listener && i.Stores.Covers(host)
	})
}

const listenerPrefix = "listener-"

// Listener returns the interface of a Kafka listener. clientAuth is its ssl.client.auth.
func Listener(name string, stores *tlsconfig.Config, clientAuth string) Interface {
	return Interface{
		Name: listenerPrefix + name, Stores: stores, VerifiesClients: clientAuth == "required" || clientAuth == "requested",
		Fix: "renew it in the listener's key store or trust store, which the node reloads, or remove a CA that is no longer used",
	}
}

// Stat returns the readings for the metrics.
func (n *Node) Stat() telemetry.HealthStat {
	q := n.Quorum()
	s := telemetry.HealthStat{Expiries: map[string]time.Time{}, Quorum: telemetry.QuorumStat{
		Registered: !q.Lapsed, HasLeader: q.HasLeader, Voters: q.Voters, VotersDown: len(q.Down), Bytes: q.Bytes,
		MaxBytes: q.MaxBytes,
	}}
	for _, i := range n.Interfaces {
		if first := i.Stores.FirstToExpire(i.VerifiesClients); first != nil {
			s.Expiries[i.Name] = first.NotAfter
		}
	}
	stalled := n.stalled()
	s.StalledDirs = len(stalled)
	for _, d := range n.Disks {
		if slices.Contains(stalled, d.Path) {
			continue
		}
		if free, err := d.Free(d.Path); err == nil { // a failed directory has its own metric
			s.Disks = append(s.Disks, telemetry.DiskStat{Path: d.Path, Free: free, SecondsLeft: d.secondsLeft()})
		}
	}
	return s
}
