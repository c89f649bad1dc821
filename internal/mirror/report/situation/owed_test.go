package situation

import (
	"fmt"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
)

func TestOpenEntriesAreNamedOnceInEverySituation(t *testing.T) {
	returned := returning(status.ReturnStatus{
		Phase: meta.ReturnDone, Unrecovered: []status.SavedTail{{Entry: "tail", Topic: "t", Records: 1}},
	})
	owed := func(f *Facts) {
		f.SourceRestore = &status.ReturnStatus{Phase: meta.ReturnDone, Unrecovered: []status.SavedTail{{Topic: "t"}}}
		f.Owed = []status.OwedEntry{
			{Entry: "id-tail", Reason: status.OwedLeftOver, OfferedBy: status.OfferedByReturn},
			{Entry: "id-removed", Reason: status.OwedLeftOver, OfferedBy: status.OfferedByRestore},
			{Entry: "id-partial", Reason: status.OwedPartlyReplayed},
		}
	}
	const offered, byID = "[--return --to-source id-partial]", "[id-tail id-removed id-partial]"
	for name, c := range map[string]struct {
		change change
		want   string
	}{
		"mirroring":     {func(*Facts) {}, offered},
		"Kafka is down": {outage, offered},
		"paused":        {func(f *Facts) { f.Status.State = status.StatePaused }, offered},
		"failed over":   {failedOver, byID},
	} {
		s := describe(returned, owed, c.change)
		text := fmt.Sprint(s.Next, s.Command, s.Causes)
		var named []string
		for _, word := range strings.Fields("--return --to-source id-tail id-removed id-partial") {
			if strings.Contains(text, word) {
				named = append(named, word)
			}
		}
		if fmt.Sprint(named) != c.want {
			t.Errorf("%s: got %v, want %s", name, named, c.want)
		}
	}
}

func TestARestoresWithheldRecordsAreNamed(t *testing.T) {
	s := describe(func(f *Facts) {
		f.SourceRestore = &status.ReturnStatus{Phase: meta.ReturnDone, Withheld: []status.SavedTail{{Topic: "totals"}}}
	})
	if !strings.Contains(fmt.Sprint(s.Causes), "totals") {
		t.Errorf("got %+v", s.Causes)
	}
}
