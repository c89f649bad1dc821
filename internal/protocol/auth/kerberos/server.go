package kerberos

import (
	"context"
	"encoding/asn1"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/jcmturner/gokrb5/v8/asn1tools"
	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/iana"
	"github.com/jcmturner/gokrb5/v8/iana/asnAppTag"
	"github.com/jcmturner/gokrb5/v8/iana/flags"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/iana/msgtype"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/spnego"
	"github.com/jcmturner/gokrb5/v8/types"

	"tidemark/internal/base/properties"
	"tidemark/internal/protocol/auth"
	"tidemark/internal/protocol/auth/jaas"
	"tidemark/internal/protocol/auth/namerules"
)

// Server verifies the tickets of one listener's clients. It never contacts the KDC, and reads
// the keytab for each client, so that new keys take effect at once.
type Server struct {
	keytab, principal string
	rules             namerules.Kerberos
	skew              time.Duration
	replays           *ReplayCache
	log               *slog.Logger
}

// NewServer validates a listener's settings. A node's listeners must share one replay cache.
func NewServer(props map[string]string, login jaas.Entry, replays *ReplayCache, log *slog.Logger) (*Server, error) {
	file, isKeytab := CredentialFile(login)
	if !isKeytab || login.Options["principal"] == "" {
		return nil, properties.Errorf("sasl.jaas.config", "GSSAPI needs a Krb5LoginModule entry with useKeyTab=true, keyTab and principal, here or in sasl.jaas.file")
	}
	conf, err := loadConfig()
	if err != nil {
		return nil, properties.Errorf("sasl.jaas.config", "%w", err)
	}
	s := &Server{keytab: file, principal: qualify(login.Options["principal"], conf), skew: conf.LibDefaults.Clockskew, replays: replays, log: log}
	const rulesKey = "sasl.kerberos.principal.to.local.rules"
	if s.rules, err = namerules.ParseKerberos(props[rulesKey], conf.LibDefaults.DefaultRealm); err != nil {
		err = properties.Errorf(rulesKey, "%w", err)
	}
	if _, keyErr := loadKeytab(file, s.principal); keyErr != nil {
		err = errors.Join(err, properties.Errorf("sasl.jaas.config", "%w", keyErr))
	}
	return s, err
}

// NewExchange starts one client's authentication.
func (s *Server) NewExchange() auth.Exchange { return &exchange{server: s} }

type exchange struct {
	server            *Server
	user              string
	key               types.EncryptionKey
	sequence          int64
	verified, offered bool
}

// Step implements auth.Exchange.
func (e *exchange) Step(_ context.Context, message []byte) (reply []byte, id *auth.Identity, err error) {
	defer recoverAs(&err, "malformed Kerberos token")
	if e.offered {
		// Like Kafka, ignore the authorization id that the message may carry.
		if err := checkLayerMessage(initiator, e.key, message); err != nil {
			return nil, nil, err
		}
		return nil, &auth.Identity{User: e.user}, nil
	}
	if !e.verified {
		if reply, err = e.accept(message); err != nil || reply != nil {
			return reply, nil, err
		}
	}
	e.offered = true
	reply, err = layerMessage(acceptor, e.key, e.sequence)
	return reply, nil, err
}

// accept handles the first message. It returns a reply only for mutual authentication.
func (e *exchange) accept(message []byte) (reply []byte, err error) {
	var token spnego.KRB5Token
	if token.Unmarshal(message) != nil || !token.IsAPReq() {
		return nil, errors.New("malformed Kerberos token")
	}
	req := &token.APReq
	if err := e.server.verify(req); err != nil {
		return nil, err
	}
	// The name and realm come from the KDC's ticket: the client writes the authenticator.
	ticket := req.Ticket.DecryptedEncPart
	if e.user, err = e.server.rules.Map(ticket.CRealm, ticket.CName.NameString); err != nil {
		return nil, err
	}
	e.key, e.sequence, e.verified = ticket.Key, int64(uint32(req.Authenticator.SeqNumber)), true
	if len(req.Authenticator.SubKey.KeyValue) > 0 {
		e.key = req.Authenticator.SubKey
	}
	if err := checkKeyType(e.key); err != nil || !types.IsFlagSet(&req.APOptions, flags.APOptionMutualRequired) {
		return nil, err
	}
	return mutualReply(req, e.sequence)
}

