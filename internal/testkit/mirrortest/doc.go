// Package mirrortest provides an in-memory node and other fixtures for testing the packages of
// broker/mirror one at a time.
package mirrortest
