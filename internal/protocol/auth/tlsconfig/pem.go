package tlsconfig

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"regexp"
	"strings"

	"tidemark/internal/base/properties"
)

var pemBlock = regexp.MustCompile(`(?s)-+BEGIN\s+([A-Z0-9 ]+?)-+(.*?)-+END\s[A-Z0-9 ]+-{1,5}`)

// pemBlocks accepts any white space, because a properties file joins continued lines.
func pemBlocks(data []byte) (blocks []*pem.Block, err error) {
	text, err := properties.Decode(data)
	if err != nil {
		return nil, errFormat
	}
	for _, m := range pemBlock.FindAllStringSubmatch(text, -1) {
		if block, _ := pem.Decode([]byte(m[0])); block != nil {
			blocks = append(blocks, block)
		} else if der, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(m[2]), "")); err == nil {
			blocks = append(blocks, &pem.Block{Type: m[1], Bytes: der})
		}
	}
	if len(blocks) == 0 {
		return nil, errFormat
	}
	return blocks, nil
}

func pemCertificates(blocks []*pem.Block) (certs []*x509.Certificate) {
	for _, block := range blocks {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil {
			certs = append(certs, c)
		}
	}
	return certs
}

func pemKeyPair(data, separateKey []byte, password string) ([]tls.Certificate, error) {
	blocks, err := pemBlocks(data)
	if err != nil {
		return nil, err
	}
	chain := pemCertificates(blocks)
	if len(chain) == 0 {
		return nil, errors.New("contains no certificate")
	}
	if separateKey != nil {
		blocks, _ = pemBlocks(separateKey) // reported below
	}
	for _, block := range blocks {
		if strings.HasSuffix(block.Type, "PRIVATE KEY") {
			key, err := pemKey(block, chain[0], password)
			if err != nil {
				return nil, err
			}
			return keyPair(key, chain)
		}
	}
	return nil, errors.New("no PEM private key found")
}

func pemKey(block *pem.Block, leaf *x509.Certificate, password string) (any, error) {
	switch {
	case block.Type == "ENCRYPTED PRIVATE KEY":
		return decryptPKCS8(block.Bytes, leaf, password)
	case block.Headers["DEK-Info"] != "":
		//lint:ignore SA1019 librdkafka reads OpenSSL's traditional format, so users have such keys
		der, _ := x509.DecryptPEMBlock(block, []byte(password))
		if key, err := parseKey(der); err == nil {
			return key, nil
		}
		return nil, errKeyPassword
	}
	return parseKey(block.Bytes)
}

func parseKey(der []byte) (any, error) {
	if key, err := x509.ParsePKCS8PrivateKey(der); err == nil {
		return key, nil
	}
	if key, err := x509.ParsePKCS1PrivateKey(der); err == nil {
		return key, nil
	}
	if key, err := x509.ParseECPrivateKey(der); err == nil {
		return key, nil
	}
	return nil, errors.New("the private key is not a valid RSA, ECDSA or Ed25519 key")
}
