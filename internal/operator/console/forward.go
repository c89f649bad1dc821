package console

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strconv"
	"time"

	"tidemark/internal/core/types"
	tidenet "tidemark/internal/protocol/net"
)

// Events, the vault, offsets and groups are each node's own, and a browser can reach only the
// node that served the page. With ?on=ID a request is therefore passed to another node, together
// with the caller's token: forwarding grants nothing.

const (
	// forwardedHeader names the intended node. It prevents loops, and a response from
	// another node that has the same address, such as a loopback one.
	forwardedHeader = "Tidemark-Node"
	peerDialTimeout = 3 * time.Second
)

var errPeer = errors.New("cannot be reached")

// dispatch handles a request here, or on the node that it names.
func (s *Server) dispatch(rt route, w http.ResponseWriter, r *http.Request) error {
	me := fmt.Sprint(s.node.NodeID())
	if meant := r.Header.Get(forwardedHeader); meant != "" && meant != me {
		return fmt.Errorf("node %s %w: its HTTP address leads to node %s; set http.listener to an address that other nodes can use", meant, errPeer, me)
	}
	on := r.URL.Query().Get("on")
	if on == "" || on == me || open[r.URL.Path] {
		return s.handleAudited(rt, w, r)
	}
	id, err := strconv.ParseInt(on, 10, 32)
	if err != nil {
		return fmt.Errorf("%w: on %q: want a node id", errInput, on)
	}
	return s.forward(w, r, types.BrokerID(id))
}

func (s *Server) forward(w http.ResponseWriter, r *http.Request, id types.BrokerID) (err error) {
	if r.Header.Get(forwardedHeader) != "" {
		return fmt.Errorf("node %d %w while leadership changes: try again", id, errPeer)
	}
	address, transport, err := s.peer(r.Context(), id)
	if err != nil {
		return err
	}
	proxy := httputil.ReverseProxy{
		Transport: transport, ErrorLog: s.http.ErrorLog,
		Rewrite: func(p *httputil.ProxyRequest) {
			p.SetURL(address)
			query := p.Out.URL.Query()
			query.Del("on")
			p.Out.URL.RawQuery = query.Encode()
			// This node has checked the browser's origin, which the other would not recognise.
			p.Out.Header = http.Header{"Authorization": r.Header["Authorization"], forwardedHeader: {fmt.Sprint(id)}}
		},
		ErrorHandler: func(_ http.ResponseWriter, _ *http.Request, cause error) {
			err = fmt.Errorf("node %d %w: %w", id, errPeer, cause)
		},
	}
	proxy.ServeHTTP(w, r)
	return err
}

// peer returns the way to another node's API. Its connections end with their requests, and with that node's registration.
// ctx is that of the request that this node serves.
func (s *Server) peer(ctx context.Context, id types.BrokerID) (*url.URL, *http.Transport, error) {
	b, up := s.node.Image().Broker(id)
	if !up {
		return nil, nil, fmt.Errorf("node %d %w: it is down", id, errPeer)
	}
	if b.Record.HTTP == "" {
		return nil, nil, fmt.Errorf("node %d %w: it has no http.listener", id, errPeer)
	}
	address := &url.URL{Scheme: "http", Host: b.Record.HTTP}
	registered, release := s.node.WhileRegistered(ctx, id)
	context.AfterFunc(registered, release)
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := (&net.Dialer{Timeout: peerDialTimeout}).DialContext(ctx, network, address)
		if err == nil {
			context.AfterFunc(registered, func() { _ = conn.Close() }) // the transport may have closed it already
		}
		return conn, err
	}
	transport := &http.Transport{DisableKeepAlives: true, TLSHandshakeTimeout: peerDialTimeout, DialContext: dial}
	var err error
	if s.access.CertFile != "" {
		address.Scheme = "https"
		transport.TLSClientConfig, err = tidenet.ClientTLS(s.node.Config().HTTPSSLTruststoreLocation)
	}
	return address, transport, err
}

// clientOf calls a node with the token of the request r.
func (s *Server) clientOf(id types.BrokerID, r *http.Request) (*Client, error) {
	address, transport, err := s.peer(r.Context(), id)
	if err != nil {
		return nil, err
	}
	return &Client{nodes: &addresses{list: []string{address.String()}}, http: &http.Client{Transport: bearer{token: tokenOf(r), next: transport}}}, nil
}
