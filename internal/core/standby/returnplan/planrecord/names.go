package planrecord

import "slices"

const AllTopics = "*"

// Named drops the wildcard from a list of topics.
func Named(topics []string) []string {
	return slices.DeleteFunc(slices.Clone(topics), func(t string) bool { return t == AllTopics })
}

// Sorted returns a sorted copy of a list.
func Sorted(topics []string) []string { return slices.Sorted(slices.Values(topics)) }

// Has reports whether a sorted list names a topic.
func Has(topics []string, name string) bool {
	_, found := slices.BinarySearch(topics, name)
	return found
}

// Covers reports whether a sorted list names a topic or has the wildcard.
func Covers(topics []string, name string) bool {
	return Has(topics, name) || Has(topics, AllTopics)
}
