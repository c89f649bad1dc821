package e2e

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

// newBinaryNode returns a stopped node that runs this version, also as its CLI.
func newBinaryNode(t *testing.T) *process.Node {
	self, err := os.Executable()
	must.NoError(t, err)
	n := process.NewNode(t, self)
	n.Env = harness.CurrentProgram()
	return n.SetCommand("serve")
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	must.NoError(t, os.WriteFile(path, []byte(text), 0o600))
}

func TestDeclaredMirror(t *testing.T) {
	t.Parallel()
	source, n, file := harness.StartBroker(t), newBinaryNode(t), filepath.Join(t.TempDir(), "server.properties")
	n.SetCommand("serve", "--config", file).Set("mirror.metadata.refresh.ms=100", "offsets.topic.num.partitions=1")
	n.Run("topic", "create", "orders", "--bootstrap", source.Addr)
	declaration := "mirrors.dr.source=" + source.Addr + "\n"
	restart := func(more, logged string) {
		t.Helper()
		writeFile(t, file, declaration+more)
		n.End(syscall.SIGTERM)
		n.StartReady()
		must.NoError(t, n.AwaitLog(logged))
	}
	describes := func(want string, shown bool) {
		t.Helper()
		if out := n.Run("mirror", "describe", "dr", "-o", "json"); strings.Contains(out, want) != shown {
			t.Errorf("%q should be shown: %v\n%s", want, shown, out)
		}
	}
	for text, want := range map[string]string{
		"mirrors.dr.topic=a": "server.properties:2", "mirrors.dr.topics=(": "mirrors.dr", "mirrors.dr.config.nothing=1": "not a mirror setting",
		"mirrors.other.topics=a": "mirrors.other.source must be set", "mirrors.dr.source.config=" + file + ".missing": "mirrors.dr.source.config",
	} {
		writeFile(t, file, declaration+text)
		if code, _, stderr := n.Command(n.Args...); code != 2 || !strings.Contains(stderr, want) {
			t.Errorf("%s: exit code %d, want 2 and %q: %s", text, code, want, stderr)
		}
	}

	restart("mirrors.dr.topics=orders\nmirrors.dr.config.mirror.rpo.ms=12345", "created the declared mirror")
	harness.Eventually(t, "orders is mirrored", func() bool { return strings.Contains(n.Run("mirror", "status", "dr"), "MIRRORING") })
	describes("12345", true)

	const changed = "mirrors.dr.topics=orders|payments"
	restart(changed, "applied the changed declaration")
	describes("orders|payments", true)
	describes("12345", false)

	n.Run("mirror", "alter", "dr", "--groups", "emergency", "--yes")
	restart(changed, "keeps those changes")
	describes("emergency", true)

	n.Run("mirror", "wait", "dr")
	n.Run("mirror", "failover", "dr", "--yes")
	restart("mirrors.dr.topics=ignored-filter", "declaration is not applied")
	describes("ignored-filter", false)

	n.Run("mirror", "delete", "dr", "--yes")
	restart(changed, "is not recreated")
	if code, out, _ := n.Command("mirror", "status", "dr"); code == 0 {
		t.Errorf("the deleted mirror is back:\n%s", out)
	}
}

func TestANewDiskDoesNotUndoChangesToADeclaredMirror(t *testing.T) {
	t.Parallel()
	source := harness.StartBroker(t)
	source.CreateTopic(t, "orders", 1, nil)
	source.CreateTopic(t, "payments", 1, nil)
	start := func(settings ...string) *process.Node {
		n := newBinaryNode(t)
		n.Set(append(settings, "mirrors.dr.source="+source.Addr, "mirrors.dr.topics=orders", "mirrors.gone.source="+source.Addr,
			"mirrors.gone.topics=payments", "offsets.topic.num.partitions=1")...).StartReady()
		return n
	}
	first := start()
	harness.Eventually(t, "both mirrors exist", func() bool { return strings.Count(first.Output(), "created the declared mirror") == 2 })
	first.Run("mirror", "wait", "dr")
	first.Run("mirror", "alter", "dr", "--groups", "emergency", "--yes")
	first.Run("mirror", "wait", "gone")
	first.Run("mirror", "failover", "gone", "--yes")
	first.Run("mirror", "delete", "gone", "--yes")

	second := start("node.id=2", "metadata.join="+first.HTTP)
	must.NoError(t, second.AwaitLog("keeps those changes"), second.AwaitLog("is not recreated"))
	if out := first.Run("mirror", "describe", "dr", "-o", "json"); !strings.Contains(out, "emergency") {
		t.Errorf("the change is undone:\n%s", out)
	}
}

func TestOfflineCommandsAsRoot(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	t.Parallel()
	const service = 65534
	n := newBinaryNode(t)
	root := filepath.Dir(n.Dir)
	n.CLI, n.Bin = n.Bin, "/proc/self/exe" // the service user cannot reach the build directory
	for _, err := range []error{os.Chmod(filepath.Dir(root), 0o711), os.Chown(root, service, service)} {
		must.NoError(t, err)
	}
	n.Launch = func(cmd *exec.Cmd) error {
		cmd.Dir, cmd.SysProcAttr.Credential = "/", &syscall.Credential{Uid: service, Gid: service}
		return cmd.Start()
	}
	n.StartReady()
	n.Run("topic", "create", "orders")
	backup := filepath.Join(t.TempDir(), "backup") // readable by root alone
	n.Run("cluster", "backup", backup)
	for _, command := range [][]string{{"restore", backup}, {"restore", "--in-place"}, {"restore", "--from-database"}, {"restore", "--from-folders"}} {
		must.NoError(t, n.Stop())
		n.Run(append(append([]string{"cluster"}, command...), "--data-dir", n.Dir, "--yes")...)
		err := filepath.Walk(n.Dir, func(path string, info fs.FileInfo, err error) error {
			if err == nil && info.Sys().(*syscall.Stat_t).Uid != service {
				t.Errorf("after %v, %s does not belong to the service", command, path)
			}
			return err
		})
		must.NoError(t, err)
		if n.StartReady(); !strings.Contains(n.Run("topic", "list"), "orders") {
			t.Fatalf("after %v, the topic is missing", command)
		}
	}
}
