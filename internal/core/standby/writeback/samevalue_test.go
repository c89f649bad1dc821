package writeback

import "testing"

// A return waits until Kafka describes a value that it has set.
func TestAValueIsAppliedInKafkasNotation(t *testing.T) {
	for _, c := range []struct {
		set, described string
		want           bool
	}{
		{"delete, delete", "delete", true},
		{"compact,delete,compact", "compact,delete", true},
		{".5f", "0.5", true},
		{"1", "1.0", true},
		{"compact,delete", "delete", false},
		{"", "delete", false},
	} {
		if got := IsApplied(&c.described, &c.set); got != c.want {
			t.Errorf("%q, described as %q: got %t", c.set, c.described, got)
		}
	}
}
