package metasync

import (
	"context"
	"slices"
	"testing"

	"tidemark/internal/protocol/source"
)

func TestSlowAddressGetsASecondProbe(t *testing.T) {
	slow, refused := source.ErrTimeout, source.ErrUnreachable
	for name, c := range map[string]struct {
		failing         bool
		probes, reports []error
	}{
		"slow":         {false, []error{slow, nil}, []error{nil, nil}},
		"silent":       {false, []error{slow, slow}, []error{nil, slow}},
		"still silent": {true, []error{slow}, []error{slow}},
		"refused":      {false, []error{refused}, []error{refused}},
	} {
		var reports []error
		probe := func(context.Context) (err error) {
			err, c.probes = c.probes[0], c.probes[1:]
			return err
		}
		_ = probeBootstrap(t.Context(), probe, c.failing, func(err error) { reports = append(reports, err) })
		if !slices.Equal(reports, c.reports) {
			t.Errorf("%s: reported %v, want %v", name, reports, c.reports)
		}
	}
}
