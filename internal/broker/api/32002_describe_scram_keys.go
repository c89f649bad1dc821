package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/protocol/wire"
)

// DescribeScramKeys (key 32002, Tidemark's own): users' SCRAM credentials with salts
// and keys, for a mirror of this cluster, so that users log in after a failover as
// before (docs/internals/format/scram-keys-api.md). Kafka tells names alone (KIP-554).
//
// Behaviour
//   - Only where an authorizer says so (CLUSTER_ACTION or ALTER on the cluster), and never
//     to ANONYMOUS; without an authorizer SECURITY_DISABLED: nobody could be told from anybody.
//   - Only over TLS, else SECURITY_DISABLED: whoever reads the keys on the way can pretend to be this cluster.
//   - At most ScramKeysPerAnswer at a time, in order; the client asks on from the last one.
//
// Versions
//   - 0: all of it.
func (c *Call) describeScramKeys(in *wire.ScramKeysRequest) (kmsg.Response, error) {
	out := &wire.ScramKeysResponse{}
	if c.Access == nil {
		out.ErrorCode, out.Message = wire.ErrSecurityDisabled, "SCRAM credentials are shared only when ACLs are enforced: set authorizer=acl at this cluster"
		return out, nil
	}
	if !c.Req.Secure {
		out.ErrorCode, out.Message = wire.ErrSecurityDisabled, "SCRAM keys are exported only over TLS: mirror this cluster through a SASL_SSL or SSL listener"
		return out, nil
	}
	for e := range c.Image.ScramsFrom(in.AfterUser, in.AfterMechanism) {
		if len(out.Credentials) == wire.ScramKeysPerAnswer {
			out.More = true
			break
		}
		r := e.Record
		out.Credentials = append(out.Credentials, wire.ScramCredential{User: r.User, Mechanism: r.Mechanism,
			Salt: r.Salt, StoredKey: r.StoredKey, ServerKey: r.ServerKey, Iterations: r.Iterations})
	}
	c.Logger.Info("SCRAM keys exported", "principal", c.Req.Principal, "remote", c.Req.Remote, "credentials", len(out.Credentials))
	return out, nil
}
