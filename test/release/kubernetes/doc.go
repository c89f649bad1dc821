// Package kubernetes holds the tests that run the Helm chart on a real Kubernetes node, which testdata/on-node starts.
package kubernetes
