// Package internal_test holds the tests of the project's shape: which package may import which, and how long files and functions may be.
package internal_test

import (
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// edges is the allowed dependency direction: each package (or tree, ending in
// /...) may import the listed packages of this module and no others. A package
// that isn't listed fails the test: give it a place first.
var edges = map[string][]string{
	"cmd/tidemark/...": {"internal/..."},

	"internal/broker/quota":           {"internal/core/meta"},
	"internal/broker/api/...":         {"internal/broker/quota", "internal/wire", "internal/log", "internal/batch", "internal/config", "internal/telemetry", "internal/core/...", "internal/net", "internal/vfs", "internal/assert", "internal/clock", "internal/probe"},
	"internal/broker/coordinator/...": {"internal/broker/coordinator/...", "internal/broker/api", "internal/broker/ids", "internal/wire", "internal/log", "internal/batch", "internal/telemetry", "internal/core/...", "internal/config", "internal/vfs", "internal/assert", "internal/clock", "internal/probe"},
	"internal/broker/controller/...":  {"internal/metastore", "internal/core/...", "internal/assert", "internal/clock", "internal/probe"},
	"internal/broker/follow/...":      {"internal/clock", "internal/source", "internal/batch", "internal/core/...", "internal/assert", "internal/probe"},
	"internal/broker/repair":          {"internal/storage/logread", "internal/log", "internal/batch", "internal/source", "internal/clock", "internal/core/types", "internal/probe"},
	"internal/broker/clients":         {"internal/batch", "internal/net", "internal/wire", "internal/core/..."},
	"internal/broker/handover":        {"internal/broker/clients", "internal/broker/api", "internal/mirror/mirrorconfig", "internal/batch", "internal/clock", "internal/wire", "internal/core/..."},
	"internal/broker/redirect":        {"internal/broker/api", "internal/broker/clients", "internal/clock", "internal/config", "internal/core/...", "internal/wire"},
	"internal/broker/health":          {"internal/auth/tlsconfig", "internal/config", "internal/core/...", "internal/telemetry"},
	"internal/broker/monitor":         {"internal/core/..."},
	"internal/broker/listeners":       {"internal/auth/...", "internal/config", "internal/net", "internal/properties", "internal/source", "internal/wire"},
	"internal/broker/archived":        {"internal/archive", "internal/config", "internal/core/...", "internal/history", "internal/log"},
	"internal/broker/ids":             {"internal/core/types"},
	"internal/mirror/...": {"internal/mirror/...", "internal/broker/health", "internal/archive",
		"internal/history", "internal/broker/clients", "internal/broker/repair", "internal/broker/quota",
		"internal/clock", "internal/broker/ids", "internal/source", "internal/broker/coordinator/...", "internal/log",
		"internal/batch", "internal/vault", "internal/metastore", "internal/core/...", "internal/config",
		"internal/telemetry", "internal/broker/api", "internal/wire", "internal/vfs", "internal/assert"},
	"internal/broker/logdir":    {"internal/broker/api", "internal/broker/ids", "internal/log", "internal/vfs/...", "internal/metastore", "internal/metastore/backup", "internal/config", "internal/telemetry", "internal/core/..."},
	"internal/broker/metadata":  {"internal/broker/ids", "internal/metastore", "internal/telemetry", "internal/core/...", "internal/clock", "internal/probe"},
	"internal/broker/partition": {"internal/history", "internal/broker/logdir", "internal/broker/metadata", "internal/broker/api", "internal/broker/follow", "internal/broker/repair", "internal/mirror/...", "internal/broker/ids", "internal/log", "internal/batch", "internal/vfs", "internal/wire", "internal/metastore", "internal/config", "internal/telemetry", "internal/core/...", "internal/assert", "internal/clock", "internal/probe"},
	"internal/broker/admin":     {"internal/broker/metadata", "internal/broker/api", "internal/broker/ids", "internal/wire", "internal/metastore", "internal/config", "internal/core/...", "internal/assert", "internal/clock"},
	"internal/broker":           {"internal/..."},
	"internal/sim/kernel":       {"internal/core/types", "internal/vfs", "internal/metastore/mem", "internal/telemetry", "internal/assert", "internal/clock", "internal/probe"},
	"internal/sim/kafkamodel":   {"internal/sim/kernel", "internal/core/...", "internal/batch"},
	"internal/sim/workload":     {"internal/sim/kernel", "internal/sim/kafkamodel", "internal/core/...", "internal/batch", "internal/log", "internal/vfs", "internal/wire"},
	"internal/sim/cluster":      simulatorDeps("internal/sim/kernel", "internal/sim/workload"),
	"internal/sim/mirrors":      simulatorDeps("internal/sim/kernel", "internal/sim/kafkamodel", "internal/sim/workload", "internal/sim/cluster"),
	"internal/sim/exhaust":      simulatorDeps(),
	"internal/sim/scenario":     simulatorDeps(),
	"internal/sim":              {"internal/sim/kernel", "internal/sim/cluster", "internal/sim/mirrors", "internal/probe"},
	"internal/browse":           {"internal/broker/...", "internal/config", "internal/core/...", "internal/log", "internal/telemetry"},
	"internal/console/...":      {"internal/garbage", "internal/..."},
	"internal/demo/...":         {"internal/..."},
	"internal/cli":              {"internal/cli/..."},
	"internal/cli/cmdenv":       commandDeps(),
	"internal/cli/admincmd":     commandDeps("internal/cli/cmdenv", "internal/auth/userimport"),
	"internal/cli/archivecmd":   commandDeps("internal/cli/cmdenv", "internal/archive/..."),
	"internal/cli/mirrorcmd":    commandDeps("internal/cli/cmdenv"),
	"internal/cli/nodecmd": commandDeps("internal/cli/cmdenv", "internal/seeds", "internal/declared",
		"internal/garbage"),
	"internal/cli/clustercmd":      commandDeps("internal/cli/cmdenv", "internal/cli/nodecmd", "internal/rebalance"),
	"internal/cli/devcmd":          commandDeps("internal/cli/cmdenv", "internal/sim/...", "internal/demo", "internal/probe"),
	"internal/compare/...":         {"internal/batch", "internal/core/types"},
	"internal/testkit/history/...": {"internal/log", "internal/batch", "internal/vfs", "internal/core/types"},

	"internal/auth/...":            {"internal/auth/...", "internal/properties", "internal/batch", "internal/wire"},
	"internal/net/...":             {"internal/wire", "internal/vfs", "internal/telemetry", "internal/core/types", "internal/assert"},
	"internal/wire/...":            {"internal/vfs", "internal/core/errcode", "internal/core/types", "internal/assert"},
	"internal/source/...":          {"internal/auth/...", "internal/properties", "internal/wire", "internal/batch", "internal/config", "internal/core/errcode", "internal/core/types", "internal/assert", "internal/probe"},
	"internal/config/...":          {"internal/archive/bucket", "internal/auth/jaas", "internal/properties", "internal/log", "internal/core/types"},
	"internal/telemetry/...":       {"internal/core/types"},
	"internal/metastore/...":       {"internal/clock", "internal/metastore", "internal/metastore/...", "internal/core/...", "internal/assert"},
	"internal/archive":             {"internal/archive/bucket", "internal/batch", "internal/core/...", "internal/log", "internal/vfs"},
	"internal/archive/bucket":      {"internal/vfs"},
	"internal/archive/store":       {"internal/archive/bucket"},
	"internal/testkit/buckettest":  {"internal/archive/bucket"},
	"internal/history":             {"internal/log", "internal/vfs", "internal/config", "internal/telemetry", "internal/core/..."},
	"internal/vault/...":           {"internal/vfs", "internal/vfs/...", "internal/batch", "internal/log", "internal/core/...", "internal/assert"},
	"internal/log/...":             {"internal/properties", "internal/vfs", "internal/vfs/...", "internal/batch", "internal/core/epoch", "internal/core/mutation", "internal/core/txn", "internal/core/types", "internal/assert", "internal/probe"},
	"internal/batch/...":           {"internal/core/types", "internal/assert"},
	"internal/vfs/...":             {"internal/vfs", "internal/assert"},
	"internal/testkit/vectors/...": {},
	"internal/journal/...":         {"internal/vfs"},
	"internal/replay/...":          {"internal/vault", "internal/batch", "internal/core/..."},
	"internal/testkit/mirrortest":  {"internal/mirror/host", "internal/batch", "internal/config", "internal/core/...", "internal/log", "internal/metastore/...", "internal/source", "internal/vfs"},
	"internal/testkit/authtest":    {"internal/testkit/await"},
	"internal/testkit/tier":        {},
	"internal/testkit/ports":       {},
	"internal/testkit/await":       {},
	"internal/assert":              {},
	"internal/testkit/asserttest":  {"internal/assert"},
	"internal/clock":               {},
	"internal/properties":          {},
	"internal/rollout":             {"internal/core/...", "internal/metastore/member"},
	"internal/declared":            {"internal/mirror/...", "internal/config", "internal/core/meta", "internal/vfs"},
	"internal/garbage":             {},
	"internal/seeds":               {},
	"internal/rebalance":           {"internal/core/balance"},
	"internal/probe":               {},
	"internal/core/mutation":       {},
	"internal/core/...":            {"internal/core/...", "internal/assert", "internal/probe"},

	"test/...": {"internal/...", "test/..."},
}

// simulatorDeps are the production packages that a simulated system may import, and more.
func simulatorDeps(more ...string) []string {
	return append(more, "internal/core/...", "internal/log", "internal/batch", "internal/vfs", "internal/vfs/...", "internal/vault", "internal/metastore", "internal/metastore/mem",
		"internal/metastore/backup", "internal/broker", "internal/broker/...", "internal/config", "internal/telemetry", "internal/wire", "internal/assert", "internal/clock", "internal/source", "internal/probe")
}

// commandDeps are the packages that any command may import, and more.
func commandDeps(more ...string) []string {
	return append(more, "internal/batch", "internal/broker/...", "internal/config", "internal/console", "internal/core/...", "internal/log",
		"internal/metastore/...", "internal/net", "internal/properties", "internal/replay", "internal/source", "internal/telemetry", "internal/vault", "internal/vfs/...")
}

// mirrorLayers orders the packages under internal/mirror: each may import only those of
// earlier layers. "." is the root.
var mirrorLayers = [][]string{
	{"mirrorconfig", "logread", "topicconfig", "inspect", "refetch", "offsetlog"},
	{"expiry"},
	{"status", "logcopy", "kafkaadmin", "hanging"},
	{"renumber", "eventlog", "situation"},
	{"host", "briefing"},
	{"readahead", "txnlog"},
	{"peer", "copier", "aclfence", "route"},
	{"keptcopies", "kafkaaccess", "metasync", "groupsync", "verify", "preview", "rateshare"},
	{"adopter", "exactlyonce", "readiness"},
	{"opentxns", "pointfinder"},
	{"kafkareturn/namelist", "kafkareturn/findings", "kafkareturn/halts", "kafkareturn/applications"},
	{"kafkareturn/planrecord", "kafkareturn/localstate"},
	{"kafkareturn/kafkastate"},
	{"kafkareturn/tasks"},
	{"kafkareturn/pace"},
	{"kafkareturn/planning", "kafkareturn/driving"},
	{"failover", "failback", "switchover", "drill", "kafkareturn", "arrivals", "restore"},
	{"."},
}

// breaksMirrorLayers reports an import within the mirror tree that does not lead to an earlier layer.
func breaksMirrorLayers(from, to string) bool {
	const root = "internal/mirror"
	layer := func(path string) int {
		name, _ := filepath.Rel(root, path)
		return slices.IndexFunc(mirrorLayers, func(names []string) bool { return slices.Contains(names, name) })
	}
	return matches(root+"/...", from) && matches(root+"/...", to) && (layer(to) < 0 || layer(to) >= layer(from))
}

// pureStd is all that internal/core may import of the standard library: no
// clock, network, file, goroutine or randomness can be reached from it.
var pureStd = []string{
	"bytes", "cmp", "crypto/sha256", "encoding/base64", "encoding/binary", "encoding/hex", "encoding/json", "errors",
	"fmt", "hash/crc32", "hash/fnv", "iter", "maps", "math", "math/bits", "regexp", "slices", "sort", "strconv", "strings", "unicode", "unicode/utf8",
}

// reserved names the few packages that may import a heavy or telling dependency (test files aside).
var reserved = map[string][]string{
	"go.etcd.io/etcd/server/": {"internal/metastore/embed"},
	"go.etcd.io/etcd/client/": {"internal/metastore/etcd", "internal/metastore/embed"},
	"github.com/twmb/franz-go/pkg/kmsg": {
		"internal/wire", "internal/source", "internal/broker/api", "internal/broker/redirect", "internal/broker/clients", "internal/broker/handover", "internal/broker/coordinator", "internal/broker/coordinator/transactions", "internal/compare", "internal/replay", "internal/sim/cluster", "internal/sim/mirrors",
	},
	"github.com/twmb/franz-go/pkg/kgo":        {"internal/cli/clustercmd", "internal/cli/cmdenv", "internal/cli/admincmd", "internal/cli/mirrorcmd", "internal/replay", "internal/compare", "internal/demo"},
	"github.com/twmb/franz-go/pkg/kadm":       {"internal/rebalance", "internal/cli/cmdenv", "internal/cli/admincmd", "internal/cli/mirrorcmd", "internal/replay", "internal/demo"},
	"github.com/aws/aws-sdk-go-v2/service/s3": {"internal/archive/store"},
	"github.com/IBM/sarama":                   {},
	// A simulated node draws from its seed alone (I-161): the system's randomness is given to a node by package ids.
	"crypto/rand": {"internal/broker/ids", "internal/log", "internal/auth", "internal/testkit/authtest", "internal/metastore/embed", "internal/metastore/storetest"},
}

type goPackage struct {
	ImportPath string
	Imports    []string
	Standard   bool
}

func listPackages(t *testing.T) []goPackage {
	t.Helper()
	out, err := exec.Command("go", "list", "-json=ImportPath,Imports,Standard", "tidemark/...").Output()
	if err != nil {
		var exit *exec.ExitError
		if errors.As(err, &exit) {
			t.Fatalf("go list: %s", exit.Stderr)
		}
		t.Fatal(err)
	}
	var pkgs []goPackage
	for dec := json.NewDecoder(strings.NewReader(string(out))); ; {
		var p goPackage
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			return pkgs
		} else if err != nil {
			t.Fatal(err)
		}
		pkgs = append(pkgs, p)
	}
}

