package properties

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func write(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "f")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestReadFile(t *testing.T) {
	const wide = "a\x00=\x00\xe9\x00\n\x00b\x00=\x001"
	for name, content := range map[string]string{
		"UTF-8 with marks": "\uFEFFa=é\r\n\uFEFFb=1", "Latin-1 in a comment": "a=é\rb=1\r# M\xe4rz",
		"UTF-16LE": "\xff\xfe" + wide + "\x00", "UTF-16BE": "\xfe\xff\x00" + wide,
		"flat JSON": "{\"a\":\"é\",\n\"b\":1,\"c\":null}", "connector JSON": "{\"tasks\":[],\"config\": {\"a\":\"\\u00e9\",\n\"b\":1}}",
	} {
		if got, err := ReadFile(write(t, content)); err != nil || !slices.Equal(got, []Property{{"a", "é", 1}, {"b", "1", 2}}) {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
	for content, want := range map[string]string{"\xfe\xed\xfe\xed\x00": "key store", "{\n\"a\":": "f:2: invalid JSON",
		wide + "\x00": "byte-order mark", "a=1\nb=\xe9": "f:2: a character is not UTF-8", "{\"a\":\"\xe9\"}": "f:1: a character",
		`// x {"connector.class":1}`: "invalid JSON", `[{"connector.class":1}]`: "one connector", `{"a":[]}`: "must be a string", "a=\\u1\nb=\\u2": "f:2:"} {
		if _, err := ReadFile(write(t, content)); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: %v", content, err)
		}
	}
}

func TestProviders(t *testing.T) {
	file := write(t, "k=v")
	dir := filepath.Dir(file)
	t.Setenv("APP_A", "${e:APP_A}")
	p := Providers{Settings: map[string]string{"config.providers": "f, d, e, vault",
		"config.providers.f.class": fileProvider, "config.providers.f.param.allowed.paths": dir, "config.providers.d.class": directoryProvider,
		"config.providers.e.class": envProvider, "config.providers.e.param.allowlist.pattern": "APP_.*"}}
	if got, err := p.Expand("${f:" + file + ":k} ${d:" + dir + ":f} ${e:APP_A} ${x:y}"); err != nil || got != "v k=v ${e:APP_A} ${x:y}" {
		t.Errorf("%q, %v", got, err)
	}
	for ref, want := range map[string]string{
		"f:" + file + ":other": "no key", "f:" + dir + "/../f:k": "allowed.paths", "f:" + dir + "x/f:k": "allowed.paths", "d:" + dir + ":../f": "not a file name",
		"e:OTHER": "allowlist.pattern", "e:APP_B": "not set", "env:APP_A": "not listed", "vault:a:b": "class must be",
	} {
		if _, err := p.Expand("${" + ref + "}"); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v", ref, err)
		}
	}
}
