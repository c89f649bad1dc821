//go:build vm

package vm_test

import (
	"context"
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/ports"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

const (
	root = "../../.."
	// outside is the address at which the guest reaches the forwarded ports. It can reach nothing else.
	outside     = "10.0.2.100"
	stepTimeout = 15 * time.Minute
)

// machine is a Debian guest with one emulated processor.
type machine struct {
	t    *testing.T
	qemu *process.Process
	ssh  []string
}

func run(t *testing.T, name string, args ...string) {
	t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %v: %v\n%s", name, args, err, out)
	}
}

// boot starts a guest on a fresh disk, with files at /srv/test. forwards maps ports of outside to addresses here.
func boot(t *testing.T, files string, forwards map[int]string) *machine {
	cache, err := filepath.Abs(root + "/.cache/guest")
	must.NoError(t, err)
	dir, port := t.TempDir(), fmt.Sprint(ports.Free(t))
	run(t, "./build-disk", cache)
	run(t, "qemu-img", "create", "-f", "qcow2", "-F", "raw", "-b", cache+"/disk", dir+"/disk")
	run(t, "mkfs.ext4", "-d", files, dir+"/files", "1G")
	run(t, "ssh-keygen", "-t", "ed25519", "-N", "", "-f", dir+"/key")
	key, err := os.ReadFile(dir + "/key.pub")
	must.NoError(t, err)
	network := "user,model=virtio-net-pci,restrict=on,ipv6=off,hostfwd=tcp:127.0.0.1:" + port + "-:22"
	for from, to := range forwards {
		network += fmt.Sprintf(",guestfwd=tcp:%s:%d-cmd:socat -lf /dev/null - TCP:%s", outside, from, to)
	}
	m := &machine{t: t, ssh: []string{
		"-F", "none", "-i", dir + "/key", "-p", port, "-oBatchMode=yes", "-oConnectTimeout=30", "-oLogLevel=error",
		"-oIdentitiesOnly=yes", "-oStrictHostKeyChecking=accept-new", "-oUserKnownHostsFile=" + dir + "/hosts",
		"root@127.0.0.1", "bash",
	}}
	m.qemu = &process.Process{Bin: "qemu-system-x86_64", LogFile: dir + "/console", Args: []string{
		"-accel", "tcg", "-cpu", "Westmere", "-smp", "1", "-m", "3G", "-nodefaults", "-display", "none",
		"-serial", "stdio", "-nic", network, "-device", "virtio-rng-pci",
		"-drive", "if=virtio,file=" + dir + "/disk", "-drive", "if=virtio,format=raw,readonly=on,file=" + dir + "/files",
		"-kernel", cache + "/kernel", "-initrd", cache + "/initrd",
		"-append", "root=/dev/vda rw console=ttyS0 quiet no_timer_check mitigations=off " +
			"norandmaps " + // QEMU would translate the libraries again for each process
			"systemd.ssh_auto=no " +
			"systemd.mount-extra=/dev/vdb:/srv/test:ext4:ro " +
			"systemd.set_credential_binary=ssh.authorized_keys.root:" + base64.StdEncoding.EncodeToString(key),
	}}
	t.Cleanup(func() {
		if t.Failed() {
			journal, _ := m.try("journalctl -n 60 --no-pager")
			t.Logf("console:\n%s\njournal:\n%s", m.qemu.LogEnd(2000), journal)
		}
		m.cutPower()
	})
	m.powerOn()
	m.do("speed_up_logins")
	return m
}

func (m *machine) powerOn() {
	must.NoError(m.t, m.qemu.Start())
	await.NoErrorEvery(m.t, time.Second, stepTimeout, "the guest boots", func() error {
		if !m.qemu.Running() {
			m.t.Fatal("QEMU has exited")
		}
		_, err := m.try("true")
		return err
	})
}

// cutPower loses the guest's page cache. What the guest had sent to its disk survives, even without a flush.
func (m *machine) cutPower() { m.qemu.End(syscall.SIGKILL) }

// try runs a command as root, with the functions of testdata/guest.
func (m *machine) try(command string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), stepTimeout)
	defer cancel()
	var script, stderr strings.Builder
	for _, name := range []string{"site", "packages", "containers"} {
		text, err := os.ReadFile("testdata/guest/" + name + ".sh")
		must.NoError(m.t, err)
		script.Write(text)
	}
	cmd := exec.CommandContext(ctx, "ssh", m.ssh...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(script.String()+"{ "+command+"; } </dev/null\n"), &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", command, err, out, &stderr)
	}
	return string(out), err
}

// do runs steps that must succeed, and returns the last one's output.
func (m *machine) do(steps ...string) (out string) {
	m.t.Helper()
	for _, step := range steps {
		began := time.Now()
		var err error
		out, err = m.try(step)
		must.NoError(m.t, err)
		m.t.Logf("%s: %s", step, time.Since(began).Round(time.Second))
	}
	return out
}
