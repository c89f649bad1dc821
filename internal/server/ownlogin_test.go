package server

import (
	"testing"

	"tidemark/internal/broker/listeners"
	"tidemark/internal/config"
)

// TestListenerBetweenBrokers: by its name, by Kafka's protocol, else the first.
func TestListenerBetweenBrokers(t *testing.T) {
	f := func(want string, settings ...string) {
		t.Helper()
		all := []config.Setting{config.Flag("test", "listeners", "PLAINTEXT://h:1,SASL_PLAINTEXT://h:2")}
		for i := 0; i < len(settings); i += 2 {
			all = append(all, config.Flag("test", settings[i], settings[i+1]))
		}
		cfg, _, err := config.Resolve(all)
		if err != nil {
			t.Fatal(err)
		}
		if got := listeners.InterBroker(cfg); got != want {
			t.Errorf("%v: %s, want %s", settings, got, want)
		}
	}
	f("PLAINTEXT")
	f("SASL_PLAINTEXT", "security.inter.broker.protocol", "SASL_PLAINTEXT")
	f("SASL_PLAINTEXT", "inter.broker.listener.name", "SASL_PLAINTEXT")
}
