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

	"internal/broker/clients/quota":    {"internal/core/meta"},
	"internal/broker/api/...":          {"internal/broker/clients/quota", "internal/protocol/wire", "internal/storage/log", "internal/storage/batch", "internal/config", "internal/telemetry", "internal/core/...", "internal/protocol/net", "internal/storage/vfs", "internal/base/assert", "internal/base/clock", "internal/base/probe"},
	"internal/broker/coordinator/...":  {"internal/broker/coordinator/...", "internal/broker/api", "internal/broker/ids", "internal/protocol/wire", "internal/storage/log", "internal/storage/batch", "internal/telemetry", "internal/core/...", "internal/config", "internal/storage/vfs", "internal/base/assert", "internal/base/clock", "internal/base/probe"},
	"internal/broker/controller/...":   {"internal/metastore", "internal/core/...", "internal/base/assert", "internal/base/clock", "internal/base/probe"},
	"internal/broker/follow/...":       {"internal/base/clock", "internal/protocol/source", "internal/storage/batch", "internal/core/...", "internal/base/assert", "internal/base/probe"},
	"internal/broker/repair":           {"internal/storage/logread", "internal/storage/log", "internal/storage/batch", "internal/protocol/source", "internal/base/clock", "internal/core/types", "internal/base/probe"},
	"internal/broker/clients":          {"internal/storage/batch", "internal/protocol/net", "internal/protocol/wire", "internal/core/..."},
	"internal/broker/clients/handover": {"internal/broker/clients", "internal/broker/api", "internal/mirror/mirrorconfig", "internal/storage/batch", "internal/base/clock", "internal/protocol/wire", "internal/core/..."},
	"internal/broker/clients/redirect": {"internal/broker/api", "internal/broker/clients", "internal/base/clock", "internal/config", "internal/core/...", "internal/protocol/wire"},
	"internal/broker/health":           {"internal/protocol/auth/tlsconfig", "internal/config", "internal/core/...", "internal/telemetry"},
	"internal/broker/monitor":          {"internal/core/..."},
	"internal/broker/listeners":        {"internal/protocol/auth/...", "internal/config", "internal/protocol/net", "internal/base/properties", "internal/protocol/source", "internal/protocol/wire"},
	"internal/broker/archived":         {"internal/storage/archive", "internal/config", "internal/core/...", "internal/storage/history", "internal/storage/log"},
	"internal/broker/ids":              {"internal/core/types"},
	"internal/mirror/...": {"internal/mirror/...", "internal/broker/health", "internal/storage/archive",
		"internal/storage/history", "internal/broker/clients", "internal/broker/repair", "internal/broker/clients/quota",
		"internal/base/clock", "internal/broker/ids", "internal/protocol/source", "internal/broker/coordinator/...", "internal/storage/log",
		"internal/storage/batch", "internal/storage/vault", "internal/metastore", "internal/core/...", "internal/config",
		"internal/telemetry", "internal/broker/api", "internal/protocol/wire", "internal/storage/vfs", "internal/base/assert"},
	"internal/broker/logdir":           {"internal/broker/api", "internal/broker/ids", "internal/storage/log", "internal/storage/vfs/...", "internal/metastore", "internal/metastore/backup", "internal/config", "internal/telemetry", "internal/core/..."},
	"internal/broker/metadata":         {"internal/broker/ids", "internal/metastore", "internal/telemetry", "internal/core/...", "internal/base/clock", "internal/base/probe"},
	"internal/broker/partition":        {"internal/storage/history", "internal/broker/logdir", "internal/broker/metadata", "internal/broker/api", "internal/broker/follow", "internal/broker/repair", "internal/mirror/...", "internal/broker/ids", "internal/storage/log", "internal/storage/batch", "internal/storage/vfs", "internal/protocol/wire", "internal/metastore", "internal/config", "internal/telemetry", "internal/core/...", "internal/base/assert", "internal/base/clock", "internal/base/probe"},
	"internal/broker/admin":            {"internal/broker/metadata", "internal/broker/api", "internal/broker/ids", "internal/protocol/wire", "internal/metastore", "internal/config", "internal/core/...", "internal/base/assert", "internal/base/clock"},
	"internal/broker":                  {"internal/..."},
	"internal/sim/kernel":              {"internal/core/types", "internal/storage/vfs", "internal/metastore/mem", "internal/telemetry", "internal/base/assert", "internal/base/clock", "internal/base/probe"},
	"internal/sim/kafkamodel":          {"internal/sim/kernel", "internal/core/...", "internal/storage/batch"},
	"internal/sim/workload":            {"internal/sim/kernel", "internal/sim/kafkamodel", "internal/core/...", "internal/storage/batch", "internal/storage/log", "internal/storage/vfs", "internal/protocol/wire"},
	"internal/sim/cluster":             simulatorDeps("internal/sim/kernel", "internal/sim/workload"),
	"internal/sim/mirrors":             simulatorDeps("internal/sim/kernel", "internal/sim/kafkamodel", "internal/sim/workload", "internal/sim/cluster"),
	"internal/sim/exhaust":             simulatorDeps(),
	"internal/sim/scenario":            simulatorDeps(),
	"internal/sim":                     {"internal/sim/kernel", "internal/sim/cluster", "internal/sim/mirrors", "internal/base/probe"},
	"internal/operator/browse":         {"internal/broker/...", "internal/config", "internal/core/...", "internal/storage/log", "internal/telemetry"},
	"internal/operator/console/...":    {"internal/base/garbage", "internal/..."},
	"internal/operator/demo/...":       {"internal/..."},
	"internal/operator/cli":            {"internal/operator/cli/..."},
	"internal/operator/cli/cmdenv":     commandDeps(),
	"internal/operator/cli/admincmd":   commandDeps("internal/operator/cli/cmdenv", "internal/protocol/auth/userimport"),
	"internal/operator/cli/archivecmd": commandDeps("internal/operator/cli/cmdenv", "internal/storage/archive/..."),
	"internal/operator/cli/mirrorcmd":  commandDeps("internal/operator/cli/cmdenv"),
	"internal/operator/cli/nodecmd": commandDeps("internal/operator/cli/cmdenv", "internal/metastore/seeds", "internal/operator/declared",
		"internal/base/garbage"),
	"internal/operator/cli/clustercmd": commandDeps("internal/operator/cli/cmdenv", "internal/operator/cli/nodecmd", "internal/operator/rebalance"),
	"internal/operator/cli/devcmd":     commandDeps("internal/operator/cli/cmdenv", "internal/sim/...", "internal/operator/demo", "internal/base/probe"),
	"internal/operator/compare/...":    {"internal/storage/batch", "internal/core/types"},
	"internal/testkit/history/...":     {"internal/storage/log", "internal/storage/batch", "internal/storage/vfs", "internal/core/types"},

	"internal/protocol/auth/...":      {"internal/protocol/auth/...", "internal/base/properties", "internal/storage/batch", "internal/protocol/wire"},
	"internal/protocol/net/...":       {"internal/protocol/wire", "internal/storage/vfs", "internal/telemetry", "internal/core/types", "internal/base/assert"},
	"internal/protocol/wire/...":      {"internal/storage/vfs", "internal/core/errcode", "internal/core/types", "internal/base/assert"},
	"internal/protocol/source/...":    {"internal/protocol/auth/...", "internal/base/properties", "internal/protocol/wire", "internal/storage/batch", "internal/config", "internal/core/errcode", "internal/core/types", "internal/base/assert", "internal/base/probe"},
	"internal/config/...":             {"internal/storage/archive/bucket", "internal/protocol/auth/jaas", "internal/base/properties", "internal/storage/log", "internal/core/types"},
	"internal/telemetry/...":          {"internal/core/types"},
	"internal/metastore/...":          {"internal/base/clock", "internal/metastore", "internal/metastore/...", "internal/core/...", "internal/base/assert"},
	"internal/storage/archive":        {"internal/storage/archive/bucket", "internal/storage/batch", "internal/core/...", "internal/storage/log", "internal/storage/vfs"},
	"internal/storage/archive/bucket": {"internal/storage/vfs"},
	"internal/storage/archive/store":  {"internal/storage/archive/bucket"},
	"internal/testkit/buckettest":     {"internal/storage/archive/bucket"},
	"internal/storage/history":        {"internal/storage/log", "internal/storage/vfs", "internal/config", "internal/telemetry", "internal/core/..."},
	"internal/storage/vault/...":      {"internal/storage/vfs", "internal/storage/vfs/...", "internal/storage/batch", "internal/storage/log", "internal/core/...", "internal/base/assert"},
	"internal/storage/log/...":        {"internal/base/properties", "internal/storage/vfs", "internal/storage/vfs/...", "internal/storage/batch", "internal/core/epoch", "internal/core/mutation", "internal/core/txn", "internal/core/types", "internal/base/assert", "internal/base/probe"},
	"internal/storage/batch/...":      {"internal/core/types", "internal/base/assert"},
	"internal/storage/vfs/...":        {"internal/storage/vfs", "internal/base/assert"},
	"internal/testkit/vectors/...":    {},
	"internal/storage/journal/...":    {"internal/storage/vfs"},
	"internal/operator/replay/...":    {"internal/storage/vault", "internal/storage/batch", "internal/core/..."},
	"internal/testkit/mirrortest":     {"internal/mirror/host", "internal/storage/batch", "internal/config", "internal/core/...", "internal/storage/log", "internal/metastore/...", "internal/protocol/source", "internal/storage/vfs"},
	"internal/testkit/authtest":       {"internal/testkit/await"},
	"internal/testkit/tier":           {},
	"internal/testkit/ports":          {},
	"internal/testkit/await":          {},
	"internal/base/assert":            {},
	"internal/testkit/asserttest":     {"internal/base/assert"},
	"internal/base/clock":             {},
	"internal/base/properties":        {},
	"internal/operator/rollout":       {"internal/core/...", "internal/metastore/member"},
	"internal/operator/declared":      {"internal/mirror/...", "internal/config", "internal/core/meta", "internal/storage/vfs"},
	"internal/base/garbage":           {},
	"internal/metastore/seeds":        {},
	"internal/operator/rebalance":     {"internal/core/control/balance"},
	"internal/base/probe":             {},
	"internal/core/mutation":          {},
	"internal/core/...":               {"internal/core/...", "internal/base/assert", "internal/base/probe"},

	"test/...": {"internal/...", "test/..."},
}

