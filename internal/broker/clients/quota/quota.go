// Package quota enforces client quotas: it finds the quota that applies to a
// request, tracks usage, and computes throttle times. Quotas are per node, as in Kafka.
package quota

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"tidemark/internal/core/meta"
)

// The supported quotas, by Kafka's keys.
const (
	Produce = "producer_byte_rate"
	Fetch   = "consumer_byte_rate"
	Request = "request_percentage"
)

// The supported entity types, by Kafka's names.
const (
	User     = "user"
	ClientID = "client-id"
)

// FormatStored is Format that also accepts meta.MutationQuota.
func FormatStored(key string, value float64) (string, error) {
	if key != meta.MutationQuota {
		return Format(key, value)
	}
	if !(value > 0) || math.IsInf(value, 0) {
		return "", fmt.Errorf("quota %s must be a number greater than 0", key)
	}
	return strconv.FormatFloat(value, 'f', -1, 64), nil
}

// Format validates a quota that is enforced and returns it as it is stored.
func Format(key string, value float64) (string, error) {
	switch {
	case key != Produce && key != Fetch && key != Request:
		return "", fmt.Errorf("unsupported quota %q: use %s, %s or %s", key, Produce, Fetch, Request)
	case !(value > 0) || math.IsInf(value, 0):
		return "", fmt.Errorf("quota %s must be a number greater than 0", key)
	case key != Request && value != math.Trunc(value):
		return "", fmt.Errorf("quota %s must be a whole number of bytes per second", key)
	}
	return strconv.FormatFloat(value, 'f', -1, 64), nil
}

// Select adds one part to an entity. A nil name is the default entity.
func Select(e *meta.Entity, kind string, name *string) error {
	part := Part(e, kind)
	switch {
	case part == nil:
		return fmt.Errorf("unsupported quota entity type %q: use %s or %s", kind, User, ClientID)
	case *part != "":
		return fmt.Errorf("quota entity type %s is named more than once", kind)
	case name == nil:
		*part = meta.DefaultEntity
	default:
		*part = meta.Named(*name)
	}
	return nil
}

// Part returns the entity's selector of a type; nil for an unsupported type.
func Part(e *meta.Entity, kind string) *meta.Selector {
	switch kind {
	case User:
		return &e.User
	case ClientID:
		return &e.Client
	}
	return nil
}

// Limit is the quota that applies to a client. The zero value is no limit.
type Limit struct {
	// Rate is in bytes, or for Request in nanoseconds of CPU, per second.
	Rate    float64
	account account
}

// account identifies the clients that share a quota.
type account struct {
	key          string
	user, client meta.Selector
}

// Find returns a client's most specific quota, in Kafka's order of precedence.
func Find(image *meta.Image, key, principal, clientID string) Limit {
	own := account{key, meta.Named(strings.TrimPrefix(principal, "User:")), meta.Named(clientID)}
	for _, user := range [...]meta.Selector{own.user, meta.DefaultEntity, ""} {
		for _, client := range [...]meta.Selector{own.client, meta.DefaultEntity, ""} {
			text, set := image.ConfigsOf(meta.Entity{User: user, Client: client})[key]
			if !set {
				continue
			}
			rate, err := strconv.ParseFloat(text, 64)
			if err != nil || !(rate > 0) {
				continue
			}
			if key == Request {
				rate *= float64(time.Second) / 100
			}
			if user == "" {
				own.user = ""
			}
			if client == "" {
				own.client = ""
			}
			return Limit{rate, own}
		}
	}
	return Limit{}
}
