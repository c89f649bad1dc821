package handover

import "tidemark/internal/core/standby/clientinfo"

// Uses lists what this node's applications would need of Kafka, if they may use selected topics.
func (s *Service) Uses(selected func(topic string) bool) []clientinfo.Use {
	return s.Clients.Uses(selected)
}
