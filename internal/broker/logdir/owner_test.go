package logdir

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"tidemark/internal/config"
	"tidemark/internal/storage/vfs"
)

func TestCheckOwner(t *testing.T) {
	const (
		ours   = "#\ncluster.id=c\nnode.id=1\nversion=1\n"
		kafkas = "#\n#Fri Jan 01 12:00:00 UTC 2027\ncluster.id=k\nnode.id=7\nversion=1\n"
	)
	type files = map[string]string
	for name, c := range map[string]struct {
		files files
		want  string
	}{
		"new directories":             {nil, ""},
		"a new file system":           {files{"a/lost+found/x": "", "a/node.pem": ""}, ""},
		"a crash in the first start":  {files{"a/meta.properties": ours, "a/t-0/x": ""}, ""},
		"a node's edited identity":    {files{"a/meta.properties": "# 12:00:00\n" + ours, "a/" + seenRevisionFile: ""}, ""},
		"a converted node":            {files{"a/" + ConversionFile: "", "a/kafka-log1/__cluster_metadata-0/x": ""}, ""},
		"Kafka's second directory":    {files{"b/c/meta.properties": kafkas}, "Apache Kafka"},
		"inside Kafka's directory":    {files{"b/meta.properties": kafkas}, "Apache Kafka"},
		"the result of a conversion":  {files{"a/meta.properties": ours, "a/__cluster_metadata-0/x": ""}, "Apache Kafka"},
		"an earlier start on Kafka's": {files{"a/meta.properties": kafkas, "a/metadata/x": ""}, "Apache Kafka"},
		"somebody's files":            {files{"a/backup-2026/x": ""}, "contains backup-2026"},
		"another node's": {
			files{"b/c/meta.properties": strings.Replace(ours, "id=1", "id=2", 1)}, "belongs to node 2"},
		"two clusters'": {
			files{"a/meta.properties": ours, "b/c/meta.properties": strings.Replace(ours, "id=c", "id=d", 1)}, "cluster d"},
	} {
		root, cfg := t.TempDir(), config.Default()
		cfg.LogDirs = []string{filepath.Join(root, "a"), filepath.Join(root, "b", "c")}
		for file, content := range c.files {
			file = filepath.Join(root, file)
			if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		err := CheckOwner(vfs.OS(), cfg)
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
}
