package tlsconfig

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"slices"
	"strings"

	"github.com/youmark/pkcs8"
	"software.sslmate.com/src/go-pkcs12"
)

// decryptPKCS8 decrypts an EncryptedPrivateKeyInfo.
func decryptPKCS8(der []byte, leaf *x509.Certificate, password string) (key any, err error) {
	defer func() {
		if recover() != nil { // pkcs8 does not check the lengths that it passes to the cipher
			key, err = nil, errors.New("the encrypted private key is damaged")
		}
	}()
	if password == "" {
		return nil, errKeyPassword
	}
	if key, err = pkcs8.ParsePKCS8PrivateKey(der, []byte(password)); err == nil {
		return key, nil
	}
	if strings.Contains(err.Error(), "incorrect password") {
		return nil, errKeyPassword
	}
	// Kafka on Java 17 reads only the older ciphers, such as PBE-SHA1-3DES. go-pkcs12
	// implements them, but only for a key inside a store.
	store, err := wrapInStore(der, leaf, password)
	if err != nil {
		return nil, err
	}
	switch key, _, err = pkcs12.Decode(store, password); {
	case err == nil:
		return key, nil
	case strings.Contains(err.Error(), "not supported"):
		return nil, errors.New("the private key's cipher is not supported; convert the key with openssl pkcs8 -topk8 -v2 aes-256-cbc")
	}
	return nil, errKeyPassword
}

// wrapInStore builds a PKCS12 store (RFC 7292) around an encrypted key. The store never leaves
// memory: its MAC (RFC 9579) protects nothing and exists because the library requires one.
func wrapInStore(encryptedKey []byte, leaf *x509.Certificate, password string) (store []byte, err error) {
	der := func(v any) []byte {
		b, marshalErr := asn1.Marshal(v)
		err = errors.Join(err, marshalErr)
		return b
	}
	sequence := func(items ...[]byte) []byte {
		return der(asn1.RawValue{Tag: asn1.TagSequence, IsCompound: true, Bytes: slices.Concat(items...)})
	}
	oid := func(arcs ...int) []byte { return der(append(asn1.ObjectIdentifier{1, 2, 840, 113549}, arcs...)) }
	typed := func(kind, content []byte) []byte {
		return sequence(kind, der(asn1.RawValue{Class: asn1.ClassContextSpecific, IsCompound: true, Bytes: content}))
	}
	data, keyBag, certBag, certificate := oid(1, 7, 1), oid(1, 12, 10, 1, 2), oid(1, 12, 10, 1, 3), oid(1, 9, 22, 1)
	pbmac1, kdf, hmacSHA256 := oid(1, 5, 14), oid(1, 5, 12), sequence(oid(2, 9), asn1.NullBytes)

	bags := sequence(typed(keyBag, encryptedKey), typed(certBag, typed(certificate, der(leaf.Raw))))
	content := sequence(typed(data, der(bags)))
	salt := make([]byte, 16)
	macKey, keyErr := pbkdf2.Key(sha256.New, password, salt, 1, sha256.Size)
	mac := hmac.New(sha256.New, macKey)
	mac.Write(content)
	algorithm := sequence(pbmac1, sequence(sequence(kdf, sequence(der(salt), der(1), der(sha256.Size), hmacSHA256)), hmacSHA256))
	store = sequence(der(3), typed(data, der(content)), sequence(sequence(algorithm, der(mac.Sum(nil))), der(salt)))
	return store, errors.Join(err, keyErr)
}
