//go:build bench && kafka && !linux

package kafka_test

import "errors"

func evictFile(string) error { return errors.ErrUnsupported }
