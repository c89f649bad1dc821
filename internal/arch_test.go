// Package internal_test holds the tests of the project's shape: which package may import which, and how long files and functions may be.
package internal_test

import (
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// narrower limits what some packages may import from their own group, or from others beyond core and base.
// Every package also obeys the doc.go of its groups.
var narrower = map[string]string{
	"broker/admin":       "broker/api broker/ids broker/metadata config metastore protocol/wire",
	"broker/api":         "broker/clients/quota config protocol/net protocol/wire storage/batch storage/log storage/vfs telemetry",
	"broker/archived":    "config storage/archive storage/history storage/log",
	"broker/clients":     "broker/api config protocol/net protocol/wire storage/batch",
	"broker/controller":  "metastore",
	"broker/coordinator": "broker/api broker/ids config protocol/wire storage/batch storage/log storage/logread storage/vfs telemetry",
	"broker/follow":      "protocol/source storage/batch",
	"broker/health":      "config protocol/auth/tlsconfig protocol/source telemetry",
	"broker/ids":         "",
	"broker/listeners":   "config protocol",
	"broker/logdir":      "broker/api broker/ids config metastore storage/log storage/vfs telemetry",
	"broker/metadata":    "broker/ids metastore telemetry",
	"broker/monitor":     "",
	"broker/partition": "broker/api broker/follow broker/ids broker/logdir broker/metadata broker/repair config " +
		"metastore protocol/wire storage telemetry",
	"broker/repair": "protocol/source storage/batch storage/log storage/logread",

	"protocol/auth":   "protocol/wire storage/batch",
	"protocol/gap":    "storage/batch",
	"protocol/kraft":  "protocol/source",
	"protocol/net":    "protocol/wire storage/vfs telemetry",
	"protocol/source": "config protocol/auth protocol/gap protocol/wire storage/batch",
	"protocol/wire":   "storage/vfs",

	"storage/archive":      "storage/batch storage/log storage/logread storage/vfs",
	"storage/batch":        "",
	"storage/history":      "config storage/batch storage/log storage/vfs telemetry",
	"storage/journal":      "storage/vfs",
	"storage/log":          "storage/batch storage/vfs",
	"storage/logread":      "storage/batch storage/log",
	"storage/scrub":        "storage/log storage/vfs",
	"storage/stoppedkafka": "storage/batch storage/log storage/vfs",
	"storage/vault":        "storage/batch storage/log storage/vfs",
	"storage/vfs":          "",

	"mirror/tokafka/replay": "config mirror/status mirror/tokafka/replay/retries protocol/gap storage/batch storage/log " +
		"storage/logread storage/vault",
	"mirror/tokafka/replay/retries": "storage/batch storage/vault",

	// The checkers and the model of Kafka stay independent of the code that they check.
	"mirror/tokafka/lossguard": "storage/batch",

	"operator/compare": "protocol/gap storage/batch",
	"sim/kafkamodel":   "sim/kernel storage/batch",
	"sim/kernel":       "metastore/mem storage/vfs telemetry",
	"sim/workload":     "protocol/wire sim/kafkamodel sim/kernel storage/batch storage/log storage/vfs",
	"testkit/history":  "storage/batch storage/log storage/vfs",

	"operator/browse":    "broker config mirror/status storage/log storage/logread telemetry",
	"operator/declared":  "config mirror storage/vfs",
	"operator/rebalance": "",
	"operator/truncate":  "mirror/status mirror/tokafka/logcopy storage/batch storage/stoppedkafka",
	"operator/rollout":   "broker/health/stall metastore/member",
}

// mirrorLayers orders the packages under internal/mirror by name: each may import only those of earlier layers.
var mirrorLayers = [][]string{
	{"inherit", "salts", "lossguard", "retries"},
	{"mirrorconfig", "topicconfig", "inspect", "refetch", "offsetlog"},
	{"expiry", "dropped", "reserved"},
	{"status", "logcopy", "kafkaadmin", "hanging", "elections"},
	{"catchup", "sizefence"},
	{"renumber", "eventlog", "situation", "sourcehealth", "replay"},
	{"host", "briefing"},
	{"readahead", "txnlog"},
	{"peer", "copier", "aclfence", "route"},
	{"sourcefence", "keptcopies", "kafkaaccess", "metasync", "groupsync", "verify",
		"preview", "rateshare", "holdings", "exposure", "writeload"},
	{"adopter", "exactlyonce", "readiness"},
	{"opentxns", "pointfinder", "drain", "rewind"},
	{"cutovercopy", "halts", "applications", "guestreplicas"},
	{"localstate"},
	{"kafkastate", "following", "passwords"},
	{"tasks"},
	{"pace", "tailsaver", "backlog", "deletions", "truncation", "ledger"},
	{"running", "copytasks", "remirror", "recovery"},
	{"sharedsteps"},
	{"planning", "driving", "asclient", "asguest"},
	{"sourcerestore"},
	{"failover", "failback", "switchover", "drill", "tokafka", "arrivals", "restore"},
	{"mirror"},
}

// breaksMirrorLayers reports an import within the mirror tree that does not lead to an earlier layer.
func breaksMirrorLayers(from, to string) bool {
	layer := func(pkg string) int {
		return slices.IndexFunc(mirrorLayers, func(names []string) bool { return slices.Contains(names, path.Base(pkg)) })
	}
	return within("mirror", from) && within("mirror", to) && (layer(to) < 0 || layer(to) >= layer(from))
}

// waysToCopy has the packages of each way in which a return copies, and the only others that may import them. Shared code
// reaches a way through an interface, and no way may import another.
var waysToCopy = map[string][]string{
	"core/standby/returnplan/clientplan": {"mirror/tokafka/kafkareturn/planning"},
	"core/standby/returnplan/guestplan":  {"mirror/tokafka/kafkareturn/planning"},
	"mirror/tokafka/asguest":             {"mirror/tokafka"},
	"mirror/tokafka/asclient":            {"mirror/tokafka", "mirror/tokafka/sourcerestore"},
}

// pureStd is all that internal/core may import of the standard library: no
// clock, network, file, goroutine or randomness can be reached from it.
var pureStd = []string{
	"bytes", "cmp", "crypto/sha256", "encoding/base64", "encoding/binary", "encoding/hex", "encoding/json", "errors",
	"fmt", "hash/crc32", "hash/fnv", "iter", "maps", "math", "math/bits", "net/netip", "regexp", "slices", "sort",
	"strconv", "strings", "unicode", "unicode/utf8",
}

// reserved names the few packages that may import a heavy or telling dependency (test files aside).
var reserved = map[string][]string{
	"go.etcd.io/etcd/server/": {"internal/metastore/embed"},
	"go.etcd.io/etcd/client/": {"internal/metastore/etcd", "internal/metastore/embed"},
	"github.com/twmb/franz-go/pkg/kmsg": {
		"internal/protocol/wire", "internal/protocol/source", "internal/broker/api",
		"internal/broker/clients/redirect", "internal/broker/clients", "internal/broker/clients/handover",
		"internal/broker/coordinator", "internal/broker/coordinator/transactions",
		"internal/operator/cli/admincmd", // kadm cannot describe streams groups
		"internal/operator/compare", "internal/mirror/tokafka/replay", "internal/sim/cluster",
		"internal/protocol/kraft", "internal/operator/guest",
		"internal/sim/mirrors", "internal/protocol/gap", "internal/testkit/faketest",
	},
	"github.com/twmb/franz-go/pkg/kgo": {"internal/operator/cli/clustercmd", "internal/operator/cli/cmdenv",
		"internal/operator/cli/admincmd", "internal/operator/cli/mirrorcmd", "internal/mirror/tokafka/replay",
		"internal/operator/compare", "internal/operator/demo", "internal/testkit/faketest"},
	"github.com/twmb/franz-go/pkg/kadm": {"internal/operator/rebalance", "internal/operator/cli/cmdenv",
		"internal/operator/cli/admincmd", "internal/operator/cli/mirrorcmd", "internal/mirror/tokafka/replay",
		"internal/operator/demo"},
	"github.com/aws/aws-sdk-go-v2/service/s3": {"internal/storage/archive/store"},
	"github.com/IBM/sarama":                   {},
	// A simulated node draws from its seed alone (I-161): the system's randomness is given to a node by package ids.
	"crypto/rand": {"internal/broker/ids", "internal/storage/log", "internal/protocol/auth",
		"internal/testkit/authtest", "internal/metastore/embed", "internal/metastore/storetest"},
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

// within reports whether pkg is the package tree or lies below it.
func within(tree, pkg string) bool {
	return pkg == tree || strings.HasPrefix(pkg, tree+"/")
}

func withinAny(trees []string, pkg string) bool {
	return slices.ContainsFunc(trees, func(tree string) bool { return within(tree, pkg) })
}

var mayImport = regexp.MustCompile(`It may import: ([^.]*)\.`)

// declaredImports returns the trees that the doc.go of a group allows. ok is false if dir is not a group.
func declaredImports(dir string) (trees []string, ok bool) {
	text, _ := os.ReadFile(path.Join(dir, "doc.go"))
	list := mayImport.FindSubmatch(text)
	if list == nil {
		return nil, false
	}
	return strings.Fields(strings.NewReplacer(",", "", "// ", "").Replace(string(list[1]))), true
}

// internalFault checks an import between two packages under internal. The outermost group that it leaves decides.
func internalFault(from, to string) string {
	elements := strings.Split(from, "/")
	for depth := range elements {
		group := path.Join(elements[:depth+1]...)
		if within(group, to) {
			continue
		}
		allowed, isGroup := declaredImports(group)
		if depth == 0 && !isGroup {
			return "is in no group: " + group + "/doc.go must say what it may import"
		}
		if isGroup && !withinAny(allowed, to) {
			return "must not import " + to + ": see " + group + "/doc.go"
		}
		break
	}
	for tree, allowed := range narrower {
		if within(tree, from) && !withinAny(append(strings.Fields(allowed), tree, "base", "core"), to) {
			return "must not import " + to
		}
	}
	for way, importers := range waysToCopy {
		if within(way, to) && !within(way, from) && !slices.Contains(importers, from) {
			return "must not import " + to + ", which belongs to one way of copying"
		}
	}
	if breaksMirrorLayers(from, to) {
		return "must not import " + to + ", which is not in an earlier layer"
	}
	return ""
}

// edgeFault says what is wrong with from importing to, or "".
func edgeFault(from, to string) string {
	if dep, ours := strings.CutPrefix(to, "tidemark/"); ours {
		if !within("internal", from) {
			return ""
		}
		return internalFault(strings.TrimPrefix(from, "internal/"), strings.TrimPrefix(dep, "internal/"))
	}
	for prefix, owners := range reserved {
		if strings.HasPrefix(to, prefix) && !slices.Contains(owners, from) && !strings.HasPrefix(from, "test/") {
			return "must not import " + to
		}
	}
	first, _, _ := strings.Cut(to, "/")
	isStd := !strings.Contains(first, ".")
	if within("internal/core", from) && (!isStd || !slices.Contains(pureStd, to)) {
		return "is pure and must not import " + to
	}
	return ""
}

// TestAllowedImports enforces what each group's doc.go allows, and the narrower rules above.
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
	f("internal/mirror/tokafka", "tidemark/internal/mirror/tokafka/asclient/copytasks", false)
	f("internal/mirror/tokafka/kafkareturn/driving", "tidemark/internal/mirror/tokafka/asclient/copytasks", true)
	f("internal/core/standby/returnplan/anotherplan", "tidemark/internal/core/standby/returnplan/clientplan", true)
	f("internal/mirror/role/failover", "tidemark/internal/mirror", true)
	f("internal/broker/ids", "crypto/rand", false)
	f("internal/mirror/role/failover", "tidemark/internal/mirror/report/verify", true)
	f("internal/mirror/role/failover", "tidemark/internal/operator/console", true)
	f("internal/broker/partition", "tidemark/internal/mirror/host", true)
	f("internal/mirror", "tidemark/internal/server", true)
	f("internal/core/meta", "tidemark/internal/base/clock", true)
	f("internal/storage/log", "tidemark/internal/storage/vault", true)
}

// systemsIDs are where the system's randomness may be asked for by name.
var systemsIDs = []string{
	"server/broker.go", // a node that isn't simulated is given it
	"broker/partition/inline.go",
	"broker/coordinator/coordinator.go",
}

// TestNodesDrawFromWhatTheyWereGiven: what a simulated node runs takes ids from the source that
// the node was given and never from the system, or a seed would not be one run (I-161).
func TestNodesDrawFromWhatTheyWereGiven(t *testing.T) {
	asked := 0
	visit := func(path string, e fs.DirEntry, err error) error {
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
	}
	err := errors.Join(filepath.WalkDir("server", visit), filepath.WalkDir("broker", visit), filepath.WalkDir("mirror", visit))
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
	if err != nil || !strings.Contains(string(out), "tidemark/internal/server\n") {
		t.Fatalf("go list: %v", err)
	}
	for _, path := range strings.Fields(string(out)) {
		if within("tidemark/internal/testkit", path) || within("tidemark/test", path) {
			t.Errorf("the binary links %s", path)
		}
	}
}
