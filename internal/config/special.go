package config

import (
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// special fills the fields that one key alone can't: listeners, and relations between keys.
func (b *Broker) special() []error {
	index := keyIndex()
	var faults []error
	fault := func(name, allowed string) {
		s := b.text(index[name])
		s.Key = name
		if name == "archive.url" { // a rejected one may hold credentials
			s.Value = "[hidden]"
		}
		faults = append(faults, &ValueError{Setting: s, Allowed: allowed})
	}
	b.ProtocolMap = parseProtocolMap(b.text(index["listener.security.protocol.map"]).Value)
	for name, protocol := range b.ProtocolMap {
		if name == "" || protocol == "" {
			fault("listener.security.protocol.map", "a list of NAME:PROTOCOL")
		}
	}
	var err error
	if b.Listeners, err = parseListeners(b.text(index["listeners"]).Value); err != nil {
		fault("listeners", "a list of NAME://host:port with different names: "+err.Error())
	}
	if b.Listeners = withoutControllers(b.Listeners, b.settings["controller.listener.names"].Value); err == nil && len(b.Listeners) == 0 {
		fault("listeners", "a list with a listener that is not in controller.listener.names; use a broker's file")
	}
	for _, l := range b.Listeners {
		if p := b.Protocol(l.Name); !slices.Contains([]string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}, p) {
			problem := "is mapped to " + p
			if _, mapped := b.ProtocolMap[l.Name]; !mapped {
				problem = "has no entry"
			}
			fault("listeners", fmt.Sprintf("listeners of protocol PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL; listener %s %s in listener.security.protocol.map", l.Name, problem))
		}
		if own := b.ListenerSettings(l.Name, ""); b.HasTLS(l.Name) && own["ssl.keystore.location"]+own["ssl.keystore.key"] == "" {
			fault("ssl.keystore.location", "a key store, because the listener "+l.Name+" uses TLS")
		}
	}
	if b.AdvertisedListeners, err = b.advertised(b.text(index["advertised.listeners"]).Value); err != nil {
		fault("advertised.listeners", "a list of NAME://host:port, each the name of a listener: "+err.Error())
	}
	if b.HTTPListener != "" {
		if _, _, err := net.SplitHostPort(b.HTTPListener); err != nil {
			fault("http.listener", "host:port, or empty")
		}
	}
	if b.HTTPReadTokenFile != "" && b.HTTPTokenFile == "" {
		fault("http.read.token.file", "empty, unless http.token.file is set too: without it the API is unauthenticated")
	}
	if b.HTTPSSLKeyLocation != "" && b.HTTPSSLKeystoreLocation == "" {
		fault("http.ssl.keystore.location", "a PEM file, because http.ssl.key.location names its key")
	}
	if b.HTTPSSLTruststoreLocation != "" && b.HTTPSSLKeystoreLocation == "" {
		fault("http.ssl.keystore.location", "a PEM file, because http.ssl.truststore.location implies that the HTTP API uses TLS")
	}
	if b.Metadata != "embedded" && !strings.HasPrefix(b.Metadata, "etcd://") {
		fault("metadata", "embedded, or etcd://host:port[,host:port...]")
	}
	b.checkSeeds(fault)
	b.metadataSecurity(fault)
	b.security(fault)
	return append(faults, b.relations(fault)...)
}

// metadataSecurity checks what the metadata's connections show and ask for.
func (b *Broker) metadataSecurity(fault func(name, allowed string)) {
	embedded := b.Metadata == "embedded"
	switch {
	case embedded && b.MetadataSSLKeystoreLocation != "" && b.MetadataSSLTruststoreLocation == "":
		fault("metadata.ssl.truststore.location", "a PEM file, because metadata.ssl.keystore.location is set: members use mutual TLS")
	case embedded && b.MetadataSSLKeystoreLocation == "" && b.MetadataSSLTruststoreLocation != "":
		fault("metadata.ssl.keystore.location", "a PEM file, because metadata.ssl.truststore.location is set: members use mutual TLS")
	case b.MetadataSSLTruststoreLocation == "" && b.MetadataSSLKeystoreLocation != "":
		fault("metadata.ssl.truststore.location", "a PEM file, because metadata.ssl.keystore.location is set")
	}
	switch {
	case embedded && b.MetadataUsername != "":
		fault("metadata.username", "empty: the embedded store has no users; certificates (metadata.ssl.*) protect it")
	case b.MetadataUsername == "" && b.MetadataPassword != "":
		fault("metadata.username", "a user name, because metadata.password is set")
	}
}

