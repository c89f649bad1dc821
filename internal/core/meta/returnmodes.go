package meta

// RemovesTail reports whether a mode of a return leaves Kafka without the records that were never mirrored.
func RemovesTail(mode string) bool {
	return mode == ModeRebuild || mode == ModeTruncate || mode == ModeRewrite
}

// StartsOver reports whether the plan gives Kafka the whole local log, and keeps none of Kafka's records.
func (t *ReturnTopic) StartsOver() bool { return t.Recreates() || t.Mode == ModeRewrite }
