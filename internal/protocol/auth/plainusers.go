package auth

import (
	"crypto/sha256"
	"crypto/subtle"

	"golang.org/x/text/encoding/charmap"
)

// isListedUser checks a password against the user_NAME options of a listener's JAAS entry.
func (v *Verifier) isListedUser(user, password string) bool {
	want, listed := v.opts.PlainUsers[user]
	// A Java client that read a UTF-8 properties file sends each byte as a character.
	asJavaReads, _ := charmap.ISO8859_1.NewDecoder().String(want) // every byte is valid
	return (sameSecret(password, want) || sameSecret(password, asJavaReads)) && listed
}

func sameSecret(a, b string) bool {
	x, y := sha256.Sum256([]byte(a)), sha256.Sum256([]byte(b))
	return subtle.ConstantTimeCompare(x[:], y[:]) == 1
}
