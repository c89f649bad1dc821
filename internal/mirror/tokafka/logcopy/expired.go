package logcopy

// SkipExpired gives up reading back the records that Kafka has acknowledged at their offsets and has since deleted.
// It does nothing if the producers' state would have to be learnt from those records.
func (c *Copy) SkipExpired(kafka Log) {
	if c.inStep && kafka.End == c.Written.Next && len(c.Written.Open) == 0 && kafka.Start > c.Verified.Next {
		c.Verified = c.Written.Clone()
		c.Verified.Advance(kafka.Start)
	}
}
