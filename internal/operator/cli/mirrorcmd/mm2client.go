package mirrorcmd

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"tidemark/internal/base/properties"
	"tidemark/internal/config"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/protocol/source"
)

// readMM2 reads a dedicated MirrorMaker's file or a connector's configuration, and chooses the flow.
func readMM2(file, flow string) (*mm2File, error) {
	props, err := properties.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", cmdenv.ErrUsage, err)
	}
	all := properties.Map(props)
	if all["apiVersion"] != "" && all["kind"] != "" { // a Kubernetes resource also parses as properties
		return nil, fmt.Errorf("%w: %s is a Kubernetes resource, and this command does not read YAML. "+
			"Give it the MirrorSourceConnector's configuration as a properties file", cmdenv.ErrUsage, file)
	}
	isDedicated := all["clusters"] != "" && all["source.cluster.bootstrap.servers"] == ""
	f := &mm2File{connector: all["connector.class"] != "" && !isDedicated}
	f.providers = properties.Providers{Settings: all, Implied: f.connector}
	for _, p := range props {
		line := mm2Line{Line: p.Line, Key: properties.DisplayKey(p.Key), raw: p.Value}
		line.ignored = f.connector && (p.Key == "clusters" || strings.Contains(p.Key, "->"))
		if !line.ignored {
			line.value, line.unresolved = f.providers.Expand(p.Value)
			line.value = properties.Trim(line.value)
		}
		f.props = append(f.props, line)
	}
	if f.connector {
		err = f.chooseConnector(flow)
	} else {
		f.clusters = properties.List(f.value("clusters"))
		err = f.choose(flow)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return f, nil
}

func (f *mm2File) chooseConnector(flow string) error {
	if class := f.value("connector.class"); !strings.HasSuffix(strings.TrimSuffix(class, "Connector"), "MirrorSource") {
		return fmt.Errorf("%w: connector.class is %q; import the MirrorSourceConnector's configuration", cmdenv.ErrUsage, class)
	}
	f.from, f.to = cmp.Or(f.value("source.cluster.alias"), "source"), cmp.Or(f.value("target.cluster.alias"), "target")
	if flow != "" && flow != f.from+"->"+f.to {
		return fmt.Errorf("%w: the connector's flow is %q", cmdenv.ErrUsage, f.from+"->"+f.to)
	}
	return nil
}

// clientKey marks a property as the source client's. resolveClient decides its fate.
func (f *mm2File) clientKey(p *mm2Line, key string) (fate, why string) {
	p.clientKey = key
	return mm2Carried, "client property " + key
}

var clientRole = regexp.MustCompile(`(consumer|admin)\.$`)

// precedence ranks a client property: shared, then the cluster's, then the admin client's, then the consumer's.
func (p *mm2Line) precedence() int {
	prefix := strings.TrimSuffix(p.Key, p.clientKey)
	role := clientRole.FindString(prefix)
	return map[string]int{"admin.": 2, "consumer.": 4}[role] + min(1, len(prefix)-len(role))
}

// startPosition carries the consumer's auto.offset.reset over.
func (f *mm2File) startPosition(p *mm2Line) (fate, why string) {
	switch {
	case !strings.HasSuffix(p.Key, "consumer."+p.clientKey):
		return mm2Needless, "MirrorMaker reads it only with the consumer. prefix"
	case p.value == "earliest":
		fate, why = f.setting(config.StartPositionKey, p.value)
		return fate, why + "; like MirrorMaker, a mirror skips records that were deleted before it copied them, unless gap.policy=fail"
	case p.value == "latest":
		fate, why = f.setting(config.StartPositionKey, p.value)
		return fate, why + ": records that the source has now are not copied, and topics that appear later are copied whole; --start-from overrides it"
	}
	return mm2Lost, "no start position matches it: pass earliest, latest or a time with --start-from"
}

// resolveClient builds the source's client properties. Provider references on lines that are
// not carried over, such as the target's secrets, need not resolve.
func (f *mm2File) resolveClient(file string) (*source.ClientFile, error) {
	var lines []*mm2Line
	var err error
	for i := range f.props {
		if p := &f.props[i]; p.clientKey != "" {
			lines = append(lines, p)
		} else if p.unresolved != nil && p.Fate == mm2Carried {
			err = errors.Join(err, fmt.Errorf("%s:%d: %s: %w", file, p.Line, p.Key, p.unresolved))
		}
	}
	slices.SortStableFunc(lines, func(a, b *mm2Line) int { return a.precedence() - b.precedence() })
	var props []properties.Property
	for i, p := range lines {
		props = append(props, properties.Property{Key: p.clientKey, Value: p.raw, Line: p.Line})
		switch {
		case slices.ContainsFunc(lines[i+1:], func(q *mm2Line) bool { return q.clientKey == p.clientKey }):
			p.Fate, p.Why = mm2Other, "overridden by a later or more specific setting"
		case p.clientKey == "auto.offset.reset":
			p.Fate, p.Why = f.startPosition(p)
			if p.unresolved != nil {
				err = errors.Join(err, fmt.Errorf("%s:%d: %s: %w", file, p.Line, p.Key, p.unresolved))
			}
		case p.clientKey == "isolation.level":
			p.Fate, p.Why = mm2Lost, "a mirror copies transactions with their markers, aborted ones too; set isolation.level on the consumers here"
		case p.clientKey == "client.rack":
			p.Fate, p.Why = mm2Lost, "a mirror always fetches from partition leaders"
		case len(source.NewClientFile(file, props[i:], f.providers).Warnings) > 0:
			p.Fate, p.Why = mm2Lost, "the mirror's client has no such property"
		}
	}
	client := source.NewClientFile(file, props, f.providers)
	f.spec.Bootstrap = source.Addresses(client.Props["bootstrap.servers"])
	delete(client.Props, "bootstrap.servers")
	f.spec.ClientConfig = client.Props
	return client, errors.Join(err, client.Err())
}
