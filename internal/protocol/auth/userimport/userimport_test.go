package userimport

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/testkit/authtest"
)

// These tests cover unusual and damaged input. Those in test/kafka read what Kafka wrote.

func expect(t *testing.T, path, want string) {
	t.Helper()
	r, err := Read(path)
	got := fmt.Sprint(r.IDs(), r.Warnings)
	if err != nil {
		got = err.Error()
	}
	if !strings.Contains(got, want) {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestText(t *testing.T) {
	const node = `{"config":{"SCRAM-SHA-256":"salt=YQ==,stored_key=YQ==,server_key=YQ==,iterations=4096"}}` + "\n"
	for text, want := range map[string]string{
		"get /config/users/a%2Fb\n" + node: "[{a/b SCRAM-SHA-256}] []",
		"/config/users/a " + node + node:   ":2: SCRAM credential without a user",
		"/config/users/a " + node[:60]:     "incomplete",
		"SCRAM credential configs for user-principal 'a' are SCRAM-SHA-256=iterations=4096":                        "--zookeeper",
		`listener.name.x.plain.sasl.jaas.config=PlainLoginModule required user_a="1";`:                             "[{a SCRAM-SHA-256} {a SCRAM-SHA-512}] []",
		`KafkaServer { PlainLoginModule required user_a="1"; }; Client { PlainLoginModule required user_z="1"; };`: "{a SCRAM-SHA-512}] [skipped",
		`KafkaServer { PlainLoginModule required user_a="1"; ScramLoginModule required username=a password=b; };`:  "another password",
		"": "found no",
	} {
		expect(t, authtest.File(t, text), want)
	}
}

func TestMetadataLog(t *testing.T) {
	const begin, end, abort, removeA = "\x01\x17\x00\x00", "\x01\x18\x00\x00", "\x01\x19\x00\x00", "\x01\x16\x00\x02a\x01\x00"
	set := func(user string) string { return "\x01\x0b\x00\x02" + user + "\x01\x02s\x02k\x02k\x00\x00\x10\x00\x00" }
	encode := func(o batch.BuilderOptions, key []byte, values ...string) string {
		b := batch.NewBuilder(o)
		for _, value := range values {
			b.Append(0, key, []byte(value))
		}
		raw, err := b.Build()
		authtest.Check(t, err)
		return string(raw)
	}
	at := func(base types.Offset, values ...string) string {
		return encode(batch.BuilderOptions{BaseOffset: base}, nil, values...)
	}
	a, footer := at(0, set("a")), encode(batch.BuilderOptions{BaseOffset: 1, Control: true}, snapshotFooter, "")
	for _, tc := range []struct{ snapshot, log, want string }{
		{"", a + at(1, begin, set("b"), removeA, end), "[{b SCRAM-SHA-256}] []"},
		{"", a + at(1, begin, set("b"), removeA, abort), "[{a SCRAM-SHA-256}] []"},
		{"", a + at(1, begin, removeA), "[{a SCRAM-SHA-256}] [skipped an unfinished"},
		{"", a + at(1, removeA)[:30], "changes from offset 1 on are missing"},
		{"", a + at(5, removeA), "records up to offset 5 are missing"},
		{"", a[:len(a)-1] + "x", ".log: offset 0:"},
		{"", at(0, "an order"), "not a KRaft metadata record"},
		{a + footer, at(8, removeA, set("b")), "[{a SCRAM-SHA-256} {b SCRAM-SHA-256}] []"},
		{a, at(9, set("b")), "snapshot is incomplete"},
	} {
		dir := t.TempDir()
		for name, content := range map[string]string{"00000000000000000009-0000000001.checkpoint": tc.snapshot, "00000000000000000000.log": tc.log} {
			if content != "" {
				authtest.Check(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
			}
		}
		expect(t, dir, tc.want)
	}
}
