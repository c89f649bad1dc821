package console

import (
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
)

func TestClientProperties(t *testing.T) {
	parse := func(text string) (int, string) {
		w, s := httptest.NewRecorder(), &Server{}
		r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(`{"text":`+strconv.Quote(text)+`}`))
		if err := responding(s.clientProperties)(w, r); err != nil {
			s.refuse(w, r, err)
		}
		return w.Code, w.Body.String()
	}
	for text, want := range map[string]string{
		"! comment\r\nsecurity.protocol : SASL_\\\r\n  SSL\r\nlinger.ms 5": `{"security.protocol":"SASL_SSL"},"warnings":["client properties:4: linger.ms: has no effect`,
		"": `{"properties":{}}`,
	} {
		if code, got := parse(text); code != http.StatusOK || !strings.Contains(got, want) {
			t.Errorf("%q: %d %s", text, code, got)
		}
	}
	t.Setenv("TIDEMARK_TEST_VALUE", "resolved")
	provider := "config.providers=env\nconfig.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\nsecurity.protocol=${env:TIDEMARK_TEST_VALUE}"
	for _, text := range []string{provider, "linger.ms=5", "security.protocol=\\u12"} {
		if code, got := parse(text); code != http.StatusBadRequest || strings.Contains(got, "resolved") {
			t.Errorf("%q: %d %s", text, code, got)
		}
	}
}
