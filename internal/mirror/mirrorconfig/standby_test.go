package mirrorconfig

import (
	"strings"
	"testing"

	"tidemark/internal/core/meta"
)

func TestStaleFlagsNamesOnlyWhatARestartWouldUndo(t *testing.T) {
	secured := map[string]string{"security.protocol": "SSL"}
	for _, c := range []struct {
		mirror, address string
		config          map[string]string
		want            string
	}{
		{StandbyName, "old:9092", nil, ""},
		{StandbyName, "new:9092", nil, "give them --source new:9092 before"},
		{StandbyName, "old:9092", secured, "give them the new --source-config before"},
		{StandbyName, "new:9092", secured, "--source new:9092 and the new --source-config"},
		{"dr", "new:9092", secured, ""},
	} {
		old := &meta.MirrorRecord{Name: c.mirror, Bootstrap: []string{"old:9092"}}
		got := StaleFlags(old, &meta.MirrorRecord{Name: c.mirror, Bootstrap: []string{c.address}, ClientConfig: c.config})
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
