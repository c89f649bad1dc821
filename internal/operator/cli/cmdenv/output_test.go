package cmdenv

import (
	"bytes"
	"strings"
	"testing"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"
)

// TestConfirm asks on a terminal and does nothing without the right word.
func TestConfirm(t *testing.T) {
	f := func(typed string, wantErr bool) {
		t.Helper()
		var errOut bytes.Buffer
		err := Confirm(Streams{In: strings.NewReader(typed), Err: &errOut, InTerminal: true}, false, "This is serious.", "prod")
		if (err != nil) != wantErr || !strings.Contains(errOut.String(), "This is serious.") {
			t.Errorf("typed %q: %v, asked %q", typed, err, errOut.String())
		}
	}
	f("prod\n", false)
	f("prod", false)
	f("no\n", true)
	f("\n", true)
	f("", true)
}

// TestProgressText says how far, how fast, and how long to go.
func TestProgressText(t *testing.T) {
	f := func(done, total int64, want string) {
		t.Helper()
		if got := progressText("verify", done, total, 1e9); got != want {
			t.Errorf("said %q, want %q", got, want)
		}
	}
	f(512, 0, "verify: 512 B, 512 B/s")
	f(1<<20, 4<<20, "verify: 1.0 MiB of 4.0 MiB (25%), 1.0 MiB/s, 3s to go")
	f(4<<20, 4<<20, "verify: 4.0 MiB of 4.0 MiB (100%), 4.0 MiB/s")
}

// TestYAMLHasJSONsNames prints the same value in both formats.
func TestYAMLHasJSONsNames(t *testing.T) {
	type topicRow struct {
		Name       string `json:"name"`
		ID         string `json:"id"`
		Partitions int    `json:"partitions"`
		Internal   bool   `json:"internal"`
	}
	var out bytes.Buffer
	rows := []topicRow{{Name: "orders", ID: "x", Partitions: 3}}
	if err := (Target{Output: "yaml"}).Print(&out, rows, nil); err != nil {
		t.Fatal(err)
	}
	if want := "- name: orders\n  id: x\n  partitions: 3\n  internal: false\n"; out.String() != want {
		t.Errorf("printed\n%swant\n%s", out.String(), want)
	}
}

func FuzzYAMLKeepsText(f *testing.F) {
	for _, text := range []string{
		"", "plain", "g\x1b[31m\r\a", "\x7f", "\u009b", "a\u0085b", "a\u202eb", "a\u2028b", "\ufeff", "\uffff",
		" a\n\tb\n", "12", "null", "<<", "a: b", `\u202e`, "😀", strings.Repeat("long ", 300),
	} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		var out bytes.Buffer
		if err := (Target{Output: "yaml"}).Print(Safe(&out), map[string][]string{text: {text}}, nil); err != nil {
			t.Fatal(err)
		}
		var back map[string][]any
		err := yaml.Unmarshal(out.Bytes(), &back)
		if err != nil || utf8.ValidString(text) && (len(back[text]) != 1 || back[text][0] != text) {
			t.Errorf("%q is read back as %q: %v", &out, back, err)
		}
	})
}

func TestYAMLQuotesWhatOlderParsersTakeForOtherTypes(t *testing.T) {
	var out bytes.Buffer
	values := []any{"no", "On", "1:30", "=", int64(1) << 62, nil, []int{}}
	if err := (Target{Output: "yaml"}).Print(&out, values, nil); err != nil {
		t.Fatal(err)
	}
	if want := "- \"no\"\n- \"On\"\n- \"1:30\"\n- \"=\"\n- 4611686018427387904\n- null\n- []\n"; out.String() != want {
		t.Errorf("printed\n%swant\n%s", &out, want)
	}
}
