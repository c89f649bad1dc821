package config

import (
	"fmt"
	"maps"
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
	`mirror\.(epoch|promotion|switchover|fetch|fetchers|partition|max|inflight|request|retry|watch|kip1279)\..*`,
	`mirror\.(metadata\.refresh|transaction\.sample|(config|acl|scram)\.sync|history\.interval)\.ms`,
	`replica\.(fetch|socket)\..*`, `fetch\.max\.bytes`, `max\.incremental\..*`, `leader\.imbalance\..*`,
	`log\.(index|roll\.jitter|flush\.(scheduler|offset|background))\..*`, `log\.cleaner\.(threads|backoff|dedupe).*`, `log\.preallocate`,
	`num\.(shards|recovery\..*)`, `queued\..*`, `.*\.(check|cleanup)\.interval\.ms`, `.*\.load\.buffer\.size`,
	`(offsets\.topic|transaction\.state\.log)\.(segment|compression)\..*`, `offsets\.commit\..*`,
}, "|") + `)$`)

// documents returns docs/configuration.md and the page of tuning keys.
func documents() (reference, tuning string) {
	const header = "| key | default | allowed | what it does |\n| --- | --- | --- | --- |\n"
	var b, advanced strings.Builder
	advanced.WriteString("# Tuning keys\n\n" + generated +
		"The defaults of these keys rarely need a change. [Configuration](../configuration.md) has the others. " +
		"Keys marked † are specific to Tidemark.\n\n" + header)
	b.WriteString("# Configuration\n\n" + generated +
		"A node reads `--config server.properties` (Java properties, Kafka's names), then the environment, then `--set key=value`, then flags; the later source wins. A standby [inherits](broker-settings.md) some keys that you leave unset.\n" +
		"`tidemark config keys [WORD]` searches this list and the [tuning keys](reference/tuning.md). [Configuration files](install.md#configuration-files) covers variables, providers and unknown keys.\n" +
		"A key that needs an unsupported feature (tiered storage, a custom authorizer) stops startup. Keys marked † are specific to Tidemark.\n")
	section := func(title string, keys []key) {
		var rows strings.Builder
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
			page := &rows
			if tuningKey.MatchString(k.name) {
				page = &advanced
			}
			fmt.Fprintf(page, "| `%s`%s | %s | %s | %s |\n", k.name, own, def, k.rule.allowed(), k.doc)
		}
		if rows.Len() > 0 {
			fmt.Fprintf(&b, "\n## %s\n\n%s%s", title, header, rows.String())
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
	advanced.WriteString("\n## Without effect\n\nThese keys are accepted and ignored, with a warning at startup. " +
		"A name that ends with a dot is a prefix.\n\n| key | why |\n| --- | --- |\n")
	for _, name := range slices.Sorted(maps.Keys(ignoredReasons)) {
		fmt.Fprintf(&advanced, "| `%s` | %s |\n", name, ignoredReasons[name])
	}
	return b.String(), advanced.String()
}

func TestDocumentIsInStep(t *testing.T) {
	reference, tuning := documents()
	requirePage(t, "configuration.md", reference)
	requirePage(t, "reference/tuning.md", tuning)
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
