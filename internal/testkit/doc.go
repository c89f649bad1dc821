// Package testkit groups the support for tests inside this tree. The binary links none of it. Fixtures that start
// processes belong in test/fixture.
//
// It may import: base, config, core, metastore, mirror/host, protocol/source, storage.
package testkit
