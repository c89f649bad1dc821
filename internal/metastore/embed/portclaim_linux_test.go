package embed

import "testing"

func TestAPickedPortIsNotPickedAgain(t *testing.T) {
	picked := map[string]bool{}
	for range 300 { // without claims, two of them are the same in 998 runs of 1,000
		at, err := address("127.0.0.1", 0)
		if err != nil || picked[at] {
			t.Fatalf("picked %s: %v", at, err)
		}
		picked[at] = true
	}
}
