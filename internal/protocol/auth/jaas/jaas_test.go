package jaas

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	want := Entry{Scram, map[string]string{"username": `al"ice`, "password": "p;w=//\\\tA", "debug": "true"}}
	for _, text := range []string{want.Encode(), `a.b.ScramLoginModule REQUIRED /* c */ username = "al\"ice" // d
		password='p;w=//\\\t\101' debug=true ;`} {
		if got, err := Parse(text); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
	for _, bad := range []string{``, `M required a="hush"`, `M required a="hush;`, `M hush;`, `M required; N required;`, `M required a="x"hush";`, `M required a=“hush”;`} {
		if _, err := Parse(bad); err == nil || strings.Contains(err.Error(), "hush") {
			t.Errorf("%s: %v", bad, err)
		}
	}
}

func TestParseFile(t *testing.T) {
	got, err := ParseFile("f", `KafkaServer{ A required user_a="}"; B optional; }; Client { C required; };`)
	if fmt.Sprint(got) != "map[Client:[{C map[]}] KafkaServer:[{A map[user_a:}]} {B map[]}]]" {
		t.Errorf("%v, %v", got, err)
	}
	_, err = ParseFile("f", "// M\xe4rz\nS { A required a=\"\xe9\"; };")
	if !strings.HasPrefix(fmt.Sprint(err), "f:2: a character is not UTF-8") {
		t.Error(err)
	}
	if _, err := ParseFile("f", "S {\nA required\n};"); fmt.Sprint(err) != "f:3: the closing semicolon is missing" {
		t.Error(err)
	}
}
