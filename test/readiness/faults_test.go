package readiness

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror"
	"tidemark/internal/testkit/authtest"
	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// fault is one way to break a standby while the application keeps working at the source.
type fault struct {
	name string
	// area must fail with a fix that has the words fix. cure does what that fix says.
	area        verdict.Area
	fix         string
	cause, cure func(*site)
	// indirect is set if an application that is given the standby's address at once may still work.
	indirect bool
	// quick faults also run outside the long tests.
	quick bool
}

func (f fault) alwaysRun() fault        { f.quick = true; return f }
func (f fault) notSeenByClients() fault { f.indirect = true; return f }

func wrongSetting(name string, area verdict.Area, fix, key, wrong, right string) fault {
	return fault{name: name, area: area, fix: fix,
		cause: func(s *site) { s.standby.restart(key, wrong) }, cure: func(s *site) { s.standby.restart(key, right) }}
}

// widerAtSource sets the narrower limit on the standby, which would otherwise inherit the source's.
func widerAtSource(key, narrower, value string, uses ...kgo.Opt) fault {
	return fault{name: key, area: verdict.Features, fix: key + "=" + value,
		cause: func(s *site) {
			s.options = uses
			s.standby.restart(key, narrower)
			s.source.restart(key, value)
		}, cure: func(s *site) { s.standby.restart(key, value) }}
}

func deniedHere(name string, entry *kadm.ACLBuilder) fault {
	return fault{name: name, area: verdict.ACLs, fix: "remove the DENY",
		cause: func(s *site) {
			s.alter(mirror.Alteration{Settings: map[string]string{"mirror.acl.exclude": "*;*;*;DENY"}})
			s.standby.addACLs(entry)
			s.alter(mirror.Alteration{Unset: []string{"mirror.acl.exclude"}})
		}, cure: func(s *site) { s.standby.removeACLs(entry) }}
}

func grantNotCopied(key, wrong string) fault {
	return fault{name: key, area: verdict.ACLs, fix: key,
		cause: func(s *site) {
			s.standby.restart(key, wrong)
			s.group = "shipping"
			s.source.addACLs(allow("app").Groups(s.group).Operations(kadm.OpRead))
			s.source.addACLs(allow("mirror").Groups(s.group).Operations(kadm.OpDescribe))
		},
		cure: func(s *site) { delete(s.standby.settings, key); s.standby.restart("mirror.acl.sync.ms", "100") }}
}

func revoked(name string, area verdict.Area, fix string, grant *kadm.ACLBuilder) fault {
	return fault{name: name, area: area, fix: fix, indirect: true,
		cause: func(s *site) { s.source.removeACLs(grant) }, cure: func(s *site) { s.source.addACLs(grant) }}
}

// unreadable denies the mirror an internal topic, without which exactly-once applications get wrong results.
func unreadable(topic string, area verdict.Area) fault {
	entry := deny("mirror").Topics(topic).Operations(kadm.OpRead)
	return fault{name: "the mirror may not read " + topic, area: area, fix: topic, indirect: true,
		cause: func(s *site) { s.source.addACLs(entry) }, cure: func(s *site) { s.source.removeACLs(entry) }}
}

func wrongCertificate(name, fix string, validity time.Duration, host string) fault {
	return fault{name: name, area: verdict.Certificates, fix: fix,
		cause: func(s *site) { s.standby.install(s.ca.Issue("node", validity, host)) }, cure: func(s *site) { s.standby.renew() }}
}

func wrongHook(name, fix, script string) fault {
	return fault{name: name, area: verdict.Routing, fix: fix, indirect: true,
		cause: func(s *site) { s.setHook(script) }, cure: func(s *site) { s.setHook("true") }}
}

func openAtSource(name, key, value string) fault {
	return fault{name: name, area: verdict.ACLs, fix: allowEveryone + "=true",
		cause: func(s *site) { s.group = "open"; s.source.restart(key, value) },
		cure:  func(s *site) { s.standby.restart(allowEveryone, "true") }}
}

func adminCertificate(validity time.Duration) func(*site) {
	return func(s *site) {
		id := s.ca.Issue("api", validity, "127.0.0.1")
		s.standby.restart("http.ssl.keystore.location", authtest.File(s.t, id.CertPEM()+id.KeyPEM()))
	}
}

const (
	allowEveryone = "allow.everyone.if.no.acl.found"
	protocols     = "listener.security.protocol.map"
)

