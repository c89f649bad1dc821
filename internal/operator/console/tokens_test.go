package console

import (
	"net/http/httptest"
	"os"
	"slices"
	"testing"
	"time"
)

func TestARevocationAlwaysTakesEffect(t *testing.T) {
	const first, alice, reader = "first-0123456789abc", "alice-0123456789abc", "reader-0123456789abc"
	const both = first + "\nalice " + alice
	for _, c := range []struct {
		name, admin, read     string
		admins, readers       []string
		adminValid, readValid bool
	}{
		{"no readers", first, "", []string{first}, nil, true, true},
		{"the other file is invalid", first, reader + "\nbad", []string{first}, []string{reader}, true, false},
		{"the same file is invalid", first + "\nbad\n# alice " + alice, reader, []string{first}, []string{reader}, false, true},
		{"the first line is removed", "alice " + alice, reader, []string{alice}, []string{reader}, true, true},
		{"the admin file is emptied", "", reader, nil, []string{reader}, false, true},
		{"a token is in both files", both, alice, []string{first}, []string{alice}, true, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			tokens := tokensOf(t, both, reader)
			for path, text := range map[string]string{tokens.admin.path: c.admin, tokens.read.path: c.read} {
				if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			tokens.loaded = time.Time{}
			if v := tokens.Validity(); v["http.token.file"] != c.adminValid || v["http.read.token.file"] != c.readValid {
				t.Errorf("validity: %v", v)
			}
			for _, secret := range []string{first, alice, reader} {
				r := httptest.NewRequest("GET", "/", nil)
				r.Header.Set("Authorization", "Bearer "+secret)
				who, known := tokens.callerOf(r)
				isReader := slices.Contains(c.readers, secret)
				if known != (isReader || slices.Contains(c.admins, secret)) || who.readOnly != isReader {
					t.Errorf("%s: known %t, %+v", secret, known, who)
				}
			}
		})
	}
}
