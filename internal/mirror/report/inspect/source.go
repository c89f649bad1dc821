// Package inspect gathers the readiness evidence that no sync produces: what the source hides
// from the mirror's user, which features it uses, and how this node's listeners and disks compare.
package inspect

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/config"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

// Client is the read-only part of a source client that an inspection uses.
type Client interface {
	Config() *source.Config
	Metadata(ctx context.Context, topics []string) (*source.Metadata, error)
	ACLs(ctx context.Context) ([]source.ACL, error)
	DescribeBroker(ctx context.Context, broker types.BrokerID) (set, inForce map[string]string, err error)
	MissingCapabilities(ctx context.Context, wanted ...source.Capability) ([]string, error)
}

// Findings is the result of an inspection.
type Findings struct {
	Notes   []verdict.Note
	Brokers int
	// Addresses are those that the brokers advertise to the mirror.
	Addresses []string
	Access    Access
	Quotas    Quotas
	// IsTidemark is set for a source to which the way back is a failback, and not a return.
	IsTidemark bool
	// IsKRaft is set for one that may be able to follow a return's guest.
	IsKRaft bool
}

// brokerConfig is the configuration of one of the source's brokers, or why it is unknown.
type brokerConfig struct {
	set, inForce map[string]string
	err          error
}

// Scope is what a mirror was asked to copy.
type Scope struct {
	// Topics is the mirror's topic expression; Includes also applies its exclusions.
	Topics   string
	Includes func(topic string) bool
}

// probeSuffix ends the name of a topic that does not exist. Kafka omits the topics that a
// user may not describe from listings, but denies a request for any such name, existing or not.
const probeSuffix = "tidemark-permission-probe"

// Source inspects the source. An error means that its visibility could not be determined.
func Source(ctx context.Context, c Client, scope Scope, node *config.Broker) (*Findings, error) {
	names, prefixes := literals(scope.Topics)
	names = slices.DeleteFunc(names, func(name string) bool { return !scope.Includes(name) })
	asked := append([]string{}, names...)
	for _, prefix := range prefixes {
		asked = append(asked, prefix+probeSuffix)
	}
	md, err := c.Metadata(ctx, asked)
	if err != nil {
		return nil, err
	}
	notes := topicNotes(c.Config(), md, names)
	var broker brokerConfig
	if len(md.Brokers) > 0 {
		broker.set, broker.inForce, broker.err = c.DescribeBroker(ctx, slices.Min(md.BrokerIDs()))
	}
	entries, err := c.ACLs(ctx)
	access := accessOf(c.Config(), entries, err, broker)
	switch {
	case isDenied(err):
		notes = append(notes, verdict.Note{Area: verdict.Groups, Level: verdict.Warn, Kind: verdict.Hidden,
			Detail: c.Config().Principal() + " may not describe the cluster, so the source may hide groups", Fix: c.Config().GrantCommand("Describe", source.ClusterResource)})
	case source.IsRetriable(err):
		return nil, err
	default:
		notes = append(notes, denials(c.Config(), entries, scope)...)
	}
	limitsView := func(n verdict.Note) bool { return n.Kind != "" }
	if !slices.ContainsFunc(notes, limitsView) {
		closed, err := closedTopics(ctx, c, entries, scope)
		if err != nil {
			return nil, err
		}
		notes = append(notes, closed...)
	}
	if !slices.ContainsFunc(notes, limitsView) {
		notes = append(notes, verdict.Note{Area: verdict.Permissions, Level: verdict.Pass, Detail: "the mirror's user sees every topic and group in scope"})
	}
	back, err := wayBack(ctx, c, md, broker.inForce)
	if err != nil {
		return nil, err
	}
	ranges, err := access.ignoredRanges(ctx, c)
	if err != nil {
		return nil, err
	}
	notes = slices.Concat(notes, features(c, broker, node), ranges, back, guarantees(md))
	found := &Findings{Notes: notes, Brokers: len(md.Brokers), Access: access, IsTidemark: md.Tidemark, IsKRaft: isKRaft(md)}
	for _, b := range md.Brokers {
		found.Addresses = append(found.Addresses, b.Address())
	}
	if broker.err == nil { // both need the same permission, and each denial is a line in the source's audit log
		found.Quotas = quotasOf(ctx, c)
	}
	reader, readsValues := c.(valueReader)
	if readsValues && broker.err == nil && node.Route.Hook != "" {
		found.Notes = append(found.Notes, unroutedBrokers(ctx, reader, md.BrokerIDs(), node.Route.Addresses)...)
	}
	return found, nil
}

func isDenied(err error) bool {
	var e *source.Error
	return errors.As(err, &e) && e.Code == errcode.ClusterAuthorizationFailed
}

