package timeline

import (
	"encoding/json"
	"testing"
)

// A trailing space sends the same text through the general decoder.
func TestCompactJSONMatchesTheDecoder(t *testing.T) {
	const valid = `["ab",1,20]`
	for from := range len(valid) + 1 {
		for to := from; to <= len(valid); to++ {
			for _, insert := range []string{"", " ", "-", ",3", ".0", "e1", "null", `"`, `","`, `\",`, `\n`, "\xff", "[1]", "2147483648", "9223372036854775808"} {
				text := valid[:from] + insert + valid[to:]
				if !json.Valid([]byte(text)) {
					continue
				}
				var got, want Entry
				gotErr, wantErr := got.UnmarshalJSON([]byte(text)), want.UnmarshalJSON([]byte(text+" "))
				if got != want || (gotErr == nil) != (wantErr == nil) {
					t.Errorf("%q: %v, %v; want %v, %v", text, got, gotErr, want, wantErr)
				}
			}
		}
	}
}
