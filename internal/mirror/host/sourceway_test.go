package host_test

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
	"tidemark/internal/testkit/mirrortest"
)

// TestVerbsThatNeedTheSource say what is to be looked at when it is gone, and with which command.
func TestVerbsThatNeedTheSource(t *testing.T) {
	n := mirrortest.NewNode(t, 1)
	n.Put(t, meta.KeysOf(mirrortest.ClusterID).Mirror("m"), meta.MirrorRecord{Name: "m", Want: meta.WantRunning, StartID: "s", Bootstrap: []string{"h:1", "h:2"}}.Encode())
	m := mirrortest.NewEnv(t, host.Options{Node: n})
	f := func(err error, words ...string) {
		t.Helper()
		got := m.NeedsSource("m", "a preview", fmt.Errorf("broker 1: %w", err))
		for _, w := range append(words, "mirror m: a preview needs the source", err.Error(), "Nothing was changed") {
			if !strings.Contains(got.Error(), w) || !errors.Is(got, err) {
				t.Errorf("%q lacks %q", got, w)
			}
		}
	}
	f(mirrortest.ErrGone, "running at h:1,h:2", "`tidemark mirror alter m --source HOST:PORT`")
	f(&source.Error{Kind: source.ErrTimeout}, "`tidemark mirror alter m --source HOST:PORT`")
	f(&source.Error{Kind: source.ErrAuth}, "`tidemark mirror alter m --source-config FILE`")
	f(&source.Error{Kind: source.ErrTLS}, "`tidemark mirror alter m --source-config FILE`")
	f(&source.Error{Kind: source.ErrOtherCluster}, "correct the address with `tidemark mirror alter m --source HOST:PORT`")
	other := errors.New("broker 2 can't be asked")
	if got := m.NeedsSource("m", "a preview", other); got != other {
		t.Errorf("of another error it makes %q", got)
	}
}

func TestAProxyInFrontOfADeadBrokerIsNoAuthenticationFailure(t *testing.T) {
	proxy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer proxy.Close()
	go func() {
		for conn, err := proxy.Accept(); err == nil; conn, err = proxy.Accept() {
			_, _ = conn.Read(make([]byte, 1<<16)) // unread bytes would turn the close into a reset
			conn.Close()
		}
	}()
	cfg, err := source.NewConfig([]string{proxy.Addr().String()}, map[string]string{"security.protocol": "SSL"})
	if err != nil {
		t.Fatal(err)
	}
	client := source.Open(cfg, source.Options{})
	defer client.Close()
	_, err = client.Metadata(t.Context(), nil)
	advice := host.SourceWayOut(&meta.MirrorRecord{Name: "m"}, err)
	if reason := host.ReasonOf(err); reason != core.SourceUnreachable || !strings.Contains(advice, "check that it is running") {
		t.Errorf("%v has the reason %s, and the advice %q", err, reason, advice)
	}
}
