package verdict

// Level is the result of one readiness item.
type Level string

// The levels, from best to worst.
const (
	Pass Level = "pass"
	Warn Level = "warn"
	Fail Level = "fail"
)

// Area names one item of the readiness check.
type Area string

// The areas. The first four decide whether the copy is complete.
const (
	Data        Area = "data"
	Topics      Area = "topics"
	Settings    Area = "settings"
	Groups      Area = "groups"
	ExactlyOnce Area = "exactly-once"
	Producers   Area = "producers"
	Permissions Area = "source-permissions"
	Users       Area = "users"
	Listeners   Area = "listeners"
	ACLs        Area = "acls"
	Replication Area = "replication"
	Disk        Area = "disk"
	Features    Area = "features"
	// Routing is checked only where it is configured.
	Routing Area = "routing"
	// History is checked unless it is turned off.
	History Area = "history"
	// Archive is checked only where it is configured.
	Archive Area = "archive"
	// Certificates is checked only where TLS is in use.
	Certificates Area = "certificates"
	Quorum       Area = "quorum"
	// WayBack is checked once the source has responded.
	WayBack Area = "way-back"
	// Follower is checked only while a Kafka follows the mirror.
	Follower Area = "follower"
)

// Kind says what a note means for completeness. Notes without one concern readiness only.
type Kind string

// The kinds of notes.
const (
	// Missing: something in scope is known not to be here.
	Missing Kind = "missing"
	// Lagging: the newest records are not here yet.
	Lagging Kind = "lagging"
	// Unproven: there is no current evidence either way.
	Unproven Kind = "unproven"
	// Hidden: the source may hide topics or groups from the mirror's user.
	Hidden Kind = "hidden"
	// Held: the standby keeps something that the source appears to have lost.
	Held Kind = "held"
	// Chosen: the operator chose a copy that differs from the source.
	Chosen Kind = "chosen"
)

// Note is one observation for the operator. A failing note on Data, Topics, Settings or
// Groups means that something in the mirror's scope is missing: the copy is incomplete.
type Note struct {
	Area  Area  `json:"area"`
	Level Level `json:"level"`
	Kind  Kind  `json:"kind,omitempty"`
	// Detail is one plain sentence of bounded length; see Names.
	Detail string `json:"detail"`
	// Fix is the command or step that resolves it, if there is one.
	Fix string `json:"fix,omitempty"`
	// ID names a finding that the operator can accept. An Accepted one has the level Pass.
	ID       string `json:"id,omitempty"`
	Accepted bool   `json:"accepted,omitempty"`
	// Summary is set if the note only sums up what the statuses of its partitions explain.
	Summary bool `json:"-"`
	// Pending is set if the note only says that a first read of the source is in progress.
	Pending bool `json:"-"`
}
