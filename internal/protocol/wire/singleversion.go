package wire

// SingleVersion is embedded in the messages that this package encodes itself. Each has only version 0, which is flexible.
type SingleVersion struct{ Version int16 }

// MaxVersion implements kmsg.Request and kmsg.Response.
func (*SingleVersion) MaxVersion() int16 { return 0 }

// SetVersion implements kmsg.Request and kmsg.Response.
func (s *SingleVersion) SetVersion(v int16) { s.Version = v }

// GetVersion implements kmsg.Request and kmsg.Response.
func (s *SingleVersion) GetVersion() int16 { return s.Version }

// IsFlexible implements kmsg.Request and kmsg.Response.
func (*SingleVersion) IsFlexible() bool { return true }
