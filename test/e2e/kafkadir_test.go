package e2e

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"tidemark/internal/operator/cli"
	"tidemark/test/fixture/must"
)

func TestNoCommandWritesIntoKafkasLogDirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	identity := "#\n#Fri Jan 01 12:00:00 UTC 2027\ncluster.id=AAAAAAAAAAAAAAAAAAAAAA\nnode.id=1\nversion=1\n"
	must.NoError(t, os.WriteFile(filepath.Join(dir, "meta.properties"), []byte(identity), 0o600),
		os.WriteFile(filepath.Join(dir, ".kafka_cleanshutdown"), nil, 0o600), os.Mkdir(filepath.Join(dir, "orders-0"), 0o700))
	for _, command := range []string{
		"serve", "cluster restore --from-folders --yes", "cluster reset --yes", "cluster rejoin --join 127.0.0.1:0 --yes",
	} {
		var out bytes.Buffer
		args := append(strings.Fields(command), "--data-dir", dir, "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0")
		code := cli.Main(args, cli.Streams{In: strings.NewReader(""), Out: &out, Err: &out})
		if code != 1 || !strings.Contains(out.String(), "a log directory of Apache Kafka") {
			t.Errorf("%s exits %d: %s", command, code, &out)
		}
		if entries, err := os.ReadDir(dir); err != nil || len(entries) != 3 || entries[0].Name() != ".kafka_cleanshutdown" {
			t.Fatalf("%s leaves %v, %v", command, entries, err)
		}
	}
}
