package kernel

import (
	"strings"

	"tidemark/internal/base/probe"
)

// CodeProbe begins the name of a probe that stands in the product (package probe).
const CodeProbe = "code: "

// CodeProbes lists the probes in the product: those of mirroring, or all the others.
func CodeProbes(ofMirroring bool) []string {
	var out []string
	for _, name := range probe.Names() {
		if strings.HasPrefix(name, "mirror: ") == ofMirroring {
			out = append(out, CodeProbe+name)
		}
	}
	return out
}
