package source

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestACLRangesFollowTheMetadataVersion(t *testing.T) {
	for _, c := range []struct {
		supported, finalized int16
		want                 aclRanges
	}{
		{30, 30, aclRanges{}},
		{33, 31, aclRanges{enforced: true}},
		{33, 32, aclRanges{enforced: true, creatable: true}},
	} {
		const name = "metadata.version"
		got := aclRangesOf(&kmsg.ApiVersionsResponse{
			SupportedFeatures: []kmsg.ApiVersionsResponseSupportedFeature{{Name: name, MaxVersion: c.supported}},
			FinalizedFeatures: []kmsg.ApiVersionsResponseFinalizedFeature{{Name: name, MaxVersionLevel: c.finalized}},
		})
		if got != c.want {
			t.Errorf("level %d of %d: %+v", c.finalized, c.supported, got)
		}
	}
}
