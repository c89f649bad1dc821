package tlsconfig

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
)

// KeyAsPEM returns the private key that the settings name, as unencrypted PKCS #8, and its certificate chain.
func KeyAsPEM(props map[string]string) (key, chain string, err error) {
	pairs, err := loadKeys(props)
	if err != nil {
		return "", "", err
	}
	if len(pairs) != 1 {
		return "", "", errors.New("the key store must hold exactly one key")
	}
	der, err := x509.MarshalPKCS8PrivateKey(pairs[0].PrivateKey)
	if err != nil {
		return "", "", err
	}
	for _, certificate := range pairs[0].Certificate {
		chain += string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}))
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})), chain, nil
}
