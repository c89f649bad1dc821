package console

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"tidemark/internal/metastore/seeds"
)

func TestSeveralAddresses(t *testing.T) {
	var served atomic.Int32
	node := func(handle http.HandlerFunc) *httptest.Server {
		s := httptest.NewServer(handle)
		t.Cleanup(s.Close)
		return s
	}
	good := node(func(w http.ResponseWriter, _ *http.Request) { served.Add(1); _ = answer(w, struct{}{}) })
	dying := node(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	starting := node(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set(seeds.Header, "starting")
		w.WriteHeader(http.StatusServiceUnavailable)
	})
	dead := node(nil)
	dead.Close()
	call := func(method string, urls ...string) error {
		c, err := NewClient(strings.Join(urls, ", "), Credentials{})
		if err != nil {
			return err
		}
		defer c.http.CloseIdleConnections()
		return c.call(t.Context(), method, "/api/v1/x", nil, &struct{}{})
	}
	if err := call(http.MethodPost, dead.URL, starting.URL, good.URL); err != nil {
		t.Error(err)
	}
	if err := call(http.MethodGet, dying.URL, good.URL); err != nil {
		t.Error(err)
	}
	if err := call(http.MethodPost, dying.URL, good.URL); err == nil || served.Load() != 2 {
		t.Errorf("a change with an unknown outcome was repeated: %v, %d requests", err, served.Load())
	}
	if err := call(http.MethodGet, dead.URL, dying.URL); err == nil || !strings.Contains(err.Error(), dead.URL) || !strings.Contains(err.Error(), dying.URL) {
		t.Errorf("the error does not name both addresses: %v", err)
	}
	for _, bad := range []string{"", "n2:9644", "https://n2:9644"} {
		if err := call(http.MethodGet, good.URL, bad); err == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}
