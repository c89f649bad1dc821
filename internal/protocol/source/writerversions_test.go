package source

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestWriterNegotiatesVersions(t *testing.T) {
	const none = -1
	for _, c := range []struct {
		key   kmsg.Key
		offer versionRange
		want  int16
	}{
		{kmsg.Produce, versionRange{0, 13}, 9},
		{kmsg.Produce, versionRange{0, 7}, 7},
		{kmsg.Produce, versionRange{0, 6}, none},
		{kmsg.Produce, versionRange{10, 13}, none},
		{kmsg.InitProducerID, versionRange{0, 3}, 3},
		{kmsg.EndTxn, versionRange{0, 5}, 3},
		{kmsg.DeleteTopics, versionRange{0, 5}, none},
	} {
		got, err := writerVersion(&conn{versions: versionTable{int16(c.key): c.offer}}, c.key)
		if errors.Is(err, ErrTooOld) {
			got = none
		}
		if got != c.want {
			t.Errorf("%s in %s: got %d (%v), want %d", c.key.Name(), c.offer, got, err, c.want)
		}
	}
	if _, err := writerVersion(&conn{}, kmsg.DescribeProducers); !errors.Is(err, ErrTooOld) {
		t.Errorf("an API that is not offered: %v", err)
	}
}
