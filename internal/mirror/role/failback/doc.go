// Package failback turns topics that were written here into mirrors of another cluster,
// completes a failback that a crash interrupted, and abandons one that has copied nothing.
package failback
