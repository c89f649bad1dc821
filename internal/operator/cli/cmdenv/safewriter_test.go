package cmdenv

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf8"
)

func FuzzSafe(f *testing.F) {
	f.Add("g\x1b[31m\r\a\x7f\u009b\u202e é\n\t")
	f.Add("😀\xe2\u202e\xe2\x80")
	f.Fuzz(func(t *testing.T, text string) {
		var plain, raw, encoded bytes.Buffer
		if n, _ := fmt.Fprint(Safe(&plain), text); n != len(text) || strings.ContainsAny(plain.String(), "\x1b\r\a\x7f\u009b\u202e") {
			t.Errorf("wrote %d bytes: %q", n, &plain)
		}
		if fmt.Fprint(Raw(Safe(&raw)), text); raw.String() != text {
			t.Errorf("raw output %q", &raw)
		}
		var streamed bytes.Buffer
		_ = Stream(Safe(&streamed), func(w io.Writer) error {
			_, err := io.Copy(w, iotest.OneByteReader(strings.NewReader(text)))
			return err
		})
		if streamed.String() != plain.String() {
			t.Errorf("byte by byte, the output is %q", &streamed)
		}
		var back string
		_ = json.NewEncoder(Safe(&encoded)).Encode(text)
		if err := json.Unmarshal(encoded.Bytes(), &back); err != nil || back != text && utf8.ValidString(text) {
			t.Errorf("JSON %q: %v", &encoded, err)
		}
	})
}
