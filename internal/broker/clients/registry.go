// Package clients keeps track of the applications that are connected to a node.
package clients

import (
	"context"
	"maps"
	"slices"
	"sync"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/clientinfo"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/net"
	"tidemark/internal/protocol/wire"
)

// Client is an application as a broker sees it.
type Client = clientinfo.Client

// Server handles requests, and ends those that only wait when the node shuts down.
type Server interface {
	net.Handler
	net.Drainer
}

// Registry holds an entry for each open connection. Tidemark's own are left out of its lists.
type Registry struct {
	image func() *meta.Image
	now   func() types.Millis

	mu   sync.Mutex
	open map[*Connection]bool // guarded by mu
}

// New returns an empty registry.
func New(image func() *meta.Image, now func() types.Millis) *Registry {
	return &Registry{image: image, now: now, open: map[*Connection]bool{}}
}

// Wrap returns a server that records each request before next handles it.
func (r *Registry) Wrap(next Server) Server { return recorder{next, r} }

type recorder struct {
	Server
	*Registry
}

func (r recorder) Handle(ctx context.Context, req *wire.Request) (*wire.Response, error) {
	if req.Conn != nil {
		if req.Conn.State == nil {
			req.Conn.State = r.add(ctx, req.Conn)
		}
		Of(req).observe(req, r.Registry)
	}
	return r.Server.Handle(ctx, req)
}

// add registers a connection until ctx ends.
func (r *Registry) add(ctx context.Context, conn *wire.Conn) *Connection {
	c := &Connection{Retire: conn.Retire}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open[c] = true
	context.AfterFunc(ctx, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.open, c)
	})
	return c
}

// Of returns a request's connection, or nil if it has none.
func Of(req *wire.Request) *Connection {
	if req.Conn == nil {
		return nil
	}
	c, _ := req.Conn.State.(*Connection)
	return c
}

// Connections lists the applications' open connections.
func (r *Registry) Connections() []*Connection {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Collect(maps.Keys(r.open)), (*Connection).IsTidemark)
}

// Clients lists the connected applications that produce or consume.
func (r *Registry) Clients() []Client {
	var list []Client
	for _, c := range r.Connections() {
		if client := c.Client(); isProducerOrConsumer(client) {
			list = append(list, client)
		}
	}
	return clientinfo.Merge(list)
}
