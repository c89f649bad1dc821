package embed

import (
	"net/netip"
	"testing"
)

func TestAChosenPortIsNotEphemeral(t *testing.T) {
	const firstEphemeral = 32768 // Linux's default, and below that of other systems
	at, err := address("127.0.0.1", 0)
	if err != nil {
		t.Fatal(err)
	}
	if port := netip.MustParseAddrPort(at).Port(); port == 0 || port >= firstEphemeral {
		t.Errorf("chose %s", at)
	}
}
