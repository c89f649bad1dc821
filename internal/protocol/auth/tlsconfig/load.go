package tlsconfig

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"

	"tidemark/internal/base/properties"
)

const (
	keystoreKey   = "ssl.keystore.location"
	keyFileKey    = "ssl.key.location"
	truststoreKey = "ssl.truststore.location"
)

// material is what the stores contain.
type material struct {
	pairs   []tls.Certificate
	trusted *x509.CertPool // nil for the system's roots
	// authorities are the certificates in trusted.
	authorities []*x509.Certificate
}

// stampOf changes when one of the stores does.
func stampOf(props map[string]string) (stamp string) {
	for _, key := range []string{keystoreKey, keyFileKey, truststoreKey} {
		if info, err := os.Stat(props[key]); err == nil {
			stamp += fmt.Sprintln(key, info.ModTime().UnixNano(), info.Size(), info.Mode())
		}
	}
	return stamp
}

func load(props map[string]string) (material, error) {
	pairs, keyErr := loadKeys(props)
	authorities, trustErr := loadTrust(props)
	m := material{pairs: pairs, authorities: authorities}
	if len(authorities) > 0 {
		m.trusted = x509.NewCertPool()
	}
	for _, c := range authorities {
		m.trusted.AddCert(c)
	}
	return m, errors.Join(keyErr, trustErr)
}

// content returns a file or its inline alternative, and the key that is set ("" for neither).
func content(props map[string]string, fileKey, inlineKey string) (data []byte, key string, err error) {
	switch {
	case props[inlineKey] != "":
		return []byte(props[inlineKey]), inlineKey, nil
	case props[fileKey] == "":
		return nil, "", nil
	}
	if data, err = properties.ReadBytes(props[fileKey]); err != nil {
		err = properties.Errorf(fileKey, "%w", err)
	}
	return data, fileKey, err
}

func loadKeys(props map[string]string) ([]tls.Certificate, error) {
	store, key, storeErr := content(props, keystoreKey, "ssl.keystore.certificate.chain")
	private, privateKey, err := content(props, keyFileKey, "ssl.keystore.key")
	switch {
	case storeErr != nil || err != nil:
		return nil, errors.Join(storeErr, err)
	case key == "" && privateKey != "":
		return nil, properties.Errorf(privateKey, "a private key and its certificate chain must be set together")
	case key == "":
		return nil, nil
	}
	pairs, err := keyPairs(store, private, props["ssl.keystore.password"], props["ssl.key.password"])
	if err != nil {
		return nil, properties.Errorf(key, "%w", err)
	}
	return pairs, nil
}

func loadTrust(props map[string]string) ([]*x509.Certificate, error) {
	store, key, err := content(props, truststoreKey, "ssl.truststore.certificates")
	if key == "" || err != nil {
		return nil, err
	}
	if key != truststoreKey && props[truststoreKey] != "" {
		return nil, properties.Errorf(key, "cannot be set together with %s", truststoreKey)
	}
	certs, err := trustedCertificates(store, props["ssl.truststore.password"])
	if err != nil {
		return nil, properties.Errorf(key, "%w", err)
	}
	if len(certs) == 0 {
		return nil, properties.Errorf(key, "contains no certificate")
	}
	return certs, nil
}
