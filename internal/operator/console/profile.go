package console

import (
	"fmt"
	"net/http"
	"net/http/pprof"
)

// profile serves a Go runtime profile. It leaves out pprof's cmdline, which can hold passwords.
func (s *Server) profile(w http.ResponseWriter, r *http.Request) error {
	if !s.access.Profiling || s.access.Tokens == nil {
		return fmt.Errorf("%w: profiles need http.pprof.enable=true and http.token.file", errNotFound)
	}
	switch name := r.PathValue("profile"); name {
	case "profile":
		pprof.Profile(w, r)
	case "trace":
		pprof.Trace(w, r)
	case "heap", "allocs", "goroutine":
		pprof.Handler(name).ServeHTTP(w, r)
	default:
		return fmt.Errorf("%w: profile %q: want profile, trace, heap, allocs or goroutine", errNotFound, name)
	}
	return nil
}
