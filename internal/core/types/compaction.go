package types

// Compaction holds the settings that decide which records a cleaner may remove.
type Compaction struct {
	// Known is false in the zero value, which is neither more nor less lenient than any other.
	Known   bool
	Enabled bool
	// MinLagMs is min.compaction.lag.ms.
	MinLagMs          Millis
	DeleteRetentionMs Millis
}

// KeepsMoreThan reports whether c keeps records that a cleaner may remove under old.
func (c Compaction) KeepsMoreThan(old Compaction) bool {
	return c.Known && old.Enabled && (!c.Enabled || c.MinLagMs > old.MinLagMs || c.DeleteRetentionMs > old.DeleteRetentionMs)
}
