package guest

import "testing"

func TestOnlyANewerKafkaWithNewerRequestsIsRejected(t *testing.T) {
	for _, c := range []struct {
		metadataVersion, fetch int16
		fails                  bool
	}{{33, 18, false}, {33, 19, false}, {34, 18, false}, {34, 19, true}} {
		if err := checkVersions(c.metadataVersion, map[string][2]int16{"Fetch": {4, c.fetch}}); (err != nil) != c.fails {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
