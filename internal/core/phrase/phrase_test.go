package phrase

import "testing"

func TestNames(t *testing.T) {
	if got, want := Names([]string{"g", "f", "e", "d", "c", "b", "b", "a\x1b"}), `"a\x1b", b, c, d, e and 2 more`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
