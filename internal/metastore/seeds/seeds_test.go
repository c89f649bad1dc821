package seeds

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestDecide(t *testing.T) {
	starting := func(instance string, empty bool, list string) Response {
		return Response{Status: 503, Starting: &State{Instance: instance, Empty: empty, List: list}}
	}
	self, other, third := starting("self", true, "l"), starting("other", true, "l"), starting("third", true, "l")
	down := Response{Err: errors.New("no such host")}
	for want, responses := range map[string][]Response{
		"[] <nil>":                     {self, other, third},
		"[n3] <nil>":                   {self, down, {Status: 200}},
		"n1 has yet to found":          {other, self, third},
		"n3 does not respond":          {self, other, down},
		"n3 is not ready":              {self, other, {Status: 503}},
		"n3 belongs to a cluster":      {self, other, starting("third", false, "l")},
		"n3 has a different seed list": {self, other, starting("third", true, "m")},
		"n1 and n3 are the same node":  {self, other, self},
		"can only join one":            {starting("self", false, "l"), other, third},
	} {
		for i := range responses {
			responses[i].Addr = fmt.Sprint("n", i+1)
		}
		if got := fmt.Sprint(Decide(*self.Starting, responses)); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestDigestIgnoresOrder(t *testing.T) {
	if ab := Digest([]string{"a:1", "b:1"}); ab != Digest([]string{"b:1", "a:1"}) || ab == Digest([]string{"a:1"}) {
		t.Error("the digest must depend on the set of addresses alone")
	}
}
