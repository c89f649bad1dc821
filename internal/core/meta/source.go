package meta

import "tidemark/internal/core/types"

// SourceBrokers are the addresses that a mirror's source has advertised.
type SourceBrokers struct {
	// Bootstrap are the configured addresses that led to them. They apply to no others.
	Bootstrap []string `json:"bootstrap"`
	Addresses []string `json:"addresses"`
}

// SourceLoss records that a mirror's source came back without any of its topics.
type SourceLoss struct {
	At types.Millis `json:"at"`
	// DeletedBefore are the mirrored topics that the source had deleted earlier, sorted.
	DeletedBefore []string `json:"deletedBefore,omitempty"`
}
