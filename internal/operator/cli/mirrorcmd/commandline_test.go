package mirrorcmd

import "testing"

func TestCommandLineQuotesWhatUsersHaveNamed(t *testing.T) {
	got := commandLine("mirror", "restore", "dr").flag("--group", "it's $(x)", "-g").flag("--prefix", "").toggle("--acls", false).toggle("--to-source", true).String()
	if want := `tidemark mirror restore dr --group 'it'\''s $(x)' --group=-g --to-source`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
