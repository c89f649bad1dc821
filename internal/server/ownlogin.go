package server

import (
	"context"
	"fmt"
	"strings"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/protocol/auth"
	"tidemark/internal/protocol/source"
)

// noteOwnLogIn words authentication failures for a broker, and remembers a password that the cluster must store.
func (b *Broker) noteOwnLogIn(own *source.SASLConfig) {
	if own == nil {
		return
	}
	own.OtherAdvice = "sasl.mechanism.inter.broker.protocol must be one that every broker has in sasl.enabled.mechanisms"
	login, _ := b.cfg.Login(b.interBroker, own.Mechanism)
	if own.Username == "" || own.Mechanism == auth.Plain && len(login.Prefixed("user_")) > 0 {
		return
	}
	own.Advice = fmt.Sprintf("this node authenticates to other brokers with sasl.jaas.config: set the cluster's password for %s there, or change it with tidemark user passwd %s",
		own.Username, own.Username)
	b.ownLogIn = own
}

// settleOwnLogIn makes the first user of a cluster that has none, and says whether
// this node can log in at others.
//
// A password that is wrong never stops a start: if all nodes were started with one
// that the cluster doesn't have yet, nobody could give it to the cluster any more.
func (b *Broker) settleOwnLogIn(ctx context.Context) error {
	if b.ownLogIn == nil {
		return nil
	}
	if err := b.makeFirstUser(ctx); err != nil {
		return err
	}
	if why := b.ownLogInFault(b.Image()); why != "" {
		b.logger.Error("this node cannot authenticate to other brokers: its replicas will fall behind", "user", b.ownLogIn.Username, "mechanism", b.ownLogIn.Mechanism, "why", why)
	}
	return nil
}

// makeFirstUser gives a cluster without a single user this node's own one: else
// nobody could ever log in where every listener wants it (ADR 21). Of nodes that
// start at once one makes it.
func (b *Broker) makeFirstUser(ctx context.Context) error {
	var records []meta.ScramRecord
	for _, mechanism := range []string{auth.ScramSHA256, auth.ScramSHA512} {
		c, err := auth.NewCredential(mechanism, b.ownLogIn.Password)
		if err != nil {
			return fmt.Errorf("sasl.jaas.config: %w", err)
		}
		records = append(records, meta.ScramRecord{User: b.ownLogIn.Username, Mechanism: mechanism,
			Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey, Iterations: int32(c.Iterations)})
	}
	made := false
	err := b.session.Plan(ctx, func(i *meta.Image) ([]meta.Plan, error) {
		made = false
		for range i.Scrams() {
			return nil, nil
		}
		plan, err := control.ChangeCredentials(i, control.CredentialChange{Set: records}, b.session.Me())
		made = err == nil
		return []meta.Plan{plan}, err
	})
	if err == nil && made {
		b.logger.Warn("the cluster had no users: created this node's user from sasl.jaas.config", "user", b.ownLogIn.Username)
	}
	return err
}

// ownLogInFault compares this node's password with what the cluster has of it; empty: it will do.
func (b *Broker) ownLogInFault(image *meta.Image) string {
	own, mechanisms := b.ownLogIn, []string{b.ownLogIn.Mechanism}
	if own.Mechanism == auth.Plain {
		mechanisms = []string{auth.ScramSHA512, auth.ScramSHA256}
	}
	found := false
	for _, mechanism := range mechanisms {
		e, ok := image.Scram(meta.ScramID{User: own.Username, Mechanism: mechanism})
		if !ok {
			continue
		}
		found = true
		if credentialOf(e.Record).IsPassword(mechanism, own.Password) {
			return ""
		}
	}
	if !found {
		return fmt.Sprintf("the cluster has no password for %s: tidemark user add %s, or passwd with --mechanism; or name another user in sasl.jaas.config",
			strings.Join(mechanisms, " or "), own.Username)
	}
	return "the cluster has another password: " + own.Advice
}

func credentialOf(r *meta.ScramRecord) auth.Credential {
	return auth.Credential{Salt: r.Salt, StoredKey: r.StoredKey, ServerKey: r.ServerKey, Iterations: int(r.Iterations)}
}
