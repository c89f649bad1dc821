package planning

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
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/mirror/role/aclfence"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkaaccess"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/protocol/source"
)

// listed reads a list as one user, or else as another.
func listed[T any](first, second source.Writer, read func(source.Writer) ([]T, error)) returnplan.Listing[T] {
	items, err := read(first)
	list := returnplan.Listing[T]{Items: items, Failure: failureOf(err)}
	if err != nil && source.CodeOf(err) != errcode.SecurityDisabled {
		list.Items, err = read(second)
		list.Unread = err != nil
	}
	return list
}

// noteInterruption returns the error of a read that a preview can do without, and keeps it if a repeat might succeed.
func (g *gatherer) noteInterruption(err error) error {
	if isInterruption(err) {
		g.interruption = err
	}
	return err
}

func isInterruption(err error) bool {
	isFinal := kafkaadmin.IsRefusal(err) || errors.Is(err, source.ErrTooOld) || source.CodeOf(err) == errcode.SecurityDisabled
	return err != nil && !isFinal
}

// readSecurity reads the ACLs, quotas and users of both clusters.
func (g *gatherer) readSecurity(ctx context.Context) error {
	var fence *meta.SourceFence // the return removes it, so its grants protect nobody
	if g.facts.IsSource() {
		fence = g.rec.SourceFence
	}
	security, changes := &g.facts.Security, &g.facts.Changes
	security.SuperUsers = config.Principals(g.env.Config.Security.SuperUsersText)
	for e := range g.image.ACLs().All() {
		b := e.Record.Binding()
		security.ACLs = append(security.ACLs, returnplan.ACL{
			Binding: b, IsExcluded: !g.aclFilter.Copies(b), IsForeign: !localstate.BelongsTo(g.image, g.rec, e.Record.Mirror),
			IsOfFence: len(aclfence.Without([]source.ACL{aclfence.SourceACL(b)}, fence)) == 0,
		})
	}
	changed := slices.SortedFunc(slices.Values(g.rec.CurrentStay().ACLs), acl.Compare)
	changes.ExcludedACLs = slices.DeleteFunc(slices.Clone(changed), g.aclFilter.Copies)
	changes.ACLs = slices.DeleteFunc(changed, func(b acl.Binding) bool { return !g.aclFilter.Copies(b) })
	security.KafkaACLs = listed(g.kafka, g.mirror, func(kafka source.Writer) (list []returnplan.ACL, err error) {
		present, err := kafkaaccess.ACLs(ctx, kafka, fence)
		for _, b := range slices.SortedFunc(maps.Keys(present), acl.Compare) {
			list = append(list, returnplan.ACL{Binding: b, IsExcluded: !g.aclFilter.Copies(b)})
		}
		if source.CodeOf(err) == errcode.UnknownServerError { // an authorizer need not be able to list its rules
			return nil, err
		}
		return list, g.noteInterruption(err)
	})
	if security.KafkaACLs.Failure == nil {
		settings, err := g.kafka.BrokerSettings(ctx, g.view.Controller)
		_, isSet := settings[returnplan.AllowEveryone] // Kafka hides the value
		security.MayAllowEveryone = isSet || err != nil
		_ = g.noteInterruption(err)
	}
	g.readQuotas(ctx)
	var usersInterruption error
	security.Users = listed(g.mirror, g.kafka, func(kafka source.Writer) ([]status.Difference, error) {
		differences, err := g.compareUsers(ctx, kafka)
		if isInterruption(err) {
			usersInterruption = err
		}
		return differences, g.noteInterruption(err)
	})
	if security.Users.Unread { // they all count as different
		changes.Users, changes.Unconfirmed = g.changedUsers(logins{})
		security.BrokerCandidates, security.UnlikelyBrokers = logins{}.brokerCandidates(g.rec.CurrentStay().Users, security.KafkaACLs.Items)
	}
	if security.Users.Unread && !security.Users.Failure.Is(errcode.ClusterAuthorizationFailed) { // Kafka has no such requests
		changes.Users = meta.Users{}
	}
	carriesUsers := len(g.rec.CurrentStay().Users) > 0 && !g.request.NoCarry
	if carriesUsers && security.Users.Unread && usersInterruption != nil { // the plan would leave revoked users at Kafka
		return fmt.Errorf("cannot compare the changed users with Kafka's; repeat the command, or add --no-carry: %w", usersInterruption)
	}
	return ctx.Err()
}

func quotaList(values map[meta.QuotaKey]string) (list []returnplan.Quota) {
	for _, key := range slices.SortedFunc(maps.Keys(values), meta.CompareQuotaKeys) {
		list = append(list, returnplan.Quota{QuotaKey: key, Value: values[key]})
	}
	return list
}

