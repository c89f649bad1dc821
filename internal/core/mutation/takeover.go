package mutation

// Takeover breaks the rules by which a guest truncates the replicas of a running Kafka.
type Takeover struct {
	// ServesEarly gives a replica records once it has been truncated itself.
	ServesEarly bool
	// KeepsISR leaves Kafka's replicas in the ISR.
	KeepsISR bool
	// CutsUnsaved truncates a replica whose log is longer than the saved one.
	CutsUnsaved bool
	// IgnoresPromotion leaves a follower's replicas the records that the standby's promotion has removed.
	IgnoresPromotion bool
}
