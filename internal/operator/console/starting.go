package console

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"

	"tidemark/internal/metastore/seeds"
	tidenet "tidemark/internal/protocol/net"
)

var errStarting = errors.New("the node is starting; its log says what it is waiting for")

// Startup describes a node that is not ready yet.
type Startup struct {
	State func() seeds.State
	// Progress says what the node is doing.
	Progress func() string
	// Hold makes requests other than probes wait for the node. Otherwise they get 503.
	Hold bool
}

// Starting is the HTTP API of a node that is not ready yet.
type Starting struct {
	Startup
	server   *http.Server
	listener net.Listener
	cancel   func()
	served   chan struct{} // closed when it accepts no more connections
	released chan struct{}
	next     http.Handler // gets the held requests once released is closed; may be nil
}

// ServeStarting responds on a listener from Listen: /healthz and /stopz succeed, and /readyz and /insyncz
// report the progress. The caller must call Stop or Serve, both of which leave ln open.
func ServeStarting(ln net.Listener, access Access, startup Startup, log *slog.Logger) (*Starting, error) {
	file, err := ln.(*net.TCPListener).File()
	if err != nil {
		return nil, err
	}
	defer file.Close()
	duplicate, err := net.FileListener(file)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	secured, err := access.secure(ctx, tidenet.LimitHTTP(duplicate, log), log)
	if err != nil {
		cancel()
		return nil, errors.Join(err, duplicate.Close())
	}
	s := &Starting{
		Startup: startup, listener: secured, cancel: cancel, served: make(chan struct{}), released: make(chan struct{}),
	}
	s.server = &http.Server{
		Handler: http.HandlerFunc(s.respond), ReadHeaderTimeout: readHeaderTimeout,
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}
	s.server.SetKeepAlivesEnabled(false)
	go func() {
		defer close(s.served)
		_ = s.server.Serve(secured) // Serve reports a broken listener later
	}()
	return s, nil
}

func (s *Starting) respond(w http.ResponseWriter, r *http.Request) {
	// A node that waits for others which a conversion has stopped must say so.
	if s.Hold && !open[r.URL.Path] && !strings.HasPrefix(r.URL.Path, conversionPath) {
		select {
		case <-s.released:
		case <-r.Context().Done():
			return
		}
		if s.next != nil {
			s.next.ServeHTTP(w, r)
			return
		}
	}
	w.Header().Set(seeds.Header, s.State().Encode())
	switch r.URL.Path {
	case "/healthz", "/stopz":
		_ = answerHealth(w, nil)
	case "/readyz", "/insyncz":
		_ = answerHealth(w, errors.New("the node is starting; "+s.Progress()))
	default:
		writeJSON(w, http.StatusServiceUnavailable, Problem{Error: errStarting.Error()})
	}
}

// Serve is the package's Serve for the node that has now started. Its server takes over the held requests.
func (s *Starting) Serve(ln net.Listener, node Node, access Access, log *slog.Logger) (*Server, error) {
	_ = s.listener.Close() // a duplicate of ln
	<-s.served
	server, err := Serve(ln, node, access, log)
	if err != nil {
		s.Stop()
		return nil, err
	}
	s.next = server.http.Handler
	close(s.released)
	server.work.Go(func() {
		<-server.closing.Done()
		s.shutDown()
	})
	return server, nil
}

// Stop rejects the held requests and stops responding. s may be nil.
func (s *Starting) Stop() {
	if s != nil {
		close(s.released)
		s.shutDown()
	}
}

func (s *Starting) shutDown() {
	defer s.cancel()
	grace, end := context.WithTimeout(context.Background(), time.Second)
	defer end()
	if s.server.Shutdown(grace) != nil {
		_ = s.server.Close()
	}
	<-s.served
}
