package config

import (
	"errors"
	"strings"
	"testing"
)

func TestARejectedListenerSettingSaysWhatToDo(t *testing.T) {
	for name, want := range map[string]string{
		"listener.name.apps.ssl.keystore.location": "reloads the file by itself",
		"ssl.truststore.location":                  "reloads the file by itself",
		"listener.name.apps.ssl.keystore.password": "restart the node",
		"listener.name.apps.no.such.key":           "does not use it",
	} {
		err := ValidateDynamic(map[string]string{name: "x"})
		if !errors.Is(err, ErrDynamicConfig) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
