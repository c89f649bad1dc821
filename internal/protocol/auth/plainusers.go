package auth

import (
	"crypto/sha256"
	"crypto/subtle"

	"tidemark/internal/base/properties"
)

// isListedUser checks a password against the user_NAME options of a listener's JAAS entry.
func (v *Verifier) isListedUser(user, password string) bool {
	want, listed := v.opts.PlainUsers[user]
	// A Java client that read a UTF-8 properties file sends each byte as a character.
	return (sameSecret(password, want) || sameSecret(password, properties.FromLatin1(want))) && listed
}

func sameSecret(a, b string) bool {
	x, y := sha256.Sum256([]byte(a)), sha256.Sum256([]byte(b))
	return subtle.ConstantTimeCompare(x[:], y[:]) == 1
}
