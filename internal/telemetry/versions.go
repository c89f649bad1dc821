package telemetry

// VersionRejected logs a request whose API version is not served. The client only sees its connection close.
func (a *Audit) VersionRejected(listener, host, client string, err error) {
	if a == nil {
		return
	}
	a.tell("request version is not supported; upgrade the client", []string{host, clipped(client), err.Error()},
		"client", client, "host", host, "listener", listener, "reason", err.Error())
}
