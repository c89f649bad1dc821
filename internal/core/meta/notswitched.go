package meta

// NotSwitched is what a completed switchover left at the source. The lists hold only the first few names.
type NotSwitched struct {
	StartID string `json:"startId"`
	// Partitions were selected by the mirror but never copied.
	Partitions     []string `json:"partitions,omitempty"`
	PartitionCount int      `json:"partitionCount,omitempty"`
	// Groups had members in this cluster, so the source's offsets were not written.
	Groups     []string `json:"groups,omitempty"`
	GroupCount int      `json:"groupCount,omitempty"`
}
