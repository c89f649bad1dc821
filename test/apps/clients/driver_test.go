//go:build kafka

package clients

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
)

const (
	java44     = "java44"
	java39     = "java39"
	librdkafka = "librdkafka"
	franz      = "franz"
	sarama     = "sarama"

	// Only TestReleases runs these.
	java28        = "java28"
	librdkafka19  = "librdkafka19"
	librdkafka23  = "librdkafka23"
	librdkafka26  = "librdkafka26"
	kafkaPython20 = "kafkapython20"
	kafkaPython   = "kafkapython"
	aiokafka      = "aiokafka"
	kafkaGo       = "kafkago"
	kafkaJS       = "kafkajs"
)

var libraries = []string{java44, java39, librdkafka, franz, sarama}

// driver is the process that runs one library's clients.
type driver struct {
	requests io.Writer
	apps     sync.Map // *app by name
	kill     func()
}

// quickStart suits a short test. Such a JVM has no fast code for TLS.
const quickStart = "-XX:TieredStopAtLevel=1"

func driverCommand(t *testing.T, library string) []string {
	dir := os.Getenv("TIDEMARK_CLIENT_DRIVERS")
	if dir == "" {
		t.Fatal("TIDEMARK_CLIENT_DRIVERS is not set: run `make clients`")
	}
	jars := cluster.Libs(t)
	python := filepath.Join(dir, "venv/bin/python")
	oldPython := filepath.Join(dir, librdkafka19, "bin/python")
	withRelease := []string{"env", "PYTHONPATH=" + filepath.Join(dir, library)}
	switch library {
	case librdkafka:
		return []string{python, "drivers/python/driver.py"}
	case librdkafka19:
		return []string{oldPython, "drivers/python/driver.py"}
	case librdkafka23, librdkafka26:
		return append(withRelease, oldPython, "drivers/python/driver.py")
	case kafkaPython20:
		return append(withRelease, oldPython, "drivers/python/pure.py", library)
	case kafkaPython, aiokafka:
		return append(withRelease, python, "drivers/python/pure.py", library)
	case franz, sarama, kafkaGo:
		return []string{filepath.Join(dir, "golang"), library}
	case kafkaJS:
		return []string{"node", "drivers/js/driver.mjs", filepath.Join(jars, "../js")}
	case java28:
		jars = filepath.Join(jars, "../2.8")
	case java39:
		jars = filepath.Join(jars, "../3.9")
	}
	return []string{"java", "-Xmx256m", quickStart, "-XX:+UseSerialGC", "-Djava.io.tmpdir=" + t.TempDir(),
		"-Dorg.slf4j.simpleLogger.showDateTime=true", "-Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss.SSS",
		"-cp", filepath.Join(dir, "classes") + ":" + filepath.Join(jars, "*"), "Driver"}
}

// startDriver runs a driver until the test ends. The library's own log goes to logDir.
func startDriver(t *testing.T, library, logDir string, args ...string) *driver {
	return runDriver(t, library, logDir, append(driverCommand(t, library), args...))
}

func runDriver(t *testing.T, library, logDir string, command []string) *driver {
	cmd := exec.Command(command[0], command[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	log, err := os.Create(filepath.Join(logDir, library+".log"))
	must.NoError(t, err)
	defer log.Close()
	cmd.Stderr = log
	requests, err := cmd.StdinPipe()
	must.NoError(t, err)
	events, err := cmd.StdoutPipe()
	must.NoError(t, err)
	must.NoError(t, cmd.Start())
	d := &driver{requests: requests}
	var reading sync.WaitGroup
	reading.Go(func() { d.dispatch(events) })
	d.kill = sync.OnceFunc(func() {
		_ = cmd.Process.Kill()
		reading.Wait()
		_ = cmd.Wait()
	})
	t.Cleanup(d.kill)
	return d
}

func (d *driver) dispatch(events io.Reader) {
	for lines := bufio.NewScanner(events); lines.Scan(); {
		name, rest, _ := strings.Cut(lines.Text(), " ")
		event, rest, _ := strings.Cut(rest, " ")
		if a, ok := d.apps.Load(name); ok {
			a.(*app).receive(event, rest)
		}
	}
}

// request sends one line. If the driver has died, its applications stop making progress, which the test reports.
func (d *driver) request(words ...any) { _, _ = fmt.Fprintln(d.requests, words...) }
