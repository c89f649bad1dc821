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

func TestEveryCommandIsInASection(t *testing.T) {
	for path := range helpSections {
		if _, help, _ := command(t, "", strings.Fields(path+" --help-all")...); strings.Contains(help, "Commands:") {
			t.Errorf("tidemark %s has commands outside its sections:\n%s", path, help)
		}
	}
}

func TestNoSectionOfTheHelpIsEmpty(t *testing.T) {
	for path, sections := range helpSections {
		_, help, _ := command(t, "", strings.Fields(path+" --help")...)
		for _, section := range sections {
			_, rest, isListed := strings.Cut(help, section.title+"\n")
			if isListed && !strings.HasPrefix(rest, "  ") {
				t.Errorf("tidemark %s --help has no command under %q", path, section.title)
			}
		}
	}
}

func TestVersionIsAFlagAndACommand(t *testing.T) {
	_, flag, _ := command(t, "", "--version")
	if code, out, _ := command(t, "", "version"); code != exitDone || out != flag {
		t.Errorf("the command exits %d and prints %q; the flag prints %q", code, out, flag)
	}
}

func TestAdviceInAnErrorKeepsTheAPIAddress(t *testing.T) {
	_, _, said := command(t, "", "mirror", "restore", "dr", "--prefix", "old.", "--api", "http://127.0.0.1:1")
	if want := "`tidemark mirror history dr --api http://127.0.0.1:1`"; !strings.Contains(said, want) {
		t.Errorf("got %q, want %s", said, want)
	}
}

func TestRareCommandsAreListedOnlyByHelpAll(t *testing.T) {
	for path, names := range rareCommands {
		_, short, _ := command(t, "", strings.Fields(path+" --help")...)
		code, all, _ := command(t, "", strings.Fields(path+" --help-all")...)
		for name := range strings.FieldsSeq(names) {
			row := "\n  " + strings.TrimSpace(path+" "+name) + " "
			if code != exitDone || strings.Contains(short, row) || !strings.Contains(all, row) {
				t.Errorf("%q: exit %d, --help:\n%s--help-all:\n%s", row, code, short, all)
			}
		}
	}
}

func TestTheFlagsOfTheOtherAddressAreHiddenAndRejected(t *testing.T) {
	t.Setenv("TIDEMARK_BOOTSTRAP", "other:9092")
	for path, want := range map[string][2]bool{ // --api and --bootstrap
		"mirror failover": {true, false}, "topic list": {false, true}, "user import": {true, false}, "vault replay": {true, true},
	} {
		_, help, _ := command(t, "", strings.Fields(path+" --help")...)
		if got := [2]bool{strings.Contains(help, "--api="), strings.Contains(help, "--bootstrap=")}; got != want {
			t.Errorf("the help of %s:\n%s", path, help)
		}
	}
	const rejection = "unknown flag --bootstrap for mirror list"
	invalid := []string{"mirror", "list", "--api", "no address"}
	if _, _, said := command(t, "", invalid...); strings.Contains(said, rejection) {
		t.Errorf("a variable is rejected: %s", said)
	}
	if _, _, said := command(t, "", append(invalid, "--bootstrap", "other:9092")...); !strings.Contains(said, rejection) {
		t.Errorf("not rejected: %s", said)
	}
}
