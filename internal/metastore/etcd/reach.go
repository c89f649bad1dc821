package etcd

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
)

// TrustsItself returns an error unless the trust store accepts the key store's certificate, as it must on every member.
func (f *TLSFiles) TrustsItself() error {
	cfg, err := f.Config()
	if err != nil {
		return err
	}
	pair, err := f.pair()
	if err != nil {
		return err
	}
	intermediates := x509.NewCertPool()
	for _, der := range pair.Certificate[1:] {
		if c, err := x509.ParseCertificate(der); err == nil {
			intermediates.AddCert(c)
		}
	}
	o := x509.VerifyOptions{Roots: cfg.RootCAs, Intermediates: intermediates, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
	if _, err := pair.Leaf.Verify(o); err != nil {
		return fmt.Errorf("%s does not accept this node's own certificate in %s: %w", f.CA, f.Cert, err)
	}
	return nil
}

// reloading reads the trust store again for each connection. If it cannot, it uses the one that it began with.
type reloading struct {
	credentials.TransportCredentials
	files *TLSFiles
}

func (r reloading) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	cfg, err := r.files.Config()
	if err != nil {
		return r.TransportCredentials.ClientHandshake(ctx, authority, raw)
	}
	return credentials.NewTLS(cfg).ClientHandshake(ctx, authority, raw)
}

func (r reloading) Clone() credentials.TransportCredentials { return r }

// grpcOptions keep the pause between two attempts to connect short, however long a member has been away.
func (o DialOptions) grpcOptions() []grpc.DialOption {
	pauses := backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 2, Jitter: 0.2, MaxDelay: time.Second}
	options := []grpc.DialOption{
		grpc.WithUserAgent("tidemark"), grpc.WithConnectParams(grpc.ConnectParams{Backoff: pauses, MinConnectTimeout: 4 * time.Second}),
	}
	if o.Files != nil {
		options = append(options, grpc.WithTransportCredentials(reloading{credentials.NewTLS(o.TLS), o.Files}))
	}
	return options
}

// Endpoints returns the members that the store asks.
func (s *Store) Endpoints() []string {
	if s.cli.ActiveConnection() == nil { // it is in this process
		return nil
	}
	return s.cli.Endpoints()
}

// Reach is the result of a new connection to each member. A member that is slow to respond is in neither list.
type Reach struct {
	// Rejected are the faults of the settings or certificates. Down are those of the members that accept no connection.
	Rejected, Down []error
}

// TryEndpoints opens a new connection to each endpoint, because the open ones outlive a change of certificates.
// files is nil for plain connections.
func TryEndpoints(ctx context.Context, endpoints []string, files *TLSFiles) (r Reach) {
	cfg, err := files.ConfigOrNil()
	if err != nil {
		return Reach{Rejected: []error{err}}
	}
	faults := make([]error, len(endpoints))
	var work sync.WaitGroup
	for i, endpoint := range endpoints {
		work.Go(func() { faults[i] = Probe(ctx, endpoint, cfg) })
	}
	work.Wait()
	for _, err := range faults {
		var op *net.OpError
		switch isNetwork := errors.As(err, &op); {
		case isNetwork && op.Op == "dial":
			r.Down = append(r.Down, err)
		case isNetwork && op.Op == "remote error", errors.As(err, new(*tls.CertificateVerificationError)):
			r.Rejected = append(r.Rejected, err)
		}
	}
	return r
}

// ConfigOrNil is Config for files that may be nil.
func (f *TLSFiles) ConfigOrNil() (*tls.Config, error) {
	if f == nil {
		return nil, nil
	}
	return f.Config()
}

// TryLogin authenticates again, because a token outlives a change of the password.
func (s *Store) TryLogin(ctx context.Context) error {
	if s.cli.Username == "" {
		return nil
	}
	err := s.attempt(ctx, func(ctx context.Context) error {
		_, err := s.cli.Authenticate(ctx, s.cli.Username, s.cli.Password)
		return err
	})
	if err == nil || !sameMessage(err, rpctypes.ErrAuthFailed) {
		return nil // other faults also fail a write
	}
	return errors.New(authFault(err))
}
