// Package listeners builds the TLS and SASL configuration of a node's Kafka listeners, and of
// its connections to other brokers.
package listeners

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"tidemark/internal/base/properties"
	"tidemark/internal/config"
	"tidemark/internal/protocol/auth"
	"tidemark/internal/protocol/auth/kerberos"
	"tidemark/internal/protocol/auth/namerules"
	"tidemark/internal/protocol/auth/oauth"
	"tidemark/internal/protocol/auth/tlsconfig"
	"tidemark/internal/protocol/net"
	"tidemark/internal/protocol/wire"
)

// Lookup finds a user's SCRAM credential.
type Lookup func(user, mechanism string) (auth.Credential, bool)

type builder struct {
	cfg     *config.Broker
	lookup  Lookup
	log     *slog.Logger
	replays kerberos.ReplayCache
	checks  Credentials
}

// Credentials reports what in the listeners' stores, signing keys and keytabs locks clients out.
type Credentials []credentialCheck

type credentialCheck struct {
	listener string
	problems func() []string
	stores   *tlsconfig.Config // nil for a SASL mechanism
}

// Stores returns a listener's key store and trust store, or nil if it does not use TLS.
func (c Credentials) Stores(listener string) *tlsconfig.Config {
	for _, check := range c {
		if check.listener == listener && check.stores != nil {
			return check.stores
		}
	}
	return nil
}

// Problems returns one sentence per problem, as of now.
func (c Credentials) Problems() (problems []string) {
	for _, check := range c {
		for _, p := range check.problems() {
			problems = append(problems, "listener "+check.listener+": "+p)
		}
	}
	return problems
}

// Build returns the node's listeners, ready to be bound, and logs the problems of their credentials.
// The error names every problem.
func Build(ctx context.Context, cfg *config.Broker, lookup Lookup, log *slog.Logger) (all []net.Listener, checks Credentials, err error) {
	b := &builder{cfg: cfg, lookup: lookup, log: log}
	for _, configured := range cfg.Listeners {
		l := net.Listener{Name: configured.Name, Address: configured.Addr()}
		l.Exempt = len(cfg.Listeners) > 1 && l.Name == InterBroker(cfg)
		if cfg.HasTLS(l.Name) {
			err = errors.Join(err, locate(cfg, l.Name, "", b.addTLS(&l)))
		}
		if cfg.HasSASL(l.Name) {
			err = errors.Join(err, b.addSASL(ctx, &l))
		}
		all = append(all, l)
	}
	if err = errors.Join(err, checkJoin(cfg)); err != nil {
		return nil, nil, err
	}
	for _, problem := range b.checks.Problems() {
		log.Warn(problem)
	}
	return all, b.checks, nil
}

// locate adds the listener, and the file and line of each setting that err names.
func locate(cfg *config.Broker, listener, mechanism string, err error) (located error) {
	for _, e := range properties.KeyErrors(err) {
		key := e.Key
		if s, ok := cfg.ListenerSetting(listener, mechanism, key); ok {
			key = s.Where() + ": " + s.Key
		}
		located = errors.Join(located, fmt.Errorf("listener %s: %s: %w", listener, key, e.Err))
	}
	if located == nil {
		return err
	}
	return located
}

func (b *builder) addTLS(l *net.Listener) error {
	const rulesKey = "ssl.principal.mapping.rules"
	props, log := b.cfg.ListenerSettings(l.Name, ""), b.log.With("listener", l.Name)
	stores, err := tlsconfig.NewServer(props)
	rules, rulesErr := namerules.ParseSubject(props[rulesKey])
	if rulesErr != nil {
		err = errors.Join(err, properties.Errorf(rulesKey, "%w", rulesErr))
	}
	if err != nil {
		return err
	}
	stores.SetLogger(log)
	for _, w := range stores.Warnings {
		log.Warn(w)
	}
	if err := stores.Expired(); err != nil {
		log.Warn(err.Error())
	}
	b.checks = append(b.checks, credentialCheck{listener: l.Name, stores: stores,
		problems: func() []string { return stores.Problems(b.cfg.ClientAuth(l.Name)) }})
	var admit func(*x509.Certificate) error
	if !b.cfg.HasSASL(l.Name) {
		user := func(c *x509.Certificate) (string, error) {
			return rules.Map(strings.TrimPrefix(auth.CertificatePrincipal(c), "User:"))
		}
		admit = func(c *x509.Certificate) error { _, err := user(c); return err }
		l.PrincipalOf = func(c *x509.Certificate) string { name, _ := user(c); return "User:" + name }
	}
	l.TLS = stores.Server(b.cfg.ClientAuth(l.Name), admit)
	return nil
}

func (b *builder) addSASL(ctx context.Context, l *net.Listener) (err error) {
	o := auth.Options{
		Mechanisms: b.cfg.Mechanisms(l.Name), Lookup: b.lookup, FailureDelay: time.Duration(b.cfg.Security.FailureDelayMs) * time.Millisecond,
		Lifetimes: map[string]time.Duration{}, Exchanges: map[string]func() auth.Exchange{},
	}
	if len(o.Mechanisms) == 0 {
		return locate(b.cfg, l.Name, "", properties.Errorf("sasl.enabled.mechanisms", "must name a mechanism"))
	}
	for _, mechanism := range o.Mechanisms {
		err = errors.Join(err, locate(b.cfg, l.Name, mechanism, b.addMechanism(ctx, &o, l.Name, mechanism)))
	}
	verifier := auth.NewVerifier(o)
	l.Login = func(secure bool) wire.Login { return verifier.NewLogin(secure) }
	return err
}

func (b *builder) addMechanism(ctx context.Context, o *auth.Options, listener, mechanism string) error {
	props, log := b.cfg.ListenerSettings(listener, mechanism), b.log.With("listener", listener)
	login, _ := b.cfg.Login(listener, mechanism)
	ms, _ := strconv.ParseInt(props["connections.max.reauth.ms"], 10, 64) // unset is 0
	o.Lifetimes[mechanism] = time.Duration(min(ms, 1<<40)) * time.Millisecond
	switch mechanism {
	case auth.Plain:
		if o.PlainUsers, o.PlainWithoutTLS = login.Prefixed("user_"), !b.cfg.HasTLS(listener); o.PlainWithoutTLS {
			log.Warn("SASL/PLAIN without TLS sends passwords in clear text")
		}
	case auth.OAuthBearer:
		validator, err := oauth.NewValidator(ctx, props, login, log)
		o.Exchanges[mechanism] = func() auth.Exchange { return validator }
		b.checks = append(b.checks, credentialCheck{listener: listener, problems: validator.Problems})
		return err
	case auth.GSSAPI:
		server, err := kerberos.NewServer(props, login, &b.replays, log)
		o.Exchanges[mechanism] = server.NewExchange
		b.checks = append(b.checks, credentialCheck{listener: listener, problems: server.Problems})
		return err
	}
	return nil
}
