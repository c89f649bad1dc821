package namerules

import (
	_ "embed"
	"strings"
	"testing"
)

// fromKafka has the results of Kafka 4.4's SslPrincipalMapper and KerberosShortNamer, with the
// default realm HOME: kind, rules, input, and the name or "-" for a rejection.
//
//go:embed testdata/kafka.tsv
var fromKafka string

func TestSameNamesAsKafka(t *testing.T) {
	for line := range strings.SplitSeq(strings.TrimSpace(fromKafka), "\n") {
		f := strings.Split(line, "\t")
		subject, parseErr := ParseSubject(f[1])
		got, err := subject.Map(f[2])
		if f[0] == "kerberos" {
			var rules Kerberos
			rules, parseErr = ParseKerberos(f[1], "HOME")
			name, realm, _ := strings.Cut(f[2], "@")
			got, err = rules.Map(realm, strings.Split(name, "/"))
		}
		if err != nil {
			got = "-"
		}
		if parseErr != nil || got != f[3] {
			t.Errorf("%s: got %q, %v", line, got, parseErr)
		}
	}
}

func TestInvalidRules(t *testing.T) {
	for _, text := range []string{"default", "RULE:a/b", "RULE:(/x/", "RULE:[a&&b]/x/", "RULE:[1:$2]"} {
		_, subjectErr := ParseSubject(text)
		if _, err := ParseKerberos(text, "HOME"); err == nil || subjectErr == nil {
			t.Errorf("%s was accepted", text)
		}
	}
}
