package meta

import "maps"

// OriginalTopic is what a return needs to create a topic like the source's, and cannot tell from the standby's.
type OriginalTopic struct {
	Replicas int16 `json:"replicas,omitempty"`
	// Configs are the source's settings that the standby does not copy.
	Configs map[string]string `json:"configs,omitempty"`
	// Standby has the values that the standby has put in place of the source's.
	Standby map[string]string `json:"standby,omitempty"`
	// Defaults has the source's defaults that decide when records are deleted, if they are stored on the topic here.
	Defaults map[string]string `json:"defaults,omitempty" level:"14"`
}

// Equal compares two descriptions, either of which may be nil.
func (o *OriginalTopic) Equal(other *OriginalTopic) bool {
	if o == nil || other == nil {
		return o == other
	}
	return o.Replicas == other.Replicas && maps.Equal(o.Configs, other.Configs) && maps.Equal(o.Standby, other.Standby) &&
		maps.Equal(o.Defaults, other.Defaults)
}
