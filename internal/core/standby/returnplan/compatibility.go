package returnplan

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/core/standby/clientinfo"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/types"
)

// The broker configs of Kafka that can reject what this cluster accepts.
const (
	MaxTransactionTimeout = "transaction.max.timeout.ms"
	MinSessionTimeout     = "group.min.session.timeout.ms"
	MaxSessionTimeout     = "group.max.session.timeout.ms"
	MaxClassicSize        = "group.max.size"
	MaxConsumerSize       = "group.consumer.max.size"
	MaxShareSize          = "group.share.max.size"
	MaxStreamsSize        = "group.streams.max.size"
	MaxOffsetMetadata     = "offset.metadata.max.bytes"
	MaxRequestBytes       = "socket.request.max.bytes"
)

// sizeLimits has the limit of each type of group.
var sizeLimits = map[string]string{
	"classic": MaxClassicSize, "consumer": MaxConsumerSize, "share": MaxShareSize, "streams": MaxStreamsSize,
}

// Compatibility compares what the applications use here with what all of Kafka's brokers offer.
type Compatibility struct {
	Uses []clientinfo.Use
	// Limits has the strictest value at Kafka of each limit that it shows. Unread says why a broker has not shown its own.
	Limits map[string]Limit
	Unread *Failure
	// Versions has the lowest and highest version of each API in Uses. One that Kafka lacks has the highest version -1.
	Versions map[string][2]int16
	// Mechanisms are the SASL mechanisms of any listener, if Kafka shows them.
	Mechanisms []string
	// LacksConsumerGroups is set if groups of KIP-848 move, and Kafka does not serve them. MissingAssignors are the
	// server-side assignors that only this cluster has.
	LacksConsumerGroups bool
	MissingAssignors    []string
}

// Limit is a broker config in both clusters.
type Limit struct{ Here, Kafka int64 }

// Excludes reports whether a value is beyond a limit.
func Excludes(key string, limit, value int64) bool {
	if key == MinSessionTimeout {
		return value < limit
	}
	return value > limit
}

func (c *Compatibility) rejects(key string, value int64) bool {
	limit, isKnown := c.Limits[key]
	return isKnown && Excludes(key, limit.Kafka, value)
}

// longestTransaction returns how long before its marker a transaction at Kafka can have begun.
func (c *Compatibility) longestTransaction() types.Millis {
	return max(LongestTransactionMs, types.Millis(c.Limits[MaxTransactionTimeout].Kafka))
}

func (c *Compatibility) isStricter(key string) bool { return c.rejects(key, c.Limits[key].Here) }

func (c *Compatibility) setting(key string) string {
	return fmt.Sprintf("%s=%d", key, c.Limits[key].Kafka)
}

// checkCompatibility blocks a return whose own requests or applications Kafka would reject. Where an application is not there to
// show what it needs, it names the limits that are stricter at Kafka.
func checkCompatibility(p *Planning) {
	c := &p.Facts.Compatibility
	if c.Unread != nil {
		severity := note.Warning
		if p.Facts.IsSource() { // this cluster has inherited them, unless somebody has changed either since
			severity = note.Detail
		}
		p.Draft.Notes.Add(severity.Of("limits-unread").Says("Cannot check Kafka's limits on groups, transactions and "+
			"requests, which needs DescribeConfigs on the cluster: %s.", c.Unread.Text))
	}
	checkOwnRequests(p, c)
	for _, g := range p.Facts.Groups.Moving {
		checkGroupFits(p, c, g)
	}
	for _, use := range c.Uses {
		checkUse(p, c, use)
	}
	if c.isStricter(MaxRequestBytes) {
		p.Draft.Notes.Add(Warning("stricter-limit", "Kafka has %s, which is less than here. It disconnects a producer "+
			"that sends a larger request.", c.setting(MaxRequestBytes)))
	}
}

const (
	// ownTransactionTimeoutMs is the shortest timeout that a copy and the fencing of producers ask for.
	ownTransactionTimeoutMs = 60_000
	// ownRequestBytes covers any request but one with a larger batch, and requestOverhead what surrounds that batch.
	ownRequestBytes, requestOverhead = 1 << 20, 1 << 10
)

