package ledger

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/host"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vault"
	"tidemark/internal/testkit/mirrortest"
	"tidemark/internal/testkit/repo"
)

// Nothing may delete the only copy of a record before the operator could have used it. removers has each file that
// deletes vault entries, copies of deleted topics, history or archived objects, and the test that shows what it spares.
var removers = map[string]string{
	"server/schedule.go":                       "TestCommittedRecordsThatLeaveALogStayOwed",
	"storage/vault/vault.go":                   "TestAnOpenEntryDoesNotExpire",
	"storage/vault/keep.go":                    "TestAGapIsProtectedWhileItsSourceHasLostItsState",
	"storage/vault/supersede.go":               "TestTheTailsOfAllReplicasShareOneEntry",
	"mirror/tokafka/asclient/remirror/room.go": "TestVerifiedEntriesStayIfKafkaIsLost",
	"mirror/tokafka/recovery/roundtrip.go":     "TestARoundTripKeepsItsEntriesUntilTheyAreMirroredAgain",
	"mirror/follow/keptcopies/expiry.go":       "TestOnlyOldConfirmedCopiesExpire",
	"operator/cli/mirrorcmd/vault.go":          "TestOneReviewEndsAnIncident",
	"storage/history/expire.go":                "TestHistoryExpiresByTopic",
	"storage/history/space.go":                 "TestHistoryOfAMistakeGivesWayLast",
	"storage/history/recordreplicas.go":        "TestDeletingTheMirrorLeavesNoFile",
	"storage/archive/prune.go":                 "TestPruneKeepsTheLastStateWhosePacksExist",
	"storage/history/purge.go":                 onRequest,
	"mirror/follow/keptcopies/drop.go":         onRequest,
	"mirror/follow/keptcopies/service.go":      onRequest,
	"mirror/restore/remove.go":                 onRequest,
	"operator/console/history.go":              onRequest,
	"operator/console/vault.go":                onRequest,
}

// onRequest marks a file that deletes only what the operator has named.
const onRequest = ""

func TestEveryRemoverHasATest(t *testing.T) {
	removes := regexp.MustCompile(`\.(Purge|PurgeExpired|VaultPurge|RemoveHere|removals\.remove|bucket\.Delete)\(|\bopRemove\.|giveUp\(removal`)
	untested := maps.Clone(removers)
	visit := func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".go" {
			return err
		}
		text, err := os.ReadFile(path)
		name, _ := filepath.Rel(repo.Path("internal"), path)
		if _, isListed := removers[name]; strings.HasSuffix(name, "_test.go") {
			maps.DeleteFunc(untested, func(_, test string) bool { return bytes.Contains(text, []byte("func "+test)) })
		} else if removes.Match(text) != isListed {
			t.Errorf("%s: listed as a remover: %t", name, isListed)
		}
		return err
	}
	err := errors.Join(filepath.WalkDir(repo.Path("internal"), visit), filepath.WalkDir(repo.Path("test", "e2e"), visit))
	if err != nil || len(untested) > 0 {
		t.Errorf("these tests are missing: %v (%v)", untested, err)
	}
}

func TestAGapIsProtectedWhileItsSourceHasLostItsState(t *testing.T) {
	for name, c := range map[string]struct {
		record meta.MirrorRecord
		want   vault.State
	}{
		"healthy":           {want: vault.StateSaved},
		"topics are lost":   {meta.MirrorRecord{SourceLoss: &meta.SourceLoss{}}, vault.StateProtected},
		"settings are lost": {meta.MirrorRecord{HeldRemovals: []string{host.SyncConfigs}}, vault.StateProtected},
	} {
		node, rec := mirrortest.NewNode(t, 1), c.record
		rec.Name, rec.Want, rec.StartID, rec.Bootstrap = "m", meta.WantRunning, "s", []string{"h:1"}
		node.Put(t, node.Image().Keys().Mirror("m"), rec.Encode())
		if got := StateOf(node.Image(), true, &vault.Entry{ID: "e", Cause: log.CauseRestart, GapOf: "m"}); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