// relations checks keys against each other.
func (b *Broker) relations(fault func(name, allowed string)) []error {
	if b.Group.MinSessionTimeoutMs > b.Group.MaxSessionTimeoutMs {
		fault("group.min.session.timeout.ms", "at most group.max.session.timeout.ms")
	}
	if b.Group.ConsumerHeartbeatIntervalMs >= b.Group.ConsumerSessionTimeoutMs {
		fault("group.consumer.heartbeat.interval.ms", "less than group.consumer.session.timeout.ms")
	}
	if _, set := b.settings["queued.max.request.bytes"]; !set {
		b.QueuedMaxRequestBytes = max(b.QueuedMaxRequestBytes, int64(b.SocketRequestMaxBytes))
	}
	if b.QueuedMaxRequestBytes >= 0 && b.QueuedMaxRequestBytes < int64(b.SocketRequestMaxBytes) {
		fault("queued.max.request.bytes", "-1, or at least socket.request.max.bytes")
	}
	if b.Mirror.RetryBackoffMs > b.Mirror.RetryBackoffMaxMs {
		fault("mirror.retry.backoff.ms", "at most mirror.retry.backoff.max.ms")
	}
	b.checkRoute(fault)
	b.checkArchive(fault)
	if _, err := regexp.Compile(b.Mirror.TransactionKeepIDs); err != nil {
		fault("mirror.transaction.keep.ids", "an RE2 expression")
	}
	if _, err := regexp.Compile(b.Mirror.TransactionAbortIDs); err != nil {
		fault("mirror.transaction.abort.ids", "an RE2 expression")
	}
	if _, err := b.Mirror.HistoryWindow(); err != nil {
		fault("mirror.history.topics", "a list of TOPIC=MILLISECONDS")
	}
	return nil
}

// advertised gives the advertised listeners: as set, else as the listeners.
func (b *Broker) advertised(text string) ([]Listener, error) {
	list, err := parseListeners(text)
	list = withoutControllers(list, b.settings["controller.listener.names"].Value)
	if err != nil || len(list) == 0 {
		return slices.Clone(b.Listeners), err
	}
	for _, l := range list {
		if !slices.ContainsFunc(b.Listeners, func(o Listener) bool { return o.Name == l.Name }) {
			return nil, fmt.Errorf("there is no listener %s", l.Name)
		}
		if ip := net.ParseIP(l.Host); ip != nil && ip.IsUnspecified() {
			return nil, fmt.Errorf("%s names no host that a client could reach", l)
		}
	}
	return list, nil
}

// parseListeners reads NAME://host:port,...
func parseListeners(text string) ([]Listener, error) {
	var out []Listener
	for _, item := range splitList(text) {
		name, addr, ok := strings.Cut(item, "://")
		if !ok || name == "" {
			return nil, fmt.Errorf("%q has no NAME://", item)
		}
		host, port, err := net.SplitHostPort(addr)
		if err != nil {
			return nil, fmt.Errorf("%q has no host:port", item)
		}
		n, err := strconv.ParseUint(port, 10, 16)
		if err != nil {
			return nil, fmt.Errorf("%q: the port must be from 0 to 65535", item)
		}
		l := Listener{Name: strings.ToUpper(name), Host: host, Port: int32(n)}
		if slices.ContainsFunc(out, func(o Listener) bool { return o.Name == l.Name }) {
			return nil, fmt.Errorf("%s appears twice", l.Name)
		}
		out = append(out, l)
	}
	return out, nil
}