// checkOwnRequests finds what would fail only in the copy or behind the fence.
func checkOwnRequests(p *Planning, c *Compatibility) {
	d := p.Draft
	largest := int64(ownRequestBytes)
	for _, t := range p.Topics {
		for _, s := range t.Surveys {
			if s.Forecast != nil {
				largest = max(largest, s.Forecast.LargestBatch+requestOverhead)
			}
		}
	}
	require := func(key string, value int64) {
		if c.rejects(key, value) {
			d.Notes.Add(Blocker("kafka-limit", "Kafka would reject the return's own requests, because it has %s. "+
				"Raise that to at least %d.", c.setting(key), value))
		}
	}
	require(MaxRequestBytes, largest)
	if p.Facts.Clients.UseTransactions {
		require(MaxTransactionTimeout, ownTransactionTimeoutMs)
	}
	longest := map[string]int64{}
	for _, o := range p.Facts.Groups.Translated(d.Return) {
		length := javaLength(o.Metadata)
		if c.rejects(MaxOffsetMetadata, length) && !planrecord.Has(p.Facts.Groups.Shares, o.Group) {
			longest[o.Group] = max(longest[o.Group], length)
		}
	}
	if len(longest) > 0 {
		d.Notes.AddFor(Blocker("kafka-limit", "Kafka has %s. Raise that to at least %d, or it rejects the offsets of",
			c.setting(MaxOffsetMetadata), slices.Max(slices.Collect(maps.Values(longest)))), slices.Sorted(maps.Keys(longest))...)
	}
}

// javaLength counts UTF-16 code units, as Kafka does for a commit's metadata.
func javaLength(text string) (length int64) {
	for _, r := range text {
		length++
		if r > 0xFFFF {
			length++
		}
	}
	return length
}

func checkGroupFits(p *Planning, c *Compatibility, g planrecord.LocalGroup) {
	if g.Type == "consumer" && c.LacksConsumerGroups {
		p.rejectClients("it does not serve group.protocol=consumer. Use Kafka 4.0 or later with the feature group.version "+
			"and that protocol in group.coordinator.rebalance.protocols, or first start them here with group.protocol=classic",
			g.Name)
		return
	}
	if g.Type == "consumer" && len(c.MissingAssignors) > 0 {
		p.Draft.Notes.AddFor(Warning("stricter-limit", "Kafka's group.consumer.assignors lacks %s, so it rejects members "+
			"that name that in group.remote.assignor. Check", strings.Join(c.MissingAssignors, " and ")), g.Name)
	}
	needs := map[string]int64{sizeLimits[g.Type]: int64(g.Members)}
	if g.Type == "classic" {
		needs[MinSessionTimeout], needs[MaxSessionTimeout] = int64(g.ShortestSessionMs), int64(g.LongestSessionMs)
	}
	for _, key := range slices.Sorted(maps.Keys(needs)) {
		switch {
		case g.Members > 0 && c.rejects(key, needs[key]):
			p.rejectClients("it has "+c.setting(key)+". Change that there, or adapt them here first", g.Name)
		case g.Members == 0 && c.isStricter(key):
			p.Draft.Notes.AddFor(Warning("stricter-limit", "Kafka has %s, which is stricter than here. "+
				"Check that against the stopped consumers of", c.setting(key)), g.Name)
		}
	}
}

func checkUse(p *Planning, c *Compatibility, use clientinfo.Use) {
	switch use.Kind {
	case clientinfo.UsesTransactionTimeout:
		if c.rejects(MaxTransactionTimeout, use.Value) {
			p.rejectClients(fmt.Sprintf("it has %s, and their transaction.timeout.ms is %d. Raise the limit there, "+
				"or restart them here with a shorter timeout", c.setting(MaxTransactionTimeout), use.Value), use.By...)
		}
	case clientinfo.UsesMechanism:
		if c.Mechanisms != nil && !slices.Contains(c.Mechanisms, use.Name) {
			p.rejectClients("none of its listeners has "+use.Name+" in sasl.enabled.mechanisms. Enable that there", use.By...)
		}
	case clientinfo.UsesVersion, clientinfo.PinsVersion:
		offer, isKnown := c.Versions[use.Name]
		// A client that negotiates uses its highest version here, and can go lower.
		isTooNew := use.Value > int64(offer[1]) && (use.Kind == clientinfo.PinsVersion || offer[1] < 0)
		if isKnown && (isTooNew || use.Value < int64(offer[0])) {
			p.rejectClients(fmt.Sprintf("it does not offer version %d of %s. Change their library or its protocol version",
				use.Value, use.Name), use.By...)
		}
	}
}

// rejectClients blocks the plan unless the operator has accepted that. An application may no longer be needed, or be
// about to get other settings.
func (p *Planning) rejectClients(why string, names ...string) {
	n := Blocker("rejected-clients", "Kafka would reject some applications, because %s. To return nevertheless, "+
		"add --accept %s. They are", why, outcome.RejectedClients)
	if outcome.Accepted(p.Request.Accept).Has(outcome.RejectedClients, "") {
		n = Warning("rejected-clients", "You accepted that Kafka REJECTS some applications, because %s. They are", why)
	}
	p.Draft.Notes.AddFor(n, names...)
}
