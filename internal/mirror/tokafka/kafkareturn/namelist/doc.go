// Package namelist works with sorted lists of the names of topics and groups.
package namelist
