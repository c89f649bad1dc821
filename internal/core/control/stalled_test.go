package control

import "testing"

func TestAWithdrawalMustKeepMorePartitionsWritable(t *testing.T) {
	for name, c := range map[string]struct {
		Withdrawal
		halted, want bool
	}{
		"slow syncs":                       {Withdrawal{}, false, false},
		"slow syncs, and it is needed":     {Withdrawal{Needed: 3}, false, false},
		"a hung disk":                      {Withdrawal{Freed: 3}, true, true},
		"a hung disk with single replicas": {Withdrawal{}, true, true},
		"a hung member of the quorum":      {Withdrawal{}, true, true},
		"the same, and it is needed":       {Withdrawal{Needed: 1}, true, false},
		"the smaller of two disks hangs":   {Withdrawal{Freed: 2, Needed: 2}, true, false},
		"the larger of two disks hangs":    {Withdrawal{Freed: 3, Needed: 2}, true, true},
	} {
		if got := c.Helps(c.halted); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}
