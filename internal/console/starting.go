package console

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"time"

	tidenet "tidemark/internal/net"
	"tidemark/internal/seeds"
)

var errStarting = errors.New("the node is starting; its log says what it is waiting for")

// ServeStarting responds on a listener from Listen while there is no node yet: /healthz and /stopz succeed,
// and everything else gets 503 with the node's state. stop leaves ln open for Serve.
func ServeStarting(ln net.Listener, access Access, state func() seeds.State, log *slog.Logger) (stop func(), err error) {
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
	server := &http.Server{ReadHeaderTimeout: readHeaderTimeout, ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug)}
	server.SetKeepAlivesEnabled(false)
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(seeds.Header, state().Encode())
		switch r.URL.Path {
		case "/healthz", "/stopz":
			_ = answerHealth(w, nil)
		case "/readyz", "/insyncz":
			_ = answerHealth(w, errStarting)
		default:
			writeJSON(w, http.StatusServiceUnavailable, Problem{Error: errStarting.Error()})
		}
	})
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = server.Serve(secured) // Serve reports a broken listener later
	}()
	return func() {
		defer cancel()
		grace, end := context.WithTimeout(ctx, time.Second)
		defer end()
		if server.Shutdown(grace) != nil {
			_ = server.Close()
		}
		<-done
	}, nil
}
