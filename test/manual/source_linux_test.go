package manual

// startSecuredSource runs the source of docs/security.md: a node with TLS, SCRAM and ACLs, the topic
// orders, an application's user, and the mirror's user with the ACLs of docs/sources.md.
func (h *host) startSecuredSource() {
	h.site.configs["/etc/tidemark/east.properties"] = `listeners=SASL_SSL://0.0.0.0:9092
ssl.keystore.location=/etc/tidemark/node.pem
ssl.truststore.location=/etc/tidemark/ca.pem
authorizer=acl
super.users=User:broker
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="broker" password="change-me";
`
	for _, command := range []string{
		"tidemark serve --config /etc/tidemark/east.properties",
		"export TIDEMARK_COMMAND_CONFIG=/etc/tidemark/broker.properties",
		"tidemark topic create orders",
		"echo alice-secret > alice.password",
		"echo mirror-secret > mirror.password",
		"tidemark user add alice --password-file alice.password",
		"tidemark user add mirror --password-file mirror.password",
		"tidemark acl add --allow-principal User:alice --consumer --topic orders --group billing",
		"tidemark acl add --allow-principal User:mirror --topic '*' --operation read --operation describe-configs",
		"tidemark acl add --allow-principal User:mirror --group '*' --operation describe",
		"tidemark acl add --allow-principal User:mirror --cluster --operation describe --operation describe-configs",
	} {
		h.run(&step{command: command})
	}
}