// topicNotes reads the response to the named topics and the probes.
func topicNotes(cfg *source.Config, md *source.Metadata, names []string) (notes []verdict.Note) {
	var absent []string
	for _, t := range md.Topics {
		named, denied := slices.Contains(names, t.Name), t.Code == errcode.TopicAuthorizationFailed
		switch prefix := strings.TrimSuffix(t.Name, probeSuffix); {
		case named && denied:
			notes = append(notes, verdict.Note{Area: verdict.Permissions, Level: verdict.Fail, Kind: verdict.Missing,
				Detail: fmt.Sprintf("%s may not describe topic %s, which --topics names", cfg.Principal(), phrase.Names([]string{t.Name})), Fix: cfg.GrantCommand("Read", source.TopicResource(t.Name))})
		case named && t.Code == errcode.UnknownTopicOrPartition:
			absent = append(absent, t.Name)
		case denied:
			on := source.TopicResource("*") + "  # " + source.WildcardCaveat
			if prefix != "" {
				on = source.TopicResource(prefix) + " --resource-pattern-type prefixed"
			}
			notes = append(notes, verdict.Note{Area: verdict.Permissions, Level: verdict.Warn, Kind: verdict.Hidden,
				Detail: fmt.Sprintf("%s may not describe every topic matching %q, so the source may hide some; grant more or narrow --topics", cfg.Principal(), prefix+"*"), Fix: cfg.GrantCommand("Read", on)})
		}
	}
	if len(absent) > 0 {
		notes = append(notes, verdict.Note{Area: verdict.Topics, Level: verdict.Warn, Detail: "named in --topics but not found at the source: " + phrase.Names(absent)})
	}
	return notes
}

// denials reports DENY entries that hide topics in scope from the mirror's user.
func denials(cfg *source.Config, entries []source.ACL, scope Scope) []verdict.Note {
	var hidden []string
	for _, e := range entries {
		denies := e.Permission == int8(acl.Deny) && e.Resource == int8(acl.Topic) && (e.Operation == int8(acl.Describe) || e.Operation == int8(acl.All))
		if denies && (e.Principal == cfg.Principal() || e.Principal == "User:*") && scope.Includes(e.Name) {
			hidden = append(hidden, e.Name)
		}
	}
	if len(hidden) == 0 {
		return nil
	}
	return []verdict.Note{{Area: verdict.Permissions, Level: verdict.Warn, Kind: verdict.Hidden,
		Detail: fmt.Sprintf("DENY ACLs hide these topics or prefixes from %s: %s", cfg.Principal(), phrase.Names(hidden)), Fix: "remove those ACLs, or add the topics to --exclude"}}
}

// features reports what the source offers its clients and this node does not.
func features(c Client, broker brokerConfig, node *config.Broker) (notes []verdict.Note) {
	warn := func(id, detail, fix string) {
		notes = append(notes, verdict.Note{Area: verdict.Features, Level: verdict.Warn, ID: id, Detail: detail, Fix: fix})
	}
	for _, what := range unserved(broker.set, node) {
		warn(verdict.IDAbout("unserved", what), "the source enables "+what+", which clients cannot use here", "")
	}
	notes = append(notes, brokerSettings(broker.inForce, node.Current())...)
	notes = append(notes, retentionDefaults(broker.inForce, node)...)
	notes = append(notes, identityRules(broker.set, node)...)
	switch err := broker.err; {
	case isDenied(err):
		warn("settings-unknown", "broker settings, delegation tokens and authentication mechanisms were not checked: "+
			c.Config().Principal()+" may not read the cluster's configs",
			c.Config().GrantCommand("DescribeConfigs", source.ClusterResource))
	case err != nil:
		warn("settings-unknown", "not fully checked: "+phrase.Brief(err.Error()), "")
	case len(notes) == 0:
		notes = []verdict.Note{{Area: verdict.Features, Level: verdict.Pass,
			Detail: "no delegation tokens, other SASL mechanisms or higher limits at the source"}}
	}
	return append(notes, superUsers(broker.set, node)...)
}

func unserved(settings map[string]string, node *config.Broker) []string {
	found := map[string]bool{}
	for key, value := range settings {
		if key == "delegation.token.secret.key" || key == "delegation.token.master.key" {
			found["delegation tokens"] = true
		}
		if strings.HasSuffix(key, "sasl.enabled.mechanisms") && !isOfControllerListener(settings, key) {
			for _, mechanism := range strings.Fields(strings.ReplaceAll(value, ",", " ")) {
				if !slices.ContainsFunc(node.Listeners, func(l config.Listener) bool { return slices.Contains(node.Mechanisms(l.Name), mechanism) }) {
					found["SASL/"+phrase.Brief(mechanism)] = true
				}
			}
		}
	}
	return slices.Sorted(maps.Keys(found))
}

// isOfControllerListener reports whether a setting applies only to a listener that no application uses.
func isOfControllerListener(settings map[string]string, key string) bool {
	return slices.ContainsFunc(strings.Split(settings["controller.listener.names"], ","), func(name string) bool {
		return strings.HasPrefix(key, "listener.name."+strings.ToLower(strings.TrimSpace(name))+".")
	})
}
