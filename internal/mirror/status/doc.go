// Package status defines the requests, results and errors of mirror operations, and their
// wording. The JSON field names are a public interface.
package status