func (s *Server) verify(req *messages.APReq) error {
	keys, err := loadKeytab(s.keytab, s.principal)
	if err != nil {
		s.log.Error("cannot verify a Kerberos ticket", "error", err)
		return errors.New("the broker cannot read its keytab")
	}
	named := req.Ticket.EncPart.KVNO
	req.Ticket.EncPart.KVNO = keyVersion(keys, &req.Ticket)
	if req.Ticket.DecryptEncPart(keys, &req.Ticket.SName) != nil {
		return fmt.Errorf("the broker has no key that decrypts a ticket for %.200q, key version %d", req.Ticket.SName.PrincipalNameString(), named)
	}
	var address types.HostAddress // Java does not compare a ticket's addresses with the connection's either
	if listed := req.Ticket.DecryptedEncPart.CAddr; len(listed) > 0 {
		address = listed[0]
	}
	if ok, err := req.Verify(keys, s.skew, address, nil); !ok || err != nil {
		return fmt.Errorf("the Kerberos ticket is not valid: %v", err)
	}
	return s.replays.add(req.EncryptedAuthenticator.Cipher, 2*s.skew)
}

// keyVersion returns the ticket's key version if the keytab has it, and otherwise the highest, as
// Java does. A keytab that was made from a password often has a guessed version.
func keyVersion(keys *keytab.Keytab, ticket *messages.Ticket) (highest int) {
	for _, e := range keys.Entries {
		if e.Key.KeyType != ticket.EncPart.EType || e.Principal.Realm != ticket.Realm || !slices.Equal(e.Principal.Components, ticket.SName.NameString) {
			continue
		}
		if int(e.KVNO) == ticket.EncPart.KVNO {
			return ticket.EncPart.KVNO
		}
		highest = max(highest, int(e.KVNO))
	}
	return highest
}

// Problems reports a keytab with which no client can authenticate here.
func (s *Server) Problems() []string {
	keys, err := loadKeytab(s.keytab, s.principal)
	if err != nil {
		return []string{"every Kerberos client is rejected: " + err.Error()}
	}
	for _, e := range keys.Entries {
		if checkKeyType(e.Key) == nil {
			return nil
		}
	}
	return []string{"the keytab has no AES key, and Kerberos clients are rejected unless their session key is AES; add AES keys to the principal"}
}

// mutualReply encodes the AP-REP token (RFC 4121, section 4.1), which gokrb5 can only decode.
func mutualReply(req *messages.APReq, sequence int64) ([]byte, error) {
	part, err := asn1.Marshal(messages.EncAPRepPart{CTime: req.Authenticator.CTime, Cusec: req.Authenticator.Cusec, SequenceNumber: sequence})
	if err != nil {
		return nil, err
	}
	encrypted, err := crypto.GetEncryptedData(asn1tools.AddASNAppTag(part, asnAppTag.EncAPRepPart), req.Ticket.DecryptedEncPart.Key, keyusage.AP_REP_ENCPART, 0)
	if err != nil {
		return nil, err
	}
	rep, err := asn1.Marshal(messages.APRep{PVNO: iana.PVNO, MsgType: msgtype.KRB_AP_REP, EncPart: encrypted})
	oid, oidErr := asn1.Marshal(asn1.ObjectIdentifier(gssapi.OIDKRB5.OID()))
	tokenID := []byte{2, 0}
	return asn1tools.AddASNAppTag(slices.Concat(oid, tokenID, asn1tools.AddASNAppTag(rep, asnAppTag.APREP)), 0), errors.Join(err, oidErr)
}
