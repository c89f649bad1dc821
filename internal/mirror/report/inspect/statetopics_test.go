package inspect

import (
	"strings"
	"testing"

	"tidemark/internal/core/standby/verdict"
)

func TestStateTopics(t *testing.T) {
	for system, names := range map[string][]string{
		"schema registry": {"_schemas"},
		"Kafka Connect":   {"connect-configs", "connect-offsets", "connect-status", "connect-cluster-offsets", "my_connect_statuses", "_connect.prod.config"},
		"Debezium":        {"schemahistory.inventory", "schema-changes.inventory", "dbhistory.shop", "shop.schema_history"},
		"":                {"orders", "schemas-review", "disconnect-status", "connections", "order-status", "price-history"},
	} {
		for _, name := range names {
			notes := StateTopics("m", []string{name, "other"})
			warns := len(notes) == 1 && notes[0].Level == verdict.Warn && strings.Contains(notes[0].Detail, system) && strings.HasSuffix(notes[0].Detail, "leaves out "+name)
			if system == "" && len(notes) > 0 || system != "" && !warns {
				t.Errorf("%s: %+v", name, notes)
			}
		}
	}
}
