package config

import (
	"cmp"
	"slices"
	"strings"
)

// AddressFlags returns the settings for --listen and --advertise, given the other settings in
// rising precedence. The flags move the client listener, which keeps its name and so its
// security. With --listen, only a separately named inter-broker listener stays open beside it.
func AddressFlags(settings []Setting, listen, advertise string) (flags []Setting, warnings []Warning) {
	if listen == "" && advertise == "" {
		return nil, nil
	}
	set := map[string]Setting{}
	for _, s := range settings {
		set[s.Key] = normalize(s)
	}
	listeners, err := parseListeners(cmp.Or(set["listeners"].Value, keyIndex()["listeners"].def))
	if listeners = withoutControllers(listeners, set["controller.listener.names"].Value); err != nil || len(listeners) == 0 {
		return nil, nil // Resolve reports it
	}
	interBroker := cmp.Or(set["inter.broker.listener.name"].Value, set["security.inter.broker.protocol"].Value)
	client := clientListener(listeners, interBroker, set["listener.security.protocol.map"].Value)
	if listen == "" && interBroker != "PLAINTEXT" && slices.ContainsFunc(listeners, func(l Listener) bool { return l.Name == "PLAINTEXT" }) {
		client = "PLAINTEXT" // --advertise alone opens nothing, and existing commands mean this listener
	}
	closed := func(l Listener) bool { return listen != "" && l.Name != client && l.Name != interBroker }
	rewrite := func(list []Listener, address string) string {
		var items []string
		if address != "" {
			items = []string{client + "://" + address}
		}
		for _, l := range list {
			if !closed(l) && (l.Name != client || address == "") {
				items = append(items, l.String())
			}
		}
		return strings.Join(items, ",")
	}
	for _, l := range listeners {
		if closed(l) {
			warnings = append(warnings, Warning{set["listeners"], "--listen applies to " + client + "; listener " + l.Name + " is not opened"})
		}
	}
	if listen != "" {
		flags = append(flags, Flag("--listen", "listeners", rewrite(listeners, listen)))
	}
	advertised, err := parseListeners(set["advertised.listeners"].Value)
	if len(advertised) == 0 && advertise != "" {
		advertised = listeners
		for i, l := range advertised {
			if l.Host == "0.0.0.0" || l.Host == "::" {
				advertised[i].Host = ""
			}
		}
	}
	if advertise != "" || err == nil && slices.ContainsFunc(advertised, closed) {
		flags = append(flags, Flag("--advertise", "advertised.listeners", rewrite(advertised, advertise)))
	}
	return flags, warnings
}

// clientListener prefers a secured listener, then one that is not the brokers' own, then the first.
func clientListener(listeners []Listener, interBroker, protocolMap string) string {
	protocols := parseProtocolMap(protocolMap)
	rank := func(l Listener) (n int) {
		if cmp.Or(protocols[l.Name], l.Name) == "PLAINTEXT" {
			n += 2
		}
		if l.Name == interBroker {
			n++
		}
		return n
	}
	return slices.MinFunc(listeners, func(a, b Listener) int { return rank(a) - rank(b) }).Name
}

func parseProtocolMap(text string) map[string]string {
	protocols := map[string]string{}
	for _, pair := range splitList(strings.ToUpper(text)) {
		name, protocol, _ := strings.Cut(pair, ":")
		protocols[strings.TrimSpace(name)] = strings.TrimSpace(protocol)
	}
	return protocols
}
