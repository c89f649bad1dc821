//go:build deploy

package deploy_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

func TestInstallFromClone(t *testing.T) {
	repository, err := filepath.Abs(root)
	must.NoError(t, err)
	clone, prefix := t.TempDir(), filepath.Join(t.TempDir(), "with space")
	run(t, "git", "clone", "-q", "--depth=1", "file://"+repository, clone)
	run(t, "make", "-C", clone, "install", "PREFIX="+prefix)
	must.NoError(t, os.RemoveAll(clone))
	t.Setenv("PATH", prefix+"/bin:"+os.Getenv("PATH"))
	script := `. "$0/share/bash-completion/completions/tidemark"; complete -p tidemark >/dev/null && COMP_LINE=$1 tidemark`
	for line, want := range map[string]string{"tidemark mirror failo": "failover\n", "tidemark mirror failover m --consi": "--consistent\n"} {
		if got := run(t, "bash", "-c", script, prefix, line); got != want {
			t.Errorf("%s completes to %q", line, got)
		}
	}
}

func TestPackages(t *testing.T) {
	dist := t.TempDir()
	run(t, "make", "-C", root, "dist", "DIST="+dist, "PLATFORMS=linux/"+runtime.GOARCH)
	for command, want := range map[string]string{
		"sha256sum -c SHA256SUMS | grep -c OK":                                            "3\n",
		"tar xzf *.tar.gz && */tidemark --help":                                           "mirror",
		"rpm -qp --configfiles *.rpm":                                                     "/etc/tidemark/server.properties",
		"tar xzf *.tar.gz && */tidemark --version | grep -cE '^[0-9]+[.][0-9]+[.][0-9]+'": "1\n",
		"tar xzf *.tar.gz && cat */THIRD-PARTY-LICENSES":                                  "go.etcd.io/etcd/server/v3",
		"rpm -qpl *.rpm":                             "/usr/share/doc/tidemark/THIRD-PARTY-LICENSES",
		"rpm -qp --scripts *.rpm":                    "useradd",
		"rpm -qplv *.rpm | grep /usr/bin/tidemark$ ": "-rwxr-xr-x",
	} {
		if got := run(t, "sh", "-c", `cd "$0" && `+command, dist); !strings.Contains(got, want) {
			t.Errorf("%s: no %q in %q", command, want, got)
		}
	}
	t.Run("deb", func(t *testing.T) { installDeb(t, dist) })
}

func installDeb(t *testing.T, dist string) {
	if os.Getenv("TIDEMARK_INSTALL_DEB") == "" {
		t.Skip("installs a package as root: set TIDEMARK_INSTALL_DEB=1 on a disposable machine")
	}
	for _, path := range []string{"/usr/bin/tidemark", "/etc/tidemark", "/var/lib/tidemark"} {
		if _, err := os.Stat(path); err == nil {
			t.Fatalf("%s exists, and this test would delete it", path)
		}
	}
	t.Cleanup(func() {
		run(t, "sh", "-c", "dpkg --purge tidemark && rm -rf /etc/tidemark /var/lib/tidemark && userdel tidemark")
	})
	install := func() { run(t, "sh", "-c", `dpkg -i "$0"/*.deb`, dist) }
	install()
	const unit = "/usr/lib/systemd/system/tidemark.service"
	run(t, "sh", "-c", "systemd-analyze verify /usr/lib/systemd/system/tidemark*")
	run(t, "systemd-analyze", "security", "--offline=true", "--threshold=20", unit)

	const tokenFile = "/etc/tidemark/admin.token"
	n := process.NewNode(t, "")
	run(t, "sed", "-i", "-e", "s/127.0.0.1:9092$/"+n.Addr+"/", "-e", "s/127.0.0.1:9644$/"+n.HTTP+"/", "/etc/tidemark/server.properties")
	token := read(t, tokenFile)
	if install(); read(t, tokenFile) != token {
		t.Error("an upgrade replaced the token")
	}
	command := strings.Fields(regexp.MustCompile(`ExecStart=(.*) \$NODE_FLAGS`).FindStringSubmatch(read(t, unit))[1])
	data, err := os.Stat("/var/lib/tidemark")
	must.NoError(t, err)
	owner := data.Sys().(*syscall.Stat_t)
	if owner.Uid == 0 || data.Mode().Perm() != 0o700 {
		t.Fatalf("the data directory has owner %d and mode %s", owner.Uid, data.Mode())
	}
	n.Bin, n.Args, n.Env = command[0], command[1:], []string{"TIDEMARK_TOKEN_FILE=" + tokenFile}
	n.Launch = func(cmd *exec.Cmd) error {
		cmd.Dir, cmd.Env, cmd.SysProcAttr.Credential = "/", []string{}, &syscall.Credential{Uid: owner.Uid, Gid: owner.Gid}
		return cmd.Start()
	}
	n.MustStart()
	awaitProtected(t, n)
	failOver(t, n, mirrorSource(t, n))
	n.End(syscall.SIGTERM)
	run(t, "dpkg", "--purge", "tidemark")
	if _, err := os.Stat("/var/lib/tidemark/orders-0"); err != nil {
		t.Errorf("removing the package lost data: %v", err)
	}
}
