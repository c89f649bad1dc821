//go:build kafka

package spring

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

// Application is the running Spring Boot application. As the group "copier", it copies the topic "in" to "out".
type Application struct {
	*process.Process
	// Input takes lines, which the application writes to the topic "own".
	Input io.Writer
}

// Start runs the application until the test ends.
func Start(t *testing.T, address string) *Application {
	dir := os.Getenv("TIDEMARK_SPRING_APP")
	if dir == "" {
		t.Fatal("TIDEMARK_SPRING_APP is not set: run make spring")
	}
	a := &Application{}
	a.Process = &process.Process{
		Bin: "java", LogFile: filepath.Join(t.ArtifactDir(), "application.log"),
		Args: []string{
			"-Xmx256m", "-XX:TieredStopAtLevel=1", "-cp", dir + "/classes:" + dir + "/libs/*", "app.Application",
			"--spring.kafka.bootstrap-servers=" + address, "--spring.kafka.producer.transaction-id-prefix=tx-",
			"--spring.kafka.consumer.isolation-level=read_committed", "--spring.kafka.consumer.auto-offset-reset=earliest",
		},
		Launch: func(cmd *exec.Cmd) (err error) {
			a.Input, err = cmd.StdinPipe()
			if err != nil {
				return err
			}
			return cmd.Start()
		},
	}
	must.NoError(t, a.Start())
	t.Cleanup(func() {
		a.End(syscall.SIGKILL)
		if t.Failed() {
			t.Logf("the application's log ends:\n%s", a.LogEnd(4000))
		}
	})
	return a
}
