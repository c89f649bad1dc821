//go:build upgrade

package upgrade

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/relay"
)

const tailRecords = 3

// failOverWithATail has the release take over from a source that has accepted further records. Their keys count from
// firstKey, and those that the standby writes count from 0.
func failOverWithATail(t *testing.T, firstKey int) (n, source *node, via *relay.Relay) {
	n = startAtLevel(t, withLedger)
	via = relay.Start(t)
	via.RenameClients() // so that the source passes for Kafka
	source = startNode(t, n.Bin, "advertised.listeners=PLAINTEXT://"+via.Addr())
	via.Point(source.Addr)
	n.follow(source, via.Addr())
	n.run("mirror failover dr --yes")
	source.produceFrom(source.Client(), "mirrored", firstKey, tailRecords)
	n.produce(n.Client(), "mirrored", vaultedRecords)
	return n, source, via
}

// TestReleasedDataOfALedger recovers a tail that a return of the release has left in the vault.
func TestReleasedDataOfALedger(t *testing.T) {
	n, source, via := failOverWithATail(t, 0) // the tail waits, because its keys have changed
	waits := fmt.Sprint(`"waiting": `, tailRecords)
	n.run("mirror return dr --rebuild mirrored --yes")
	n.run("mirror wait dr --timeout 1m")
	if !n.needsMigration() {
		for _, next := range []string{os.Getenv("TIDEMARK_BIN"), n.Bin} {
			n.Kill()
			n.start(next)
			n.awaitOutput("mirror status dr -o json", waits)
		}
	}

	n.crashAndUpgrade()
	n.awaitOutput("mirror status dr -o json", waits)
	if waiting := n.run("vault export --return dr"); strings.Count(waiting, "\n") != tailRecords {
		t.Errorf("the waiting records are %s", waiting)
	}
	for range 2 {
		n.run("vault replay --return dr --any-order --yes --bootstrap", via.Addr())
		must.NoError(t, source.hasRecords("mirrored", mirroredRecords+vaultedRecords+tailRecords))
	}
	n.awaitOutput("mirror return dr --status", "No unmirrored record is left to recover")
}

// TestReleasedDataOfARunningReturn kills the release after it has deleted a topic at Kafka. The return continues,
// unless a migration halts it.
func TestReleasedDataOfARunningReturn(t *testing.T) {
	n, source, via := failOverWithATail(t, vaultedRecords)
	var recreated atomic.Bool
	kill := sync.OnceFunc(n.Kill)
	via.Intercept(func(key kmsg.Key, decode func() (kmsg.Request, error)) relay.Treatment {
		if key == kmsg.CreateTopics {
			req, err := decode()
			recreated.Store(err == nil && req.(*kmsg.CreateTopicsRequest).Topics[0].Topic == "mirrored")
		}
		if key == kmsg.Produce && recreated.Load() {
			kill()
		}
		return relay.Treatment{}
	})
	const begin = "mirror return dr --rebuild mirrored --deliver mirrored --yes"
	isMigrated := n.needsMigration()
	if _, err := n.try(begin); err == nil {
		t.Fatal("the return was not interrupted")
	}

	n.crashAndUpgrade()
	if isMigrated {
		must.NoError(t, n.abortMigrated("mirror return dr", begin))
		n.run("mirror return dr --yes")
	}
	n.awaitOutput("mirror return dr --status", "No unmirrored record is left to recover")
	n.run("mirror wait dr --timeout 1m")
	must.NoError(t, source.hasRecords("mirrored", mirroredRecords+vaultedRecords+tailRecords))
	expectValues(t, n.values("mirrored"), source.values("mirrored"))
}

// TestReleasedDataOfACutover kills the release once Kafka is the primary. No upgrade may halt that return.
func TestReleasedDataOfACutover(t *testing.T) {
	n, source, via := failOverWithATail(t, vaultedRecords)
	api, kill := n.API(), sync.OnceFunc(n.Kill)
	via.Intercept(func(kmsg.Key, func() (kmsg.Request, error)) relay.Treatment {
		if st, err := api.ReturnStatus(t.Context(), "dr"); err == nil && st.Phase == meta.ReturnRestoring {
			kill()
		}
		return relay.Treatment{}
	})
	if _, err := n.try("mirror return dr --rebuild mirrored --deliver mirrored --yes"); err == nil {
		t.Fatal("the return was not interrupted")
	}

	n.crashAndUpgrade()
	n.awaitOutput("mirror return dr --status", "No unmirrored record is left to recover")
	n.run("mirror wait dr --timeout 1m")
	must.NoError(t, source.hasRecords("mirrored", mirroredRecords+vaultedRecords+tailRecords))
	expectValues(t, n.values("mirrored"), source.values("mirrored"))
}

// TestReleasedDataOfASetAsideCopy restores the old copy of a recreated topic, which no history covers.
func TestReleasedDataOfASetAsideCopy(t *testing.T) {
	const committed = 37
	n := startAtLevel(t, withLedger, "mirror.history.ms=0")
	source := startNode(t, n.Bin)
	source.run("topic create other") // or the source would appear to have lost all topics
	n.follow(source, source.Addr)
	source.commit("app", "mirrored", committed)
	n.awaitOutput("mirror groups dr -o json", fmt.Sprint(`"standby": `, committed))
	want := source.values("mirrored")
	source.run("topic delete mirrored --yes")
	source.run("topic create mirrored")
	n.awaitOutput("events --all", "TOPIC_SET_ASIDE")

	n.crashAndUpgrade()
	n.awaitOutput("mirror history dr", "--prefix old.")
	printed := regexp.MustCompile(`mirror restore .* --prefix old\.`).FindString(n.run("mirror history dr"))
	n.run(printed, "--yes")
	expectValues(t, n.values("old.mirrored"), want)
	n.awaitOutput("group describe old.app", fmt.Sprint(" ", committed, " "))
}
