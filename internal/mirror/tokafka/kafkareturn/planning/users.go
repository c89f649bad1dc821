package planning

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/config"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
)

// scramMechanisms are the names of Kafka's codes.
var scramMechanisms = map[int8]string{1: meta.ScramSHA256, 2: meta.ScramSHA512}

// compareUsers also lists the users to create. Kafka takes a salted password, which cannot be
// derived from the keys that a broker stores.
func (p *planner) compareUsers(ctx context.Context, kafka source.Writer) error {
	listed, err := kafka.ScramUsers(ctx)
	if err != nil {
		return err
	}
	here, atKafka, credentials := map[string]bool{}, map[string]bool{}, map[meta.ScramID]bool{}
	for _, u := range listed {
		atKafka[u.User], credentials[meta.ScramID{User: u.User, Mechanism: scramMechanisms[u.Mechanism]}] = true, true
	}
	enabled := p.enabledMechanisms(ctx, kafka)
	missing := map[string][]string{}
	for e := range p.image.Scrams() {
		if !atKafka[e.ID.User] && isNodesOwn(p.env.Config, e.ID) {
			continue
		}
		here[e.ID.User] = true
		needed := len(enabled) == 0 || enabled[e.ID.Mechanism]
		if atKafka[e.ID.User] { // at the old cluster, it works as before
			needed = enabled[e.ID.Mechanism] && p.ret.ClusterID != p.rec.SourceClusterID
		}
		if needed && !credentials[e.ID] {
			missing[e.ID.User] = append(missing[e.ID.User], e.ID.Mechanism)
		}
	}
	p.differ("user", here, atKafka, "has no SCRAM credential at Kafka", "can authenticate at Kafka")
	for _, name := range p.namedUsers() {
		if !here[name] && !atKafka[name] {
			missing[name] = nil
		}
	}
	for _, name := range slices.Sorted(maps.Keys(missing)) {
		p.shown.Users = append(p.shown.Users, status.MissingUser{Name: name, Mechanisms: missing[name], Commands: p.credentialCommands(name, missing[name])})
	}
	return nil
}

// enabledMechanisms returns the SCRAM mechanisms that a listener of Kafka accepts. It is empty if Kafka does not say.
func (p *planner) enabledMechanisms(ctx context.Context, kafka source.Writer) map[string]bool {
	md, err := kafka.Metadata(ctx, []string{})
	if err != nil {
		return nil
	}
	settings, _ := kafka.BrokerSettings(ctx, md.Controller) // the user need not be allowed to read them
	enabled := map[string]bool{}
	for key, value := range settings {
		for _, mechanism := range scramMechanisms {
			if strings.HasSuffix(key, "sasl.enabled.mechanisms") && strings.Contains(value, mechanism) {
				enabled[mechanism] = true
			}
		}
	}
	return enabled
}

// namedUsers returns the users whom the permissions and quotas here name, if Kafka is a new cluster.
// The return's own users are left out, because they have connected to it.
func (p *planner) namedUsers() (names []string) {
	if p.ret.ClusterID == p.rec.SourceClusterID {
		return nil
	}
	for e := range p.image.ACLs().All() {
		b := e.Record.Binding()
		if name, isUser := strings.CutPrefix(b.Principal, "User:"); isUser && b.Permission == acl.Allow && p.isOwn(e.Record.Mirror) {
			names = append(names, name)
		}
	}
	for quota := range p.quotasHere() {
		if name, named := quota.User.Name(); named {
			names = append(names, name)
		}
	}
	known := []string{acl.Everyone, "User:ANONYMOUS", p.kafka.Config().Principal()}
	if reader, err := source.NewConfig(p.ret.Bootstrap, p.mirrorConfig()); err == nil {
		known = append(known, reader.Principal())
	}
	return slices.DeleteFunc(names, func(name string) bool { return slices.Contains(known, "User:"+name) })
}

// credentialCommands returns one command for each mechanism, because Kafka alters one per request.
func (p *planner) credentialCommands(user string, mechanisms []string) (commands []string) {
	for _, mechanism := range mechanisms {
		commands = append(commands, fmt.Sprintf("kafka-configs.sh --bootstrap-server %s --command-config admin.properties --alter --entity-type users --entity-name=%s --add-config '%s=[password=PASSWORD]'",
			source.ShellWord(strings.Join(p.ret.Bootstrap, ",")), source.ShellWord(user), mechanism))
	}
	return commands
}

// isNodesOwn reports whether this cluster's nodes authenticate to each other with a credential. Kafka does not need it.
func isNodesOwn(node *config.Broker, id meta.ScramID) bool {
	shared, _ := node.Setting("sasl.jaas.config")
	props := map[string]string{
		"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": id.Mechanism, "sasl.jaas.config": shared.Value,
	}
	own, err := source.NewConfig([]string{"node.invalid:9092"}, props) // only parses the login
	if err == nil && own.Principal() == "User:"+id.User {
		return true
	}
	return slices.ContainsFunc(node.Listeners, func(l config.Listener) bool {
		login, _ := node.Login(l.Name, id.Mechanism)
		return login.Options["username"] == id.User
	})
}