// simulatorDeps are the production packages that a simulated system may import, and more.
func simulatorDeps(more ...string) []string {
	return append(more, "internal/core/...", "internal/storage/log", "internal/storage/batch", "internal/storage/vfs", "internal/storage/vfs/...", "internal/storage/vault", "internal/metastore", "internal/metastore/mem",
		"internal/metastore/backup", "internal/broker", "internal/broker/...", "internal/config", "internal/telemetry", "internal/protocol/wire", "internal/base/assert", "internal/base/clock", "internal/protocol/source", "internal/base/probe")
}

// commandDeps are the packages that any command may import, and more.
func commandDeps(more ...string) []string {
	return append(more, "internal/storage/batch", "internal/broker/...", "internal/config", "internal/operator/console", "internal/core/...", "internal/storage/log",
		"internal/metastore/...", "internal/protocol/net", "internal/base/properties", "internal/operator/replay", "internal/protocol/source", "internal/telemetry", "internal/storage/vault", "internal/storage/vfs/...")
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
		"internal/protocol/wire", "internal/protocol/source", "internal/broker/api", "internal/broker/clients/redirect", "internal/broker/clients", "internal/broker/clients/handover", "internal/broker/coordinator", "internal/broker/coordinator/transactions", "internal/operator/compare", "internal/operator/replay", "internal/sim/cluster", "internal/sim/mirrors",
	},
	"github.com/twmb/franz-go/pkg/kgo":        {"internal/operator/cli/clustercmd", "internal/operator/cli/cmdenv", "internal/operator/cli/admincmd", "internal/operator/cli/mirrorcmd", "internal/operator/replay", "internal/operator/compare", "internal/operator/demo"},
	"github.com/twmb/franz-go/pkg/kadm":       {"internal/operator/rebalance", "internal/operator/cli/cmdenv", "internal/operator/cli/admincmd", "internal/operator/cli/mirrorcmd", "internal/operator/replay", "internal/operator/demo"},
	"github.com/aws/aws-sdk-go-v2/service/s3": {"internal/storage/archive/store"},
	"github.com/IBM/sarama":                   {},
	// A simulated node draws from its seed alone (I-161): the system's randomness is given to a node by package ids.
	"crypto/rand": {"internal/broker/ids", "internal/storage/log", "internal/protocol/auth", "internal/testkit/authtest", "internal/metastore/embed", "internal/metastore/storetest"},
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
	f("internal/core/epoch", "tidemark/internal/storage/log", true)
	f("internal/storage/log", "tidemark/internal/storage/batch", false)
	f("internal/storage/log", "tidemark/internal/protocol/wire", true)
	f("internal/protocol/wire", "tidemark/internal/broker", true)
	f("internal/broker", "go.etcd.io/etcd/server/v3/embed", true)
	f("internal/metastore/embed", "go.etcd.io/etcd/server/v3/embed", false)
	f("internal/nowhere", "tidemark/internal/storage/log", true)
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
