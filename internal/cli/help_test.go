package cli

import (
	"os"
	"strings"
	"testing"
)

func TestTopLevelHelpFitsOneScreen(t *testing.T) {
	t.Setenv("COLUMNS", "80")
	_, out, _ := command(t, "", "--help")
	if lines := strings.Count(out, "\n"); lines > 40 || !strings.Contains(out, "Disaster recovery:\n  mirror ") {
		t.Errorf("want sections in at most 40 lines, got %d lines:\n%s", lines, out)
	}
}

func TestHelpExamplesParse(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, name := range []string{"server.properties", "client.properties", "admin.properties", "metadata.backup"} {
		if err := os.WriteFile(name, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for path, examples := range helpExamples {
		_, help, _ := command(t, "", strings.Fields(path+" --help")...)
		for _, args := range examples {
			line := path + " " + args
			if !strings.Contains(help, "tidemark "+line+"\n") {
				t.Errorf("the help does not show %q:\n%s", line, help)
			}
			// With --help, the arguments are parsed but the command does not run.
			if code, _, errOut := command(t, "", strings.Fields(line+" --help")...); code != exitDone {
				t.Errorf("tidemark %s: %s", line, errOut)
			}
		}
	}
}
