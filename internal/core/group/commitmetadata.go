package group

import (
	"encoding/base64"
	"encoding/binary"
	"regexp"

	"tidemark/internal/core/types"
)

// endsInUUID matches the member id of a classic group, which franz-go commits as its metadata.
var endsInUUID = regexp.MustCompile(`-[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

// PortableMetadata returns a commit's metadata if it is known to say nothing about offsets, and otherwise nothing.
// Only that may stay when the committed offset or the records after it get other numbers: a client can list
// the records that it has finished by their distances from the offset, and would then skip others.
func PortableMetadata(metadata string) string {
	if metadata == ShareStart || endsInUUID.MatchString(metadata) || isStreamsMetadata(metadata) {
		return metadata
	}
	return ""
}

// MetadataAt returns what remains of a commit's metadata if its offset is set from one value to another.
func MetadataAt(metadata string, from, to types.Offset) string {
	if from == to {
		return metadata
	}
	return PortableMetadata(metadata)
}

// isStreamsMetadata recognizes what Kafka Streams commits, in Base64: a version and the partition's stream time.
// Version 2 can add a count of entries, each a name with its length and a timestamp.
func isStreamsMetadata(metadata string) bool {
	const intSize, timeSize = 4, 8
	raw, err := base64.StdEncoding.DecodeString(metadata)
	if err != nil || len(raw) < 1+timeSize {
		return false
	}
	version, rest := raw[0], raw[1+timeSize:]
	if len(rest) == 0 {
		return version == 1 || version == 2
	}
	if version != 2 || len(rest) < intSize {
		return false
	}
	entries := binary.BigEndian.Uint32(rest)
	rest = rest[intSize:]
	for range entries {
		if len(rest) < intSize {
			return false
		}
		size := intSize + uint64(binary.BigEndian.Uint32(rest)) + timeSize
		if uint64(len(rest)) < size {
			return false
		}
		rest = rest[size:]
	}
	return len(rest) == 0
}
