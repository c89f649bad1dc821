// Package copytasks has the tasks of package asclient, which run at each partition's leader.
package copytasks
