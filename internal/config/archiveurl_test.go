package config

import (
	"strings"
	"testing"
)

func TestARejectedArchiveURLIsNotRepeated(t *testing.T) {
	_, _, err := Resolve([]Setting{Flag("--set", "archive.url", "s3://key:hunter2@bucket/prefix")})
	if err == nil || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("got %v", err)
	}
}
