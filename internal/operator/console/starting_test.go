package console

import (
	"context"
	"io"
	"net/http"
	"net/http/httptrace"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"tidemark/internal/metastore/seeds"
	"tidemark/internal/telemetry"
)

func TestAStartingNodeReportsProgressAndHoldsOtherRequests(t *testing.T) {
	ln, err := Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	startup := Startup{Hold: true, State: func() seeds.State {
		return seeds.State{}
	}, Progress: func() string { return "3 of 7" }}
	starting, err := ServeStarting(ln, Access{}, startup, telemetry.Discard())
	if err != nil {
		t.Fatal(err)
	}
	get := func(ctx context.Context, path string) string {
		req, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+ln.Addr().String()+path, nil)
		resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
		if err != nil {
			return err.Error()
		}
		defer resp.Body.Close()
		body, _ := io.ReadAll(resp.Body)
		return resp.Status + string(body)
	}
	sent, held := make(chan struct{}), make(chan string)
	trace := &httptrace.ClientTrace{WroteHeaders: func() { close(sent) }}
	go func() { held <- get(httptrace.WithClientTrace(t.Context(), trace), "/metrics") }()
	<-sent
	if got := get(t.Context(), "/readyz"); !strings.HasPrefix(got, "503") || !strings.Contains(got, "3 of 7") {
		t.Errorf("/readyz: %s", got)
	}
	server, err := starting.Serve(ln, &fakeNode{registry: prometheus.NewRegistry()}, Access{}, telemetry.Discard())
	if err != nil {
		t.Fatal(err)
	}
	if got := <-held; !strings.HasPrefix(got, "200") {
		t.Errorf("the held request: %s", got)
	}
	if err := server.Close(t.Context()); err != nil {
		t.Error(err)
	}
}
