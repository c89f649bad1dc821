package cmdenv

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"
)

func FuzzSafe(f *testing.F) {
	f.Add("g\x1b[31m\r\a\x7f\u009b\u202e é\n\t")
	f.Fuzz(func(t *testing.T, text string) {
		var plain, raw, encoded bytes.Buffer
		if n, _ := fmt.Fprint(Safe(&plain), text); n != len(text) || strings.ContainsAny(plain.String(), "\x1b\r\a\x7f\u009b\u202e") {
			t.Errorf("wrote %d bytes: %q", n, &plain)
		}
		if fmt.Fprint(Raw(Safe(&raw)), text); raw.String() != text {
			t.Errorf("raw output %q", &raw)
		}
		var back string
		_ = json.NewEncoder(Safe(&encoded)).Encode(text)
		if err := json.Unmarshal(encoded.Bytes(), &back); err != nil || back != text && utf8.ValidString(text) {
			t.Errorf("JSON %q: %v", &encoded, err)
		}
	})
}