func (g *gatherer) readQuotas(ctx context.Context) {
	here, changed := map[meta.QuotaKey]string{}, map[meta.QuotaKey]string{}
	for e := range g.image.EntityConfigs() {
		if e.ID.Group != "" || !localstate.BelongsTo(g.image, g.rec, e.Record.Mirror) {
			continue
		}
		for key, value := range e.Record.Configs {
			here[meta.QuotaKey{User: e.ID.User, Client: e.ID.Client, Key: key}] = value
		}
	}
	for _, k := range g.rec.CurrentStay().Quotas {
		changed[k] = g.image.ConfigsOf(meta.Entity{User: k.User, Client: k.Client})[k.Key]
	}
	g.facts.Security.Quotas = quotaList(here)
	g.facts.Changes.Quotas = quotaList(changed)
	if len(here)+len(changed) == 0 {
		return
	}
	g.facts.Security.KafkaQuotas = listed(g.kafka, g.mirror, func(kafka source.Writer) ([]returnplan.Quota, error) {
		present, err := kafkaaccess.Quotas(ctx, kafka)
		return quotaList(present), g.noteInterruption(err)
	})
}

// scramMechanisms are the names of Kafka's codes.
var scramMechanisms = map[int8]string{1: meta.ScramSHA256, 2: meta.ScramSHA512}

// compareUsers also lists the users to create. Kafka takes a salted password, which cannot be
// derived from the keys that a broker stores.
func (g *gatherer) compareUsers(ctx context.Context, kafka source.Writer) ([]status.Difference, error) {
	users, err := kafka.ScramUsers(ctx)
	if err != nil {
		return nil, err
	}
	here, atKafka, credentials := map[string]bool{}, map[string]bool{}, map[meta.ScramID]bool{}
	for _, u := range users {
		atKafka[u.User], credentials[meta.ScramID{User: u.User, Mechanism: scramMechanisms[u.Mechanism]}] = true, true
	}
	known, err := readMechanisms(ctx, kafka)
	_ = g.noteInterruption(err) // the user need not be allowed to read them
	known.listed = credentials
	security := &g.facts.Security
	security.BrokerCandidates, security.UnlikelyBrokers = known.brokerCandidates(g.rec.CurrentStay().Users, security.KafkaACLs.Items)
	g.facts.Security.UsesScram = len(users) > 0 || known.enablesScram()
	g.facts.Changes.Users, g.facts.Changes.Unconfirmed = g.changedUsers(known)
	missing := map[string][]string{}
	for e := range g.image.Scrams() {
		if !atKafka[e.ID.User] && isNodesOwn(g.env.Config, e.ID) {
			continue
		}
		here[e.ID.User] = true
		needed := !known.enablesScram() || known.enabled[e.ID.Mechanism]
		if atKafka[e.ID.User] { // at the old cluster, it works as before
			needed = known.enabled[e.ID.Mechanism] && !g.facts.IsSource()
		}
		if needed && !credentials[e.ID] {
			missing[e.ID.User] = append(missing[e.ID.User], e.ID.Mechanism)
		}
	}
	for _, name := range g.namedUsers() {
		if !here[name] && !atKafka[name] {
			missing[name] = nil
		}
	}
	for _, name := range slices.Sorted(maps.Keys(missing)) {
		g.facts.Security.MissingUsers = append(g.facts.Security.MissingUsers, status.MissingUser{
			Name: name, Mechanisms: missing[name], Commands: g.credentialCommands(name, missing[name]),
		})
	}
	return returnplan.Differences("user", here, atKafka, "has no SCRAM credential at Kafka", "can authenticate at Kafka"), nil
}

// namedUsers returns the users whom the permissions and quotas here name, if Kafka is a new cluster.
// The return's own users are left out, because they have connected to it.
func (g *gatherer) namedUsers() (names []string) {
	if g.facts.IsSource() {
		return nil
	}
	for _, a := range g.facts.Security.ACLs {
		if name, isUser := strings.CutPrefix(a.Principal, "User:"); isUser && a.Permission == acl.Allow && !a.IsForeign {
			names = append(names, name)
		}
	}
	for _, quota := range g.facts.Security.Quotas {
		if name, named := quota.User.Name(); named {
			names = append(names, name)
		}
	}
	known := []string{acl.Everyone, "User:ANONYMOUS", g.facts.Kafka.User.Principal, g.facts.Mirror.User.Principal}
	return slices.DeleteFunc(names, func(name string) bool { return slices.Contains(known, "User:"+name) })
}

// credentialCommands returns one command for each mechanism, because Kafka alters one per request.
func (g *gatherer) credentialCommands(user string, mechanisms []string) (commands []string) {
	for _, mechanism := range mechanisms {
		commands = append(commands, fmt.Sprintf("kafka-configs.sh --bootstrap-server %s --command-config admin.properties --alter --entity-type users --entity-name=%s --add-config '%s=[password=PASSWORD]'",
			source.ShellWord(strings.Join(g.ret.Bootstrap, ",")), source.ShellWord(user), mechanism))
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
