//go:build kafka

package flink

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"tidemark/test/fixture/must"
)

// runQuery returns all that the query has written to a directory so far.
func runQuery(t *testing.T, address, dir string) (values []int) {
	t.Helper()
	cmd := java(t, "spark", "--add-opens=java.base/sun.nio.ch=ALL-UNNAMED", "--add-opens=java.base/java.nio=ALL-UNNAMED", "Query", address, "in", dir)
	cmd.Env = append(os.Environ(), "SPARK_LOCAL_IP=127.0.0.1")
	if log, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("Spark: %v\n%s", err, log[max(len(log)-6000, 0):])
	}
	files, err := filepath.Glob(filepath.Join(dir, "output", "part-*"))
	must.NoError(t, err)
	for _, file := range files {
		text, err := os.ReadFile(file)
		must.NoError(t, err)
		for word := range strings.FieldsSeq(string(text)) {
			n, err := strconv.Atoi(word)
			must.NoError(t, err)
			values = append(values, n)
		}
	}
	slices.Sort(values)
	return values
}

func TestSparkAfterLostTail(t *testing.T) {
	s, dir := startClusters(t, false), t.TempDir()
	s.createTopics("in")
	s.write(s.address, numbers(0, 100), "in")
	s.startMirror()
	s.mirror("pause")
	s.write(s.address, numbers(100, 150), "in")
	runQuery(t, s.address, dir)
	s.kafka.Kill(1)
	s.mirror("failover", "--yes")
	s.write(s.node.Addr, numbers(150, 250), "in")

	control := t.TempDir()
	must.NoError(t, os.CopyFS(filepath.Join(control, "checkpoint"), os.DirFS(filepath.Join(dir, "checkpoint"))))
	if got := runQuery(t, s.node.Addr, control); !slices.Equal(got, numbers(200, 250)) {
		t.Errorf("the unchanged checkpoint should skip 50 records, but the query read %v", got)
	}

	offsets := filepath.Join(dir, "checkpoint", "offsets")
	latest := filepath.Join(offsets, "0")
	must.NoError(t, os.WriteFile(latest, []byte(s.node.Run("mirror", "positions", "standby", "--lower", latest)), 0o600))
	must.NoError(t, os.Remove(filepath.Join(offsets, ".0.crc")))
	if got := runQuery(t, s.node.Addr, dir); !slices.Equal(got, numbers(0, 250)) {
		t.Errorf("the query has written %v", got)
	}
}
