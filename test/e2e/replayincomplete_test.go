package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/mirror/tokafka/replay"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

var compactedAndDeleted = map[string]string{"cleanup.policy": "compact,delete"}

// trim deletes records, so that a replay cannot know whether they had deleted its keys.
func (o *outage) trim(b *harness.Broker, below int64) {
	deleted, err := b.Admin(o.t).DeleteRecords(harness.Context(o.t), kadm.Offsets{"t": {0: {Topic: "t", At: below}}})
	must.NoError(o.t, err)
	must.NoError(o.t, deleted.Error())
}

// failsEachTime requires that a replay and its repetition both report the keys that they leave out.
func (o *outage) failsEachTime(replay ...string) {
	o.t.Helper()
	for range 2 {
		if said := o.op.fails(replay...); !strings.Contains(said, "the replay of t-0 is incomplete") {
			o.t.Error(said)
		}
	}
}

func TestAnIncompleteReplayOfARestoreFailsUntilItIsCompleted(t *testing.T) {
	t.Parallel()
	o := newOutage(t, compactedAndDeleted, "a=0", quickHistory()...)
	at := moment(t, o.op)
	awaitEnd(t, o.standby, "t", 0, int64(writePairs(t, o.src, "t", "b=removed")))
	o.op.run("mirror", "restore", "m", "--to-source", "--yes", "--at", at, "--replace", "t")
	o.op.run("mirror", "restore", "m", "--to-source", "--finish", "--yes")
	o.trim(o.src, int64(writePairs(t, o.src, "t", "b= c=new"))-1)
	o.op.args = append(o.op.args[:2], "--bootstrap", o.src.Addr)
	replay := []string{"vault", "replay", "--restore", "m", "--yes"}
	o.failsEachTime(replay...)
	o.op.run(append(replay, "--dry-run")...)
	o.op.run(append(replay, "--again")...)
	o.op.run(replay...)
}

func TestAnIncompleteReplayOfAKeptTailFailsUntilItIsCompleted(t *testing.T) {
	t.Parallel()
	o := newOutage(t, compactedAndDeleted, "a=0")
	o.failOver()
	writePairs(t, o.src, "t", "b=tail")
	commit(t, o.src.Admin(t), "readers", "t", 1)
	commit(t, o.standby.Admin(t), "readers", "t", int64(writePairs(t, o.standby, "t", "c=new d=new")))
	o.op.run("mirror", "return", "m", "--yes", "--append", "t", "--no-deliver")
	o.trim(o.src, 3)
	o.op.args = append(o.op.args[:2], "--bootstrap", o.src.Addr)
	replay := []string{"vault", "replay", "--return", "m", "--yes"}
	o.failsEachTime(replay...)
	id, _ := entryOf(t, o.op, "t", "SOURCE_TAIL")
	if said, _ := o.op.run("mirror", "return", "m", "--status"); !strings.Contains(said, "may have been deleted") {
		t.Errorf("the status does not name the entry:\n%s", said)
	}
	o.op.run("vault", "replay", id, "--again", "--yes")
	o.op.run(replay...)
	if said, _ := o.op.run("mirror", "return", "m", "--status"); !strings.Contains(said, "No unmirrored record is left") {
		t.Error(said)
	}
}

func TestTheConsoleDoesNotTakeAnIncompleteReplayForACompleteOne(t *testing.T) {
	t.Parallel()
	o := newOutage(t, compactedAndDeleted, "a=0")
	o.failOver()
	writePairs(t, o.src, "t", "b=tail")
	o.op.run("mirror", "save-tail", "m")
	o.trim(o.standby, int64(writePairs(t, o.standby, "t", "b= c=new"))-1)
	id, _ := entryOf(t, o.op, "t", "SOURCE_TAIL")
	o.failsEachTime("vault", "replay", id, "--yes")
	body := fmt.Sprintf(`{"node":%d,"topic":"t","partition":0}`, o.standby.NodeID())
	response, err := http.Post(o.op.args[1]+"/api/v1/vault/"+id+"/replay", "application/json", strings.NewReader(body))
	must.NoError(t, err)
	defer response.Body.Close()
	var result replay.Result
	must.NoError(t, json.NewDecoder(response.Body).Decode(&result))
	if result.Uncertain != 1 {
		t.Errorf("%s: %+v", response.Status, result)
	}
}
