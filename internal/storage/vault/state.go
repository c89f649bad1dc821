package vault

// State says whether an entry's records are still needed. The vault does not decide that: see Options.StateOf.
type State string

// The states of an entry.
const (
	StateOwed      State = "owed"      // applications are missing its records
	StateProtected State = "protected" // it may be their only copy
	StateVerified  State = "verified"  // Kafka had them when a return read them back, and may have lost them since
	StateReplayed  State = "replayed"
	StateSaved     State = "saved" // an ordinary truncation has removed them
)

// IsProtected reports whether only the operator may remove the entry, and only by force. An unknown state protects it.
func (e *Entry) IsProtected() bool { return e.State != StateVerified && !e.CanExpire() }

// CanExpire reports whether the entry may be removed for its age.
func (e *Entry) CanExpire() bool { return e.State == StateReplayed || e.State == StateSaved }

// withState completes the copy of an entry that the vault hands out.
func (v *Vault) withState(e Entry) Entry {
	if v.opts.StateOf != nil {
		e.State = v.opts.StateOf(&e)
	}
	return e
}
