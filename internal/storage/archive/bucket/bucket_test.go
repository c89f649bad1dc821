package bucket

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]Location{
		"file:///mnt/archive/": {Dir: "/mnt/archive"},
		"s3://backups":         {Bucket: "backups"},
		"s3://backups/a/b/?region=r&path-style=true&endpoint=https://s3.example:9000&kms-key=k": {
			Bucket: "backups", Prefix: "a/b/", Region: "r", PathStyle: true, Endpoint: "https://s3.example:9000", KMSKey: "k",
		},
	} {
		if got, err := Parse(text); err != nil || got != want {
			t.Errorf("%s: %+v, %v", text, got, err)
		}
	}
	for _, text := range []string{
		"", "/mnt/archive", "file://mnt/archive", "file:archive", "gs://backups", "s3:///prefix", "s3://host:9000/backups", "s3://key:secret@backups",
		"s3://backups?password=secret", "s3://backups?endpoint=s3.example", "s3://backups?endpoint=https://key:secret@s3.example", "s3://backups?path-style=maybe",
	} {
		if _, err := Parse(text); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestDirectory(t *testing.T) {
	root := filepath.Join(t.TempDir(), "mount")
	d := Directory(root)
	_, errPut := d.Put(t.Context(), "a/b/one", []byte("x"))
	_, errList := List(t.Context(), d, "a/b/")
	if !errors.Is(errPut, fs.ErrNotExist) || !errors.Is(errList, fs.ErrNotExist) {
		t.Fatalf("without its directory: %v, %v", errPut, errList)
	}
	if err := os.Mkdir(root, 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := d.Put(t.Context(), "a/b/one", []byte("12345")); err != nil {
		t.Fatal(err)
	}
	if data, err := d.Get(t.Context(), "a/b/one", "", 1, 3); err != nil || string(data) != "234" {
		t.Errorf("%q, %v", data, err)
	}
	for name, size := range map[string]int64{"a/b/one": 6, "a/b/two": 1, "../mount/a/b/one": 1} {
		if _, err := d.Get(t.Context(), name, "", 0, size); !errors.Is(err, ErrNotFound) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if list, err := List(t.Context(), d, "a/b/"); err != nil || len(list) != 1 || list[0] != (Object{Name: "a/b/one", Size: 5}) {
		t.Errorf("%v, %v", list, err)
	}
	err := d.Delete(t.Context(), "a/b/one", "")
	if list, _ := List(t.Context(), d, "a/b/"); err != nil || len(list) > 0 {
		t.Errorf("%v, %v", list, err)
	}
}
