package inspect

import (
	"context"
	"maps"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/protocol/source"
)

// closedTopics finds the topics and prefixes that other users' ACLs hide from the mirror. Under
// allow.everyone.if.no.acl.found these are closed, although a probe of an unused name succeeds.
func closedTopics(ctx context.Context, c Client, entries []source.ACL, scope Scope) ([]verdict.Note, error) {
	probes := map[string]source.ACL{}
	for _, e := range entries {
		if e.Resource != int8(acl.Topic) {
			continue
		}
		name := e.Name
		if e.Pattern == int8(acl.Prefixed) {
			name += probeSuffix
		}
		if name == acl.Wildcard {
			return nil, nil // no topic is open, so the unused name was representative
		}
		if scope.Includes(name) {
			probes[name] = e
		}
	}
	if len(probes) == 0 {
		return nil, nil
	}
	md, err := c.Metadata(ctx, slices.Sorted(maps.Keys(probes)))
	if err != nil {
		return nil, err
	}
	denied := map[int8][]string{}
	for _, t := range md.Topics {
		if e := probes[t.Name]; t.Code == errcode.TopicAuthorizationFailed {
			denied[e.Pattern] = append(denied[e.Pattern], e.Name)
		}
	}
	var notes []verdict.Note
	for _, pattern := range slices.Sorted(maps.Keys(denied)) {
		what, on := "topics", source.Denied("topic", denied[pattern])
		if pattern == int8(acl.Prefixed) {
			what, on = "topic prefixes", "--resource-pattern-type prefixed "+on
		}
		notes = append(notes, verdict.Note{Area: verdict.Permissions, Level: verdict.Warn, Kind: verdict.Hidden,
			Detail: "other users' ACLs hide these " + what + " from " + c.Config().Principal() + ": " +
				phrase.Names(denied[pattern]),
			Fix: c.Config().GrantCommand("Read --operation DescribeConfigs", on)})
	}
	return notes, nil
}
