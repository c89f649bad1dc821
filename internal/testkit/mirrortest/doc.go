// Package mirrortest provides an in-memory node and other fixtures for testing the packages of
// mirror one at a time.
package mirrortest
