package embed_test

import (
	"encoding/json"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"tidemark/internal/metastore/embed"
)

// portThief takes a member's peer port at its first log line after the port was chosen.
type portThief struct {
	dir   string
	mu    sync.Mutex
	taken net.Listener
}

func (p *portThief) Write(line []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var place struct{ Peer string }
	data, _ := os.ReadFile(filepath.Join(p.dir, "member.json"))
	if p.taken == nil && json.Unmarshal(data, &place) == nil && place.Peer != "" {
		p.taken, _ = net.Listen("tcp", place.Peer)
	}
	return len(line), nil
}

func TestFirstJoinSurvivesATakenPort(t *testing.T) {
	g, thief := newGrown(t), &portThief{}
	g.options = func(name string, o *embed.Options) {
		if name == "a" {
			thief.dir = o.Dir
			o.Logger = slog.New(slog.NewTextHandler(thief, &slog.HandlerOptions{Level: slog.LevelDebug}))
		}
	}
	g.start("a", "")
	g.start("b", "a")
	g.voters("a", 2)
	thief.mu.Lock()
	defer thief.mu.Unlock()
	if thief.taken == nil {
		t.Fatal("the port was never taken")
	}
	thief.taken.Close()
}

func TestTakenPortIsNotReportedAsDamage(t *testing.T) {
	g := newGrown(t)
	g.start("a", "")
	g.start("b", "a")
	g.voters("a", 2)
	g.stop("b")
	thief := &portThief{dir: g.dirs["b"]}
	if thief.Write(nil); thief.taken != nil { // otherwise another process has it
		defer thief.taken.Close()
	}
	_, err := g.try(within(t), "b", "")
	if err == nil || !strings.Contains(err.Error(), "free the port") || strings.Contains(err.Error(), "damaged") {
		t.Fatalf("got %v", err)
	}
}
