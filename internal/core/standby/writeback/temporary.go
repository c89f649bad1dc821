package writeback

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

const (
	dayMs = types.Millis(24 * 3_600_000)
	// PostponeMs is how long a return of recent records leaves the limits on timestamps alone.
	PostponeMs = dayMs
	// FutureMs is how far a timestamp may be ahead and still count as recent.
	FutureMs = types.Millis(60_000)
	// century is as good as unlimited, because no record is older than 1970.
	century  = "3153600000000"
	petabyte = "1000000000000000"
)

// CanPostpone reports whether the records stay well within a topic's limits on timestamps for PostponeMs.
func CanPostpone(t *meta.ReturnTopic, c Configs, surveys []Survey, now types.Millis) bool {
	changesPolicy := slices.ContainsFunc(t.Settings, func(s meta.ReturnSetting) bool { return s.Key == CleanupPolicy })
	ahead := types.Millis(c.Number(TimestampAfter))
	if t.Recreates() || t.Pads() || changesPolicy || ahead >= 0 && ahead < 10*FutureMs {
		return false
	}
	return slices.ContainsFunc(t.Settings, isPostponable) && !slices.ContainsFunc(surveys, func(s Survey) bool {
		return s.FirstAt <= 0 || s.HasFuture || c.Retention().IsTooOld(s.FirstAt, now+2*PostponeMs)
	})
}

func isPostponable(s meta.ReturnSetting) bool {
	return (s.Key == RetentionMs || s.Key == TimestampAfter) && s.Before == s.After
}

// Applied returns those of a topic's settings that the operation has written, or is about to.
func Applied(t meta.ReturnTopic) []meta.ReturnSetting {
	if !t.UnderRetention {
		return t.Settings
	}
	return slices.DeleteFunc(slices.Clone(t.Settings), isPostponable)
}

// Substitutes returns the values, best first, that can stand in for a setting that lifts a limit. It returns none for
// any other setting. A retention.ms may be as short as leastMs, unless that is negative.
func Substitutes(s meta.ReturnSetting, leastMs types.Millis) []string {
	switch {
	case s.Key == SegmentMs:
		return segmentAges(s)
	case s.During == unlimited && strings.HasSuffix(s.Key, ".ms"):
		return []string{century}
	case s.During == "-1" && s.Key == RetentionBytes:
		return []string{petabyte}
	case s.During != "-1" || s.Key != RetentionMs:
		return nil
	case leastMs < 0:
		return []string{century}
	}
	var values []string
	for _, days := range []types.Millis{36500, 3650, 365, 90, 30, 14, 7, 3, 1} {
		if days*dayMs > leastMs {
			values = append(values, strconv.FormatInt(int64(days*dayMs), 10))
		}
	}
	return append(values, strconv.FormatInt(int64(leastMs), 10))
}

// defaultSegmentMs is Kafka's default, under which a year of records takes 52 segments.
const defaultSegmentMs = 7 * dayMs

// segmentAges returns the substitutes for a lifted segment.ms. None is shorter than Kafka's default.
func segmentAges(s meta.ReturnSetting) (values []string) {
	if s.During == s.After {
		return nil
	}
	own, _ := strconv.ParseInt(s.After, 10, 64)
	for _, age := range []types.Millis{365 * dayMs, 90 * dayMs, 30 * dayMs, defaultSegmentMs} {
		if int64(age) > own {
			values = append(values, strconv.FormatInt(int64(age), 10))
		}
	}
	if own >= int64(defaultSegmentMs) {
		values = append(values, s.After)
	}
	return values
}

// MayStayInherited reports whether a copy can do with the brokers' default for a setting that Kafka does not let it set.
func MayStayInherited(s meta.ReturnSetting, defaults map[string]string) bool {
	inherited := Configs{Inherited: defaults}.Number(SegmentMs)
	return s.Key == SegmentMs && s.After == "" && inherited >= int64(defaultSegmentMs)
}

// OwnValues returns a topic's settings once nothing is temporary, which for a restore is after --finish.
func OwnValues(t *meta.ReturnTopic) map[string]*string {
	values := Values(t.Settings, After)
	if t.Past != nil {
		maps.Copy(values, Values(t.Past.Final, After))
	}
	return values
}

// Substitute replaces a temporary value, also where a restored topic keeps it until --finish.
func Substitute(t *meta.ReturnTopic, key, value string) {
	hasKey := func(s meta.ReturnSetting) bool { return s.Key == key }
	t.Settings = WithDuring(t.Settings, key, value)
	if t.Past == nil {
		return
	}
	if old := t.Past.Old; key == SegmentMs && old != nil && slices.ContainsFunc(old.Settings, hasKey) {
		old.Settings = WithDuring(old.Settings, key, value) // an abort meets the same policy
	}
	if i := slices.IndexFunc(t.Past.Final, hasKey); i >= 0 {
		t.Past.Final[i].Before, t.Past.Final[i].During = value, value
		t.Settings[slices.IndexFunc(t.Settings, hasKey)].After = value
	}
}

// WithDuring returns settings in which a key has a value during the copy.
func WithDuring(settings []meta.ReturnSetting, key, value string) []meta.ReturnSetting {
	settings = slices.Clone(settings)
	i := slices.IndexFunc(settings, func(s meta.ReturnSetting) bool { return s.Key == key })
	if i < 0 {
		return append(settings, meta.ReturnSetting{Key: key, During: value})
	}
	settings[i].During, settings[i].EmptyDuring = value, false
	return settings
}

// NumberDuring returns the value of a numeric setting during the copy, or -1 if it has none.
func NumberDuring(settings []meta.ReturnSetting, key string) int64 {
	for _, s := range settings {
		if n, err := strconv.ParseInt(s.During, 10, 64); s.Key == key && err == nil {
			return n
		}
	}
	return -1
}
