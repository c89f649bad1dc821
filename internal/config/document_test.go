package config

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// document is docs/configuration.md, made from the tables.
func document() string {
	var b strings.Builder
	b.WriteString("# Configuration\n\n" +
		"Generated from `internal/config` by `TIDEMARK_UPDATE_DOCS=1 go test ./internal/config`; do not edit.\n\n" +
		"A node reads `--config server.properties` (Java properties, Kafka's names), then the environment, then `--set key=value`, then flags; the later source wins. A standby [inherits](broker-settings.md) some keys that you leave unset.\n" +
		"`tidemark config keys [WORD]` searches this list. [Configuration files](configuration-files.md) covers variables, providers and unknown keys.\n" +
		"A key that needs an unsupported feature (tiered storage, a custom authorizer) stops startup. Keys marked † are specific to Tidemark.\n")
	section := func(title string, keys []key) {
		fmt.Fprintf(&b, "\n## %s\n\n| key | default | allowed | what it does |\n| --- | --- | --- | --- |\n", title)
		for _, k := range keys {
			own, def := "", "`"+k.def+"`"
			if k.own {
				own = " †"
			}
			switch {
			case k.alias != "":
				def = "of `" + k.alias + "`"
			case k.def == "":
				def = "none"
			}
			fmt.Fprintf(&b, "| `%s`%s | %s | %s | %s |\n", k.name, own, def, k.rule.allowed(), k.doc)
		}
	}
	section("Node", keysNode())
	section("Network", keysNet())
	section("Authentication and authorization", keysSecurity())
	section("TLS and SASL, for all listeners or with the prefix `listener.name.NAME.`", keysListener())
	section("Topics", keysTopic())
	section("Log", keysLog())
	section("Fetch", keysFetch())
	section("Replication", keysReplica())
	section("Producers and transactions", keysTxn())
	section("Groups and offsets", keysGroup())
	section("Mirrors and vault", keysMirror())
	section("Declared mirrors", keysDeclared())
	b.WriteString("\n## Topic configs\n\n| config | default | allowed | what it does |\n| --- | --- | --- | --- |\n")
	for _, k := range topicKeys() {
		def := "`" + k.def + "`"
		switch {
		case k.broker != "":
			def = "of `" + k.broker + "`"
		case k.def == "":
			def = "none"
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n", k.name, def, k.rule.allowed(), k.doc)
	}
	b.WriteString("\n## Without effect\n\nThese keys are accepted and ignored, with a warning at startup. A name that ends with a dot is a prefix.\n\n| key | why |\n| --- | --- |\n")
	for _, name := range slices.Sorted(maps.Keys(ignoredReasons)) {
		fmt.Fprintf(&b, "| `%s` | %s |\n", name, ignoredReasons[name])
	}
	return b.String()
}

func TestDocumentIsInStep(t *testing.T) {
	file := filepath.Join("..", "..", "docs", "configuration.md")
	if os.Getenv("TIDEMARK_UPDATE_DOCS") != "" {
		if err := os.WriteFile(file, []byte(document()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	have, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if string(have) != document() {
		t.Errorf("%s isn't what the tables say: run TIDEMARK_UPDATE_DOCS=1 go test ./internal/config", file)
	}
}
