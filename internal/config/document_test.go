package config

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const generated = "Generated from `internal/config` by `TIDEMARK_UPDATE_DOCS=1 go test ./internal/config`; do not edit.\n\n"

// tuningKey matches the keys whose defaults rarely need a change.
var tuningKey = regexp.MustCompile(`^(` + strings.Join([]string{
	`mirror\.(epoch|promotion|switchover|fetch|fetchers|partition|request|retry|watch|kip1279)\..*`,
	`mirror\.(metadata\.refresh|transaction\.sample|(config|acl)\.sync|history\.interval)\.ms`,
	`replica\..*`, `log\.flush\.background\..*`, `num\.shards`, `.*\.(check|cleanup)\.interval\.ms`,
}, "|") + `)$`)

// document returns docs/configuration.md.
func document() string {
	var b strings.Builder
	b.WriteString("# Tidemark's own keys\n\n" + generated +
		"Kafka's keys have their usual names and meanings. `tidemark config keys [WORD]` lists those too, with the allowed values " +
		"and the tuning keys that this page leaves out. [Install](install.md#configuration-files) says where to set them.\n")
	section := func(title string, keys ...[]key) {
		fmt.Fprintf(&b, "\n## %s\n\n| Key | Default | Meaning |\n|---|---|---|\n", title)
		for _, k := range slices.Concat(keys...) {
			def := "`" + k.def + "`"
			if k.def == "" {
				def = "none"
			}
			if k.own && !tuningKey.MatchString(k.name) {
				fmt.Fprintf(&b, "| `%s` | %s | %s |\n", k.name, def, k.doc)
			}
		}
	}
	section("Node", keysNode(), keysNet(), keysTopic(), keysLog(), keysFetch(), keysReplica(), keysTxn(), keysGroup())
	section("Security", keysSecurity(), keysListener())
	section("Mirrors, vault and archive", keysMirror())
	section("Declared mirrors", keysDeclared())
	return b.String()
}

func TestDocumentIsInStep(t *testing.T) {
	requirePage(t, "configuration.md", document())
}

func requirePage(t *testing.T, page, want string) {
	file := filepath.Join("..", "..", "docs", page)
	if os.Getenv("TIDEMARK_UPDATE_DOCS") != "" {
		if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	have, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if string(have) != want {
		t.Errorf("%s isn't what the tables say: run TIDEMARK_UPDATE_DOCS=1 go test ./internal/config", file)
	}
}
