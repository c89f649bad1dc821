package nodecmd

import (
	"io"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/operator/cli/cmdenv"
)

func TestAStandbyStartsAMirrorWhoseCreatorDidNot(t *testing.T) {
	flags := Flags{DataDir: t.TempDir(), Listen: "127.0.0.1:0", HTTP: "127.0.0.1:0",
		Set: []string{"log.dir.reserve.bytes=0", "controlled.shutdown.enable=false"}}
	n, err := Start(t.Context(), &flags, cmdenv.Streams{Err: io.Discard})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	spec, mirrors := mirrorconfig.Spec{Name: standbyMirror, Bootstrap: []string{"127.0.0.1:1"}}, n.Broker.Mirrors()
	ensure := func(want string) {
		t.Helper()
		if err := n.ensureMirror(t.Context(), spec); err != nil {
			t.Fatal(err)
		}
		if e, _ := n.Broker.Image().Mirror(standbyMirror); e.Record.Want != want {
			t.Fatalf("the mirror is %s, want %s", e.Record.Want, want)
		}
	}
	if err := mirrors.Create(t.Context(), spec); err != nil {
		t.Fatal(err)
	}
	ensure(meta.WantRunning)
	if err := mirrors.Pause(t.Context(), standbyMirror); err != nil {
		t.Fatal(err)
	}
	ensure(meta.WantPaused)
}
