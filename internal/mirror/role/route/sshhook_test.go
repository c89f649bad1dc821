package route

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
)

// silentSSH stands in for ssh. The balancer lb2 is silent, so a connection to it takes the whole ConnectTimeout.
const silentSSH = `#!/bin/sh
while [ "$1" != -- ]; do
  case $1 in ConnectTimeout=*) seconds=${1#*=} ;; esac
  shift
done
[ "$2" = lb2 ] || exit 0
sleep "$seconds"
echo "Connection timed out" >&2
exit 255
`

func TestTheShippedHookNamesASilentBalancer(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, text := range map[string]string{"ssh": silentSSH, "ssh.conf": "Host lb1\nHost lb2\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	shipped, err := filepath.Abs("../../../../deploy/haproxy/ssh-hook")
	if err != nil {
		t.Fatal(err)
	}
	s, rec := serviceWithStatus(t, meta.RouteSource)
	s.Config = script(t, `PATH='`+dir+`':$PATH ROUTE_SSH_CONFIG='`+dir+`/ssh.conf' exec '`+shipped+`' "$@"`)
	if n := s.checkHook(t.Context(), rec, false); !strings.Contains(n.Detail, "(failed on lb2; succeeded on lb1)") {
		t.Errorf("%+v", n)
	}
}
