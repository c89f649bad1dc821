package manual

import (
	"fmt"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/must"
)

const timeout = time.Minute

// repeatAfter is the pause before a command runs again. Each run starts a process.
const repeatAfter = 250 * time.Millisecond

// wayBackPage is left to TestWayBack, because only Apache Kafka can follow the guest of its return.
const wayBackPage = "docs/way-back.md"

// TestRunbooks runs each page's commands from top to bottom. With -v it prints their full output.
func TestRunbooks(t *testing.T) {
	required := []string{"tutorial.md", "install.md", "standby.md", "failover.md", "switchover.md", "return.md", "vault.md",
		"cluster.md", "production.md", "archive.md"}
	for _, page := range files(t, "docs", ".md") {
		steps := parseSteps(read(t, page))
		if len(steps) == 0 || page == wayBackPage {
			continue
		}
		required = slices.DeleteFunc(required, func(name string) bool { return page == "docs/"+name })
		t.Run(path.Base(page), func(t *testing.T) {
			t.Parallel()
			if strings.Contains(read(t, page), "$ kcat ") {
				tier.Needs(t, "kcat")
			}
			site := newSite(t)
			for _, s := range steps {
				t.Logf("%s:%d: %s%s", page, s.line, s.file, s.command)
				if s.file != "" {
					site.configs[s.file] = strings.Join(s.text, "\n") + "\n"
					continue
				}
				site.host(s.host).run(s)
			}
		})
	}
	if len(required) > 0 {
		t.Errorf("no commands found in %v", required)
	}
}

// readOnly matches commands that an operator repeats until they show the expected state.
var readOnly = regexp.MustCompile(`^tidemark (events|\w+ (status|list|describe|groups|check|verify|preview))\b|--dry-run|mirror history \w+$`)

func (h *host) run(s *step) {
	t := h.site.t
	for name, text := range h.site.configs {
		must.NoError(t, os.WriteFile(h.localize(name), []byte(h.localize(text)), 0o600))
	}
	command := h.localize(s.command)
	switch words := strings.Fields(command); {
	case strings.HasPrefix(command, "tidemark serve"), strings.HasPrefix(command, "tidemark standby"):
		h.serve(words[1:])
	case words[0] == "start-kafka":
		h.serveAsKafka(words[1:])
	case command == "systemctl stop tidemark":
		h.node.End(syscall.SIGTERM)
	case command == "systemctl start tidemark", command == "systemctl enable --now tidemark":
		h.serve(h.unitArgs("tidemark"))
	case command == "systemctl restart tidemark":
		h.node.End(syscall.SIGTERM)
		h.serve(h.unitArgs("tidemark"))
	case command == "start-again":
		h.start()
	case command == "secured-source":
		h.startSecuredSource()
	case command == "clean-check":
		h.awaitCleanCheck()
	case strings.HasPrefix(command, "systemctl start tidemark-archive-"):
		h.runArchiveJob(words[2])
	case command == "crash":
		h.node.End(syscall.SIGKILL)
	case words[0] == "export":
		h.env = append(h.env, words[1:]...)
	case words[0] == "produce":
		h.produce(words[1], number(t, words[2]))
	case words[0] == "consume":
		h.consume(words[1], number(t, words[2]))
	case words[0] == "commit":
		h.commit(words[1], words[2], number(t, words[3]))
	case words[0] == "process":
		h.process(words[1], words[2], words[3], number(t, words[4]))
	case words[0] == "processed":
		h.requireProcessed(words[1], words[2])
	case words[0] == "in-sync":
		h.awaitInSync(number(t, words[1]))
	case readOnly.MatchString(command):
		await.NoErrorEvery(t, repeatAfter, timeout, s.command, func() error { return h.expect(command, s.text) })
	default:
		must.NoError(t, h.expect(command, s.text))
	}
}

// unitArgs returns the arguments of a packaged unit, with the values of its environment file.
func (h *host) unitArgs(service string) []string {
	setting := func(file, key string) string {
		text, err := os.ReadFile(file)
		must.NoError(h.site.t, err)
		_, rest, _ := strings.Cut("\n"+string(text), "\n"+key+"=")
		value, _, _ := strings.Cut(rest, "\n")
		return value
	}
	unit := "../../deploy/package/" + service + ".service"
	environment := h.localize(strings.TrimPrefix(setting(unit, "EnvironmentFile"), "-"))
	command := os.Expand(h.localize(setting(unit, "ExecStart")), func(name string) string { return setting(environment, name) })
	return strings.Fields(command)[1:]
}

// expect runs a shell command and checks its output and exit code: 0, or N after "# exits N".
func (h *host) expect(command string, lines []string) error {
	want := 0
	if _, code, ok := strings.Cut(command, "# exits "); ok {
		want = number(h.site.t, code)
	}
	output, code := h.shell(command)
	if code != want {
		return fmt.Errorf("exit code %d, want %d:\n%s", code, want, output)
	}
	if err := matchOutput(lines, output, h.site.ids); err != nil {
		return fmt.Errorf("%w in:\n%s", err, output)
	}
	h.site.t.Logf("\n%s", output)
	return nil
}
