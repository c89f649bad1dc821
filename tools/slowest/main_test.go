package main

import (
	"fmt"
	"strings"
	"testing"
)

func printed(t *testing.T, input string) string {
	t.Helper()
	var out strings.Builder
	if err := run(strings.NewReader(input), &out); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestOnlyFailuresAndResultsAreShown(t *testing.T) {
	got := printed(t, `{"Action":"build-output","ImportPath":"c","Output":"c.go:1: undefined: x\n"}
not JSON
{"Action":"output","Package":"a","Test":"TestGood","Output":"quiet\n"}
{"Action":"output","Package":"b","Test":"TestBad","Output":"got 1\n"}
{"Action":"output","Package":"b","Test":"TestHangs","Output":"panic: test timed out\n"}
{"Action":"pass","Package":"a","Test":"TestGood/part","Elapsed":1}
{"Action":"pass","Package":"a","Test":"TestGood","Elapsed":1}
{"Action":"output","Package":"a","Output":"PASS\n"}
{"Action":"output","Package":"a","Output":"ok a\n"}
{"Action":"pass","Package":"a","Elapsed":1.5}
{"Action":"fail","Package":"b","Test":"TestBad","Elapsed":2}
{"Action":"output","Package":"b","Output":"FAIL b\n"}
{"Action":"fail","Package":"b","Elapsed":30}
{"Action":"output","Package":"d","Test":"TestInterrupted","Output":"last words\n"}`)
	want := `c.go:1: undefined: x
not JSON
ok a
got 1
panic: test timed out
FAIL b
last words

The slowest packages:
   30.0 s  b
    1.5 s  a

The slowest tests:
    2.0 s  b TestBad
    1.0 s  a TestGood
`
	if got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

func TestTenPackagesAreListed(t *testing.T) {
	var input strings.Builder
	for i := range 12 {
		fmt.Fprintf(&input, `{"Action":"pass","Package":"p%d","Elapsed":%d}`+"\n", i, i)
	}
	if got := printed(t, input.String()); strings.Count(got, " s  p") != 10 || strings.Contains(got, " p1\n") {
		t.Errorf("got:\n%s", got)
	}
}

func TestTheOutputEndsWithTheErrors(t *testing.T) {
	got := printed(t, `{"Action":"output","Package":"a","Test":"TestBad","Output":"got 1\n","OutputType":"error"}
{"Action":"output","Package":"a","Test":"TestBad","Output":"want 2\n","OutputType":"error-continue"}
{"Action":"output","Package":"a","Test":"TestBad","Output":"a node's log\n"}
{"Action":"fail","Package":"a","Test":"TestBad","Elapsed":2}
{"Action":"fail","Package":"a","Elapsed":3}`)
	if !strings.HasSuffix(got, "\nFAIL a TestBad\ngot 1\nwant 2\n") {
		t.Errorf("got:\n%s", got)
	}
}
