package config

import "testing"

func TestNearest(t *testing.T) {
	names := []string{"num.partitions", "log.dirs", "log.dir", "node.id"}
	f := func(s, want string) {
		t.Helper()
		if got := Nearest(s, names); got != want {
			t.Errorf("Nearest(%q) = %q, want %q", s, got, want)
		}
	}
	f("num.partition", "num.partitions")
	f("nmu.partitions", "num.partitions")
	f("log.dirss", "log.dirs")
	f("node_id", "node.id")
	f("completely.different.thing", "")
	f("", "")
}
