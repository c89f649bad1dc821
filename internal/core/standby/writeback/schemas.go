package writeback

import "encoding/json"

// SchemasTopic is the customary name of a schema registry's topic. A registry that starts without its tail gives the ids
// in that to other schemas, so the two clusters' records must not be combined.
const SchemasTopic = "_schemas"

// IsRegistryKey reports whether a record's key has the form that Confluent's Schema Registry and Karapace write.
func IsRegistryKey(key []byte) bool {
	var fields struct {
		KeyType string `json:"keytype"`
		Magic   *int   `json:"magic"`
	}
	return json.Unmarshal(key, &fields) == nil && fields.KeyType != "" && fields.Magic != nil
}