func matches(pattern, path string) bool {
	if tree, ok := strings.CutSuffix(pattern, "/..."); ok {
		return path == tree || strings.HasPrefix(path, tree+"/")
	}
	return path == pattern
}

// allowedFor finds the longest entry of edges that covers path.
func allowedFor(path string) ([]string, bool) {
	best, found := "", false
	for pattern := range edges {
		if matches(pattern, path) && (!found || len(pattern) > len(best)) {
			best, found = pattern, true
		}
	}
	return edges[best], found
}

// edgeFault says what is wrong with from importing to, or "".
func edgeFault(from, to string) string {
	if dep, ours := strings.CutPrefix(to, "tidemark/"); ours {
		allowed, known := allowedFor(from)
		if !known {
			return "has no place in the table of allowed edges"
		}
		if !slices.ContainsFunc(allowed, func(p string) bool { return matches(p, dep) }) || breaksMirrorLayers(from, dep) {
			return "must not import " + dep
		}
		return ""
	}
	for prefix, owners := range reserved {
		if strings.HasPrefix(to, prefix) && !slices.Contains(owners, from) && !strings.HasPrefix(from, "test/") {
			return "must not import " + to
		}
	}
	first, _, _ := strings.Cut(to, "/")
	isStd := !strings.Contains(first, ".")
	if matches("internal/core/...", from) && (!isStd || !slices.Contains(pureStd, to)) {
		return "is pure and must not import " + to
	}
	return ""
}

