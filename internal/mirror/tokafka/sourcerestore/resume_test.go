package sourcerestore

import (
	"testing"

	"tidemark/internal/core/meta"
)

func TestOnlyASpoiledCopyStartsOver(t *testing.T) {
	for _, c := range []struct {
		code, text string
		want       meta.ReturnPhase
	}{
		{meta.HaltInterference, "any text", meta.ReturnSaving},
		{meta.HaltReplaced, "any text", meta.ReturnSaving},
		{meta.HaltRefused, "the policy of topic RETURN_MISMATCH says no", meta.ReturnCopying},
	} {
		ret := &meta.Return{Phase: meta.ReturnCopying, Halted: c.text, HaltCode: c.code, ToSource: &meta.ToSource{}}
		ClearHalt(ret)
		if ret.Phase != c.want || ret.Halted != "" || ret.HaltCode != "" {
			t.Errorf("%q %q: resumes as %+v, want the phase %s", c.code, c.text, ret, c.want)
		}
	}
}
