package catalog

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"

	"tidemark/internal/core/types"
)

// The directories of an archive.
const (
	ManifestDir = "manifests/"
	PackDir     = "packs/"
)

// Order is a logical clock that stays close to the wall clock. A manifest has a higher order than
// every manifest that it builds on, whichever node wrote that.
type Order int64

// NextOrder returns the order of a manifest that follows those up to seen.
func NextOrder(now types.Millis, seen Order) Order { return max(Order(now), seen+1) }

// Name is a manifest's name. It has all that a listing needs to find a time and to expire objects.
type Name struct {
	Order Order
	// Time is when the node took the state.
	Time types.Millis
	// Needs is the order of the oldest manifest that the state depends on.
	Needs Order
	Node  types.BrokerID
	// Stream is fresh for each start of the node. It consists of lower-case letters and digits.
	Stream string
	Full   bool
	// Sum is the beginning of the object's SHA-256.
	Sum string
}

// Sum returns the checksum that a manifest's name carries.
func Sum(object []byte) string {
	sum := sha256.Sum256(object)
	return hex.EncodeToString(sum[:16])
}

const manifestSuffix = ".json.gz"

func (n Name) String() string {
	kind := "delta"
	if n.Full {
		kind = "full"
	}
	return fmt.Sprintf("%s%015d-%d-%d-%d-%s-%s-%s%s", ManifestDir, n.Order, n.Time, n.Needs, n.Node, n.Stream, kind, n.Sum, manifestSuffix)
}

// ParseName is the inverse of Name.String.
func ParseName(text string) (n Name, ok bool) {
	parts := strings.Split(strings.TrimSuffix(strings.TrimPrefix(text, ManifestDir), manifestSuffix), "-")
	if len(parts) != 7 {
		return Name{}, false
	}
	number := func(i int) int64 {
		v, _ := strconv.ParseInt(parts[i], 10, 56) // the comparison below rejects what is no number
		return v
	}
	n = Name{Order: Order(number(0)), Time: types.Millis(number(1)), Needs: Order(number(2)), Node: types.BrokerID(number(3)), Stream: parts[4], Full: parts[5] == "full", Sum: parts[6]}
	return n, n.String() == text
}

// Compare orders manifests so that each follows those that it builds on.
func (n Name) Compare(o Name) int {
	return cmp.Or(cmp.Compare(n.Order, o.Order), strings.Compare(n.Stream, o.Stream), strings.Compare(n.Sum, o.Sum))
}

// PackName names a pack of the manifest with an order.
func PackName(order Order, stream string, number int) string {
	return fmt.Sprintf("%s%015d-%s-%d.pack", PackDir, order, stream, number)
}

// OrderOf returns the order of a manifest or a pack, and false for any other object.
func OrderOf(name string) (Order, bool) {
	if n, ok := ParseName(name); ok {
		return n.Order, true
	}
	order, _, ok := ParsePackName(name)
	return order, ok
}

// ParsePackName returns the order and the stream in a pack's name.
func ParsePackName(name string) (Order, string, bool) {
	parts := strings.Split(strings.TrimSuffix(strings.TrimPrefix(name, PackDir), ".pack"), "-")
	if len(parts) != 3 {
		return 0, "", false
	}
	order, _ := strconv.ParseInt(parts[0], 10, 56)
	number, _ := strconv.Atoi(parts[2])
	return Order(order), parts[1], PackName(Order(order), parts[1], number) == name
}

// ArchiveID names a cluster's archive. The creation time separates clusters that were given the same id.
func ArchiveID(clusterID string, created types.Millis) string {
	safe := func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '-' {
			return r
		}
		return '_'
	}
	return fmt.Sprintf("%d-%s", created, strings.Map(safe, clusterID))
}

// IsArchiveID reports whether a directory's name has the form of an archive's id.
func IsArchiveID(name string) bool {
	digits, clusterID, _ := strings.Cut(name, "-")
	created, _ := strconv.ParseInt(digits, 10, 64)
	return ArchiveID(clusterID, types.Millis(created)) == name
}
