//go:build kafka

package manual

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
)

// TestWayBack runs a page like TestRunbooks, but its host kafka is a broker of Apache Kafka.
func TestWayBack(t *testing.T) {
	steps := parseSteps(read(t, wayBackPage))
	if !slices.ContainsFunc(steps, func(s *step) bool { return strings.Contains(s.command, " --plan ") }) {
		t.Fatalf("%s does not run the previewed plan", wayBackPage)
	}
	kafka := cluster.Start(t, cluster.Options{})
	site := newSite(t)
	site.addresses["kafka.example:9092"] = kafka.Bootstrap()
	must.NoError(t, os.Symlink(kafka.Node(1).PropsFile(), filepath.Join(site.host("kafka").dir, "server.properties")))
	for _, s := range steps {
		t.Logf("%s:%d: %s", wayBackPage, s.line, s.command)
		switch {
		case s.host == "kafka" && s.command == "crash":
			kafka.KillAll()
		case s.host == "kafka" && s.command == "start-again":
			kafka.RestartAll()
		default:
			site.host(s.host).run(s)
		}
	}
}
