package kerberos

import (
	"errors"
	"slices"

	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/types"
)

// noSecurityLayer is the bit with which each side accepts authentication alone.
const noSecurityLayer = 1

// A role is the sender of a wrap token (RFC 4121).
type role struct {
	flags byte
	usage uint32
}

var (
	initiator = role{0, keyusage.GSSAPI_INITIATOR_SEAL}
	acceptor  = role{1, keyusage.GSSAPI_ACCEPTOR_SEAL}
)

// checkKeyType rejects the ciphers that use the older token format of RFC 1964.
func checkKeyType(key types.EncryptionKey) error {
	if key.KeyType < etypeID.AES128_CTS_HMAC_SHA1_96 || key.KeyType > etypeID.AES256_CTS_HMAC_SHA384_192 {
		return errors.New("the Kerberos session key is not AES; enable AES for the service principal")
	}
	return nil
}

// layerMessage returns the sender's half of the security layer negotiation.
func layerMessage(sender role, key types.EncryptionKey, sequence int64) ([]byte, error) {
	token := gssapi.WrapToken{Flags: sender.flags, SndSeqNum: uint64(uint32(sequence)), Payload: []byte{noSecurityLayer, 0, 0, 0}}
	if err := token.SetCheckSum(key, sender.usage); err != nil {
		return nil, err
	}
	token.EC = uint16(len(token.CheckSum))
	return token.Marshal()
}

// checkLayerMessage verifies the other half, which proves that its sender has the session key.
func checkLayerMessage(sender role, key types.EncryptionKey, message []byte) error {
	var token gssapi.WrapToken
	if token.Unmarshal(message, sender == acceptor) != nil || len(token.Payload) < 4 {
		return errors.New("malformed GSSAPI wrap token")
	}
	body := message[gssapi.HdrLen:]
	rotation := int(token.RRC) % len(body)
	body = slices.Concat(body[rotation:], body[:rotation])
	token.Payload, token.CheckSum = body[:len(token.Payload)], body[len(token.Payload):]
	if ok, _ := token.Verify(key, sender.usage); !ok { // the error reveals the right checksum
		return errors.New("the GSSAPI wrap token has a wrong checksum")
	}
	if token.Payload[0]&noSecurityLayer == 0 {
		return errors.New("GSSAPI security layers are not supported; use SASL_SSL")
	}
	return nil
}
