package config

import (
	"strconv"
	"strings"
)

const connectionOverridesKey = "max.connections.per.ip.overrides"

// ParseConnectionOverrides reads max.connections.per.ip.overrides: HOST:COUNT pairs, separated by commas.
func ParseConnectionOverrides(text string) (byHost map[string]int, ok bool) {
	byHost = make(map[string]int)
	for _, pair := range splitList(text) {
		colon := strings.LastIndexByte(pair, ':')
		count, err := strconv.ParseUint(strings.TrimSpace(pair[colon+1:]), 10, 31)
		if colon < 1 || err != nil {
			return nil, false
		}
		byHost[strings.Trim(pair[:colon], " []")] = int(count)
	}
	return byHost, true
}

// MaxIdleMs is connections.max.idle.ms, with a century for no limit.
func (b *Broker) MaxIdleMs() int64 {
	const century = 100 * 365 * 24 * 3_600_000
	if b.ConnectionsMaxIdleMs < 0 {
		return century
	}
	return min(max(int64(b.ConnectionsMaxIdleMs), 1), century)
}