// TestAllowedImports enforces the dependency direction that docs/internals/architecture.md draws.
func TestAllowedImports(t *testing.T) {
	pkgs := listPackages(t)
	if len(pkgs) < 10 {
		t.Fatalf("only %d packages found: the listing is broken", len(pkgs))
	}
	for _, p := range pkgs {
		from := strings.TrimPrefix(p.ImportPath, "tidemark/")
		for _, to := range p.Imports {
			if fault := edgeFault(from, to); fault != "" {
				t.Errorf("%s %s", from, fault)
			}
		}
	}
}

// TestEdgeFaultFindsFaults shows that the check can fail.
func TestEdgeFaultFindsFaults(t *testing.T) {
	f := func(from, to string, wantFault bool) {
		t.Helper()
		if got := edgeFault(from, to); (got != "") != wantFault {
			t.Errorf("%s → %s: fault %q, want one: %v", from, to, got, wantFault)
		}
	}
	f("internal/core/epoch", "time", true)
	f("internal/core/epoch", "sync", true)
	f("internal/core/epoch", "tidemark/internal/core/types", false)
	f("internal/core/epoch", "tidemark/internal/log", true)
	f("internal/log", "tidemark/internal/batch", false)
	f("internal/log", "tidemark/internal/wire", true)
	f("internal/wire", "tidemark/internal/broker", true)
	f("internal/broker", "go.etcd.io/etcd/server/v3/embed", true)
	f("internal/metastore/embed", "go.etcd.io/etcd/server/v3/embed", false)
	f("internal/nowhere", "tidemark/internal/log", true)
	f("internal/mirror", "crypto/rand", true)
	f("internal/mirror/role/failover", "tidemark/internal/mirror/follow/copier", false)
	f("internal/mirror/role/failover", "tidemark/internal/mirror/role/drill", true)
	f("internal/mirror/role/failover", "tidemark/internal/mirror", true)
	f("internal/broker/ids", "crypto/rand", false)
}

