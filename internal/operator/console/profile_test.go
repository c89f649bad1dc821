package console

import (
	"net/http"
	"testing"
)

func TestProfilesNeedTheSettingAndTheAdminToken(t *testing.T) {
	const read = "9876543210fedcba9876"
	enabled := Access{Profiling: true, Tokens: tokensOf(t, token, read)}
	for _, c := range []struct {
		access         Access
		given, profile string
		want           int
	}{
		{enabled, token, "heap", http.StatusOK},
		{enabled, token, "cmdline", http.StatusNotFound},
		{enabled, read, "heap", http.StatusForbidden},
		{enabled, "", "heap", http.StatusUnauthorized},
		{Access{Tokens: tokensOf(t, token, "")}, token, "heap", http.StatusNotFound},
		{Access{Profiling: true}, "", "heap", http.StatusNotFound},
	} {
		client := http.Client{Transport: bearer{c.given, &http.Transport{DisableKeepAlives: true}}}
		response, err := client.Get("http://" + serveWith(t, c.access) + "/api/v1/pprof/" + c.profile)
		if err != nil {
			t.Fatal(err)
		}
		if response.Body.Close(); response.StatusCode != c.want {
			t.Errorf("%+v: %s", c, response.Status)
		}
	}
}
