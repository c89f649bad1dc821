package acl

import "testing"

func TestAddressRanges(t *testing.T) {
	for _, c := range []struct {
		hosts, client string
		matches       bool
	}{
		{"127.0.0.0/8", "127.0.0.1", true},
		{"10.0.0.0/24", "10.0.0.0", true},
		{"10.0.0.0/24", "10.0.0.255", true},
		{"10.0.0.0/24", "10.0.1.0", false},
		{"10.0.0.77/24", "10.0.0.1", true},
		{"10.0.0.1/32", "10.0.0.1", true},
		{"010.000.0.0/08", "10.1.2.3", true},
		{"0.0.0.0/0", "192.0.2.1", true},
		{"0.0.0.0/0", "::1", false},
		{"10.0.0.0/8", "::ffff:10.0.0.1", true},
		{"::/0", "10.0.0.1", false},
		{"::/0", "::ffff:10.0.0.1", false},
		{"2001:db8::/32", "2001:db8::1", true},
		{"2001:DB8:0:0:0:0:0:0/32", "2001:db8:ffff::1", true},
		{"2001:db8::/33", "2001:db8:8000::1", false},
		{"[2001:00db8::]/+032", "2001:db8::1", true},
		{"fe80::%1/10", "fe80::1%eth0", true},
		{"::ffff:10.0.0.0/104", "10.0.0.1", false},
		{"10.0.0.0/33", "10.0.0.0", false},
		{"10.0.0.0/8", "", false},
	} {
		const write = "User:a WRITE TOPIC literal x"
		allowed := indexOf(parse(t, "allow "+write+" "+c.hosts))
		denied := indexOf(parse(t, "allow "+write), parse(t, "deny User:* ALL TOPIC literal * "+c.hosts))
		rules, who := &Rules{}, Who{Principal: "User:a", Hosts: []string{c.client}}
		for name, may := range map[string]func(Index) bool{
			"May":       func(i Index) bool { return rules.May(i, who, Write, Topic, "x") },
			"MayOnAny":  func(i Index) bool { return rules.MayOnAny(i, who, Write, Topic) },
			"MayOnCopy": func(i Index) bool { return rules.MayOnCopy(i, who, Write, Topic, "d.x", "x", "d.") },
		} {
			if may(allowed) != c.matches || may(denied) == c.matches {
				t.Errorf("%s from %q: %v with an ALLOW for %s, and %v with a DENY", name, c.client, may(allowed),
					c.hosts, may(denied))
			}
		}
	}
}

func TestAMalformedRangeIsRejectedButStaysReadable(t *testing.T) {
	for _, host := range []string{
		"10.0.0.0/33", "10.0.0/8", "10.0.0.256/8", "0010.0.0.0/8", "10.0.0.0/008", "10.0.0.0/+8", "10.0.0.0/", "/8",
		"10.0.0.0/8/8", "10.0.0.0/255.0.0.0", "example.com/8", "::/129", "::/-1", "::ffff:10.0.0.0/104", "[::1/64",
	} {
		if parse(t, "allow User:a READ TOPIC literal x "+host).ValidateNew() == nil {
			t.Errorf("%s is accepted", host)
		}
	}
	for _, host := range []string{"*", "example.com", "::1", "10.0.0.0/8", "::/0"} {
		if err := parse(t, "allow User:a READ TOPIC literal x "+host).ValidateNew(); err != nil {
			t.Error(err)
		}
	}
}

func TestARangeCoversOnlyTheRangesInsideIt(t *testing.T) {
	for inner, want := range map[string]bool{"10.1.0.0/16": true, "10.0.0.0/8": true, "10.0.0.0/7": false, "*": false} {
		if got := Covers("10.0.0.0/8", inner); got != want {
			t.Errorf("%s: %v", inner, got)
		}
	}
}
