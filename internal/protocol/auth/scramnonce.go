package auth

import (
	"crypto/subtle"
	"encoding/base64"
	"strings"
)

// finishRepeatedNonce verifies the final SCRAM message of a client that puts its own nonce in
// front of the server's once more, as older librdkafka does. Kafka 3.9 accepts any nonce that
// ends with the server's, while the SCRAM library requires an equal one. The proof still covers
// the server's nonce, so it cannot be replayed.
func (l *Login) finishRepeatedNonce(user, final string) (reply string, ok bool) {
	first := strings.SplitN(l.clientFirst, ",", 3) // the library has validated it
	header, bare := first[0]+","+first[1]+",", first[2]
	nonce, _, _ := strings.Cut(strings.TrimPrefix(l.serverFirst, "r="), ",")
	withoutProof, encoded, _ := strings.Cut(final, ",p=")
	sent, bound := strings.CutPrefix(withoutProof, "c="+base64.StdEncoding.EncodeToString([]byte(header))+",r=")
	c, known := l.v.opts.Lookup(user, l.mechanism)
	if !known {
		c = l.v.madeUp(user, l.mechanism)
	}
	algorithm := algorithmOf(l.mechanism)
	h := algorithm()
	proof, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil || !bound || !strings.HasSuffix(sent, nonce) || len(proof) != h.Size() {
		return "", false
	}
	transcript := bare + "," + l.serverFirst + "," + withoutProof
	subtle.XORBytes(proof, proof, keyed(algorithm, c.StoredKey, transcript))
	h.Write(proof)
	if subtle.ConstantTimeCompare(h.Sum(nil), c.StoredKey) != 1 {
		return "", false
	}
	return "v=" + base64.StdEncoding.EncodeToString(keyed(algorithm, c.ServerKey, transcript)), true
}