var faults = []fault{
	wrongCertificate("expired certificate", "renew it", -time.Minute, "127.0.0.1").alwaysRun(),
	wrongCertificate("certificate for another name", "add that name", year, "other.example"),
	{name: "expired certificate of the admin API", area: verdict.Certificates, fix: "http.ssl", indirect: true,
		cause: adminCertificate(-time.Minute), cure: adminCertificate(year)},
	wrongSetting("no TLS", verdict.Listeners, "listeners=SASL_SSL", protocols, "APP:SASL_PLAINTEXT", "APP:SASL_SSL"),
	wrongSetting("no SASL", verdict.Listeners, "listeners=SASL_SSL", protocols, "APP:SSL", "APP:SASL_SSL"),
	wrongSetting("another mechanism", verdict.Listeners, "SCRAM-SHA-256", "sasl.enabled.mechanisms", "SCRAM-SHA-512",
		"SCRAM-SHA-256,SCRAM-SHA-512"),
	wrongSetting("no authorizer", verdict.ACLs, "authorizer=acl", "authorizer", "off", "acl").notSeenByClients(),
	wrongSetting("limit below the source's default", verdict.Features, "=900000", "transaction.max.timeout.ms", "1000", "900000"),
	widerAtSource("transaction.max.timeout.ms", "900000", "3600000", kgo.TransactionTimeout(time.Hour)).alwaysRun(),
	widerAtSource("group.max.session.timeout.ms", "1800000", "3600000", kgo.SessionTimeout(time.Hour)),
	widerAtSource("group.min.session.timeout.ms", "6000", "1000", kgo.SessionTimeout(5*time.Second), kgo.HeartbeatInterval(time.Second)),
	wrongSetting("no room for commit metadata", verdict.Features, "=4096", "offset.metadata.max.bytes", "1", "4096"),
	openAtSource("the source allows everyone", allowEveryone, "true").alwaysRun(),
	openAtSource("the source has no authorizer", "authorizer", "off"),
	deniedHere("topic denied here", deny("app").Topics("orders").Operations(kadm.OpWrite)).alwaysRun(),
	deniedHere("Describe denied here", deny("app").Topics("orders").Operations(kadm.OpDescribe)).alwaysRun(),
	deniedHere("group prefix denied here",
		deny("*").Groups("bill").ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpRead)),
	deniedHere("transactional id denied here", deny("app").TransactionalIDs("writer").Operations(kadm.OpAll)),
	grantNotCopied("mirror.acl.exclude", "GROUP;shipping"),
	grantNotCopied("mirror.acl.sync.ms", "-1"),
	{name: "user removed here", area: verdict.Users, fix: "tidemark user add",
		cause: func(s *site) { s.standby.removeUser("app") }, cure: func(s *site) { s.standby.setPassword("app", "secret") }},
	{name: "new user at the source", area: verdict.Users, fix: "tidemark user add",
		cause: func(s *site) {
			s.user = "new"
			s.source.setPassword(s.user, "secret")
			s.source.addACLs(allow(s.user).Topics(s.topic).Groups(s.group).TransactionalIDs("*").Operations(kadm.OpAll))
		},
		cure: func(s *site) { s.standby.setPassword(s.user, "secret") }},
	{name: "the mirror's password has changed", area: verdict.Permissions, fix: "--source-config", indirect: true,
		cause: func(s *site) { s.source.setPassword("mirror", "new") },
		cure: func(s *site) {
			s.alter(mirror.Alteration{ClientConfig: s.mirrorProperties("new")})
			s.standby.setPassword("mirror", "new")
		}},
	{name: "a password has changed at the source", area: verdict.Users, fix: "tidemark user add",
		cause: func(s *site) { s.source.setPassword(s.user, "secret") }, // it gets a new salt
		cure:  func(s *site) { s.standby.setPassword(s.user, "secret") }},
	revoked("the mirror may not read", verdict.Data, "mirror status", allow("mirror").Topics("*").Operations(kadm.OpRead)),
	revoked("the mirror may not list ACLs", verdict.Permissions, "Describe --cluster",
		allow("mirror").Clusters().Operations(kadm.OpDescribe)),
	revoked("the mirror may not read settings", verdict.Settings, "",
		allow("mirror").Topics("*").Operations(kadm.OpDescribeConfigs)),
	unreadable("__consumer_offsets", verdict.ExactlyOnce),
	unreadable("__transaction_state", verdict.Producers),
	{name: "paused", area: verdict.Data, fix: "mirror status",
		cause: func(s *site) { must.NoError(s.t, s.standby.Mirrors().Pause(s.t.Context(), "m")) },
		cure:  func(s *site) { must.NoError(s.t, s.standby.Mirrors().Resume(s.t.Context(), "m")) }},
	wrongHook("the hook fails", "status m 0", "exit 1"),
	wrongHook("the hook hangs", "status m 0", "sleep 60"),
	wrongHook("the addresses lead to the standby", "tidemark mirror route", "echo standby"),
}

// startBroken returns a site whose check, status, metric and alert all report the fault.
func startBroken(t *testing.T, f fault) *site {
	s := startSite(t)
	f.cause(s)
	must.NoError(s.t, s.runApplication(s.source, "last", "last", harness.Patience))
	s.awaitFinding(verdict.Fail, f.area, f.fix)
	s.requireAlert(`alertname="TidemarkNotReady",item="`+string(f.area)+`"`, true)
	return s
}

func (s *site) failOver() {
	s.source.Stop(s.t)
	_, err := s.standby.Mirrors().Failover(s.t.Context(), "m", nil)
	must.NoError(s.t, err)
}

func TestEachFaultIsReportedAndItsFixCuresIt(t *testing.T) {
	all := tier.IsLong()
	for _, f := range faults {
		if !all && !f.quick {
			continue
		}
		t.Run(f.name+"/cured", func(t *testing.T) {
			t.Parallel()
			s := startBroken(t, f)
			f.cure(s)
			s.awaitNoFinding()
			s.failOver()
			must.NoError(s.t, s.runApplication(s.standby, "after", "last", harness.Patience))
		})
		if f.indirect || !all {
			continue
		}
		t.Run(f.name+"/ignored", func(t *testing.T) {
			t.Parallel()
			s := startBroken(t, f)
			s.failOver()
			err := s.runApplication(s.standby, "after", "last", 5*time.Second)
			if err == nil {
				t.Fatal("the check failed, but the application works")
			}
			t.Log("the application fails:", err)
		})
	}
}