// systemsIDs are where the system's randomness may be asked for by name.
var systemsIDs = []string{
	"broker/broker.go", // a node that isn't simulated is given it
	"broker/partition/inline.go",
	"broker/coordinator/coordinator.go",
}

// TestNodesDrawFromWhatTheyWereGiven: what a simulated node runs takes ids from the source that
// the node was given and never from the system, or a seed would not be one run (I-161).
func TestNodesDrawFromWhatTheyWereGiven(t *testing.T) {
	asked := 0
	err := filepath.WalkDir("broker", func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := os.ReadFile(path)
		if !drawsFromTheSystem(string(text)) {
			return err
		}
		asked++
		if !slices.Contains(systemsIDs, filepath.ToSlash(path)) {
			t.Errorf("%s asks the system for ids: a simulated node's come from its seed; use the node's own source (ids.Source)", path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if asked != len(systemsIDs) {
		t.Errorf("%d files ask the system, %d are listed: take the others off the list", asked, len(systemsIDs))
	}
}

// drawsFromTheSystem reports whether a file names the system's source of ids.
func drawsFromTheSystem(text string) bool {
	return slices.ContainsFunc([]string{"ids.System", "ids.Fresh("}, func(name string) bool { return strings.Contains(text, name) })
}

func TestDrawsFromTheSystem(t *testing.T) {
	if !drawsFromTheSystem("id := ids.Fresh()") || !drawsFromTheSystem("f(ids.System)") || drawsFromTheSystem("b.fresh.Fresh()") {
		t.Error("the check sees the wrong files")
	}
}

func TestBinaryLinksNoTestSupport(t *testing.T) {
	out, err := exec.Command("go", "list", "-deps", "tidemark/cmd/tidemark").Output()
	if err != nil || !strings.Contains(string(out), "tidemark/internal/broker\n") {
		t.Fatalf("go list: %v", err)
	}
	for _, path := range strings.Fields(string(out)) {
		if matches("tidemark/internal/testkit/...", path) || matches("tidemark/test/...", path) {
			t.Errorf("the binary links %s", path)
		}
	}
}
