package mutation

// Timeline disables rules of timeline truncation.
type Timeline struct {
	NoCut          bool // R19: the list is taken without the cut
	EpochsOnly     bool // R19: the record's first unshared offset is not looked at
	BelieveOlder   bool // R19: a record older than the checkpoint is applied
	UnknownIsEqual bool // R19: a missing checkpoint counts as the record's list
	LargerBound    bool // R17: the bound is the larger of the two first unshared epochs
}

// MirrorCore disables rules of a mirrored partition's state machine.
type MirrorCore struct {
	NoRaise       bool // R21: batches above the local epoch are appended as they come
	NoProbe       bool // R26: the last batch is not compared
	NoRealign     bool // R20: the leader cuts without the transaction
	NoFirstCut    bool // R19
	FirstCut      Timeline
	NoIdentity    bool // R26: ids are not compared
	NoEpochMemory bool // R26: a lower source epoch is believed
	NoGapCheck    bool // R28
	NoConsent     bool // R24: no plan is asked for
	NoRootConsent bool // R24: no plan is asked for a source without a common root
	NoPath        bool // R25: the source's mirror path is not looked at
	NoMirrorAhead bool // R27: a source that is a mirror and shorter counts as diverged
	NoGivenUp     bool // R28: what the adoption gave up counts as a gap
	NoRounds      bool // R20: a source that contradicts itself is followed for ever
	NoTakenOver   bool // R16: what a KIP-1279 source says makes no entry of the list
	NoFollowed    bool // R16: a Kafka that has followed a guest gets no entry of the list
	// KeepsCompacted: a cut below what the own compaction has reached goes no further down (docs/internals/adr/0027).
	KeepsCompacted bool
}

// ConsistentFailover disables rules for choosing a consistent failover point.
type ConsistentFailover struct {
	NoHorizon   bool // an unseen part counts as none
	NoFollow    bool // a part that is given up takes no other along
	OneEpochOne bool // parts of one epoch are taken apart by their order alone
	LooseTimes  bool // two times of one millisecond are in order

	IgnoresListedPartitions bool // a commit is kept although its transaction lists a stale partition
	IgnoresMissingInput     bool // a commit is kept although its transaction consumed records that are not mirrored
	CompletesPartial        bool // a decided transaction gets its missing markers although some of its records are not mirrored
}

// MirrorDriver disables rules of mirror operations.
type MirrorDriver struct {
	Core                MirrorCore
	Point               ConsistentFailover
	CheckpointBeforeCut bool // R1: the timeline checkpoint is written before the cut
	PromoteAnyStart     bool // R23: a late failover promotes a later start
	NoStartFence        bool // R25: a start doesn't close the partition before its second look
	MadeUnasked         bool // R23, I-260: what is made for a mirror doesn't ask whether it runs
	SwitchesNothing     bool // I-262: a switchover goes on without partitions
	ReturnsUndecided    bool // I-265: a switchover that another broker is at work at is taken back as it is
	SwitchesOpen        bool // I-271: a switchover asks nobody for what is open, and promotes copies with open transactions
	ForksToLogEnd       bool // R14: a drill's fork ends at the log end, and not at the high watermark
	RangesUnchecked     bool // R13: a parallel range is appended without checking that it continues the log
	TrustsTopicNames    bool // R36: a response to a fetch by name is applied without confirming the topic
	TrustsOffsets       bool // R38: a failover keeps offsets that are ahead of what their groups have written
	TrustsSilence       bool // R38: a partition counts as copied until its next fetch is overdue
	IgnoresLongLags     bool // R38: a partition that is over a minute behind sets no group back
	TrustsLocalOffsets  bool // R38: a failover keeps what a group has committed on the standby
	ForgetsKeptCommits  bool // R37: a kept transaction stays open although the promotion truncates its commit marker
	CutsAnywhere        bool // I-250: cuts are done once whoever is called a coordinator was asked, groups loaded or not
}
