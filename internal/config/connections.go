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
