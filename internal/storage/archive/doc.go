// Package archive keeps a cluster's records and metadata in object storage.
//
// An Uploader on each node writes the partitions that the node leads and the groups that it
// coordinates. An Index reads an archive: it finds the state at a time, reads its batches, verifies
// them and prunes what has expired. Downloads turns archived partitions into logs on this node.
// Package core/standby/catalog has the format and the decisions.
package archive
