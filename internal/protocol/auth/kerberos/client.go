package kerberos

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/jcmturner/gokrb5/v8/client"
	"github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/credentials"
	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/iana/nametype"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/spnego"
	"github.com/jcmturner/gokrb5/v8/types"
	"github.com/twmb/franz-go/pkg/sasl"

	"tidemark/internal/base/properties"
	"tidemark/internal/protocol/auth/jaas"
)

// ticketRefresh is how long a service ticket is reused, and so how soon a new service key is noticed.
const ticketRefresh = 5 * time.Minute

// Client is a sasl.Mechanism. It reads its keytab or ticket cache for each new service ticket.
type Client struct {
	conf               *config.Config
	service, principal string
	file               string
	isKeytab           bool

	turn    chan struct{} // guards tickets
	tickets map[string]ticket
}

type ticket struct {
	messages.Ticket
	key              types.EncryptionKey
	owner            *credentials.Credentials
	checked, expires time.Time
}

// NewClient validates a client's settings without contacting the KDC.
func NewClient(props map[string]string, login jaas.Entry) (*Client, error) {
	c := &Client{service: cmp.Or(login.Options["serviceName"], props["sasl.kerberos.service.name"]), turn: make(chan struct{}, 1), tickets: map[string]ticket{}}
	if c.service == "" {
		return nil, properties.Errorf("sasl.kerberos.service.name", "must be set for GSSAPI; it is usually kafka")
	}
	if c.file, c.isKeytab = CredentialFile(login); c.file == "" {
		return nil, properties.Errorf("sasl.jaas.config", "GSSAPI needs useKeyTab=true with keyTab and principal, or useTicketCache=true")
	}
	var err error
	if c.conf, err = loadConfig(); err == nil && login.Options["principal"] != "" {
		c.principal = qualify(login.Options["principal"], c.conf)
	}
	if err == nil && c.isKeytab {
		_, err = loadKeytab(c.file, c.principal)
	}
	if err != nil {
		return nil, properties.Errorf("sasl.jaas.config", "%w", err)
	}
	return c, nil
}

// Name implements sasl.Mechanism.
func (c *Client) Name() string { return "GSSAPI" }

// Subject returns the user name that Kafka's default rule gives the principal, or "" if it is unknown.
func (c *Client) Subject() string { return c.principal[:max(0, strings.IndexAny(c.principal, "/@"))] }

// Authenticate implements sasl.Mechanism.
func (c *Client) Authenticate(ctx context.Context, address string) (sasl.Session, []byte, error) {
	host, _, _ := net.SplitHostPort(address)
	t, err := c.ticketFor(ctx, strings.ToLower(host))
	if err != nil {
		return nil, nil, fmt.Errorf("cannot get a Kerberos ticket for %s/%s: %w", c.service, host, err)
	}
	token, err := spnego.NewKRB5TokenAPREQ(&client.Client{Credentials: t.owner}, t.Ticket, t.key, []int{gssapi.ContextFlagInteg}, nil)
	if err != nil {
		return nil, nil, err
	}
	first, err := token.Marshal()
	return clientSession(t.key), first, err
}

type clientSession types.EncryptionKey

// Challenge implements sasl.Session. Sequence checking was not requested, so the number is 0.
func (s clientSession) Challenge(message []byte) (bool, []byte, error) {
	if err := checkLayerMessage(acceptor, types.EncryptionKey(s), message); err != nil {
		return false, nil, err
	}
	reply, err := layerMessage(initiator, types.EncryptionKey(s), 0)
	return true, reply, err
}

func (c *Client) ticketFor(ctx context.Context, host string) (ticket, error) {
	select {
	case c.turn <- struct{}{}:
	case <-ctx.Done():
		return ticket{}, ctx.Err()
	}
	// gokrb5 cannot be cancelled. Its own timeouts end this goroutine, and the turn allows only one.
	var t ticket
	done := make(chan error, 1)
	go func() {
		defer func() { <-c.turn }()
		err := c.refresh(host)
		t = c.tickets[host]
		done <- err
	}()
	select {
	case err := <-done:
		return t, err
	case <-ctx.Done():
		return ticket{}, fmt.Errorf("no response from the KDC: %w", ctx.Err())
	}
}

// refresh keeps a valid ticket when the KDC is unavailable.
func (c *Client) refresh(host string) error {
	t := c.tickets[host]
	if time.Since(t.checked) < ticketRefresh && time.Until(t.expires) > time.Minute {
		return nil
	}
	if next, err := c.request(host); err == nil {
		t = next
	} else if time.Now().After(t.expires) {
		return err
	}
	t.checked = time.Now()
	c.tickets[host] = t
	return nil
}

func (c *Client) request(host string) (t ticket, err error) {
	defer recoverAs(&err, "malformed ticket cache or KDC response")
	login := c.loginFromCache
	if c.isKeytab {
		login = c.loginWithKeytab
	}
	cl, t, err := login()
	if err != nil {
		return t, err
	}
	defer cl.Destroy()
	exchange := func(service, realm string) error {
		_, rep, err := cl.TGSREQGenerateAndExchange(types.NewPrincipalName(nametype.KRB_NT_PRINCIPAL, service), realm, t.Ticket, t.key, false)
		t = ticket{Ticket: rep.Ticket, key: rep.DecryptedEncPart.Key, expires: rep.DecryptedEncPart.EndTime, owner: cl.Credentials}
		return err
	}
	own := cl.Credentials.Realm()
	realm := cmp.Or(c.conf.ResolveRealm(host), c.conf.LibDefaults.DefaultRealm, own)
	if realm != own {
		err = exchange("krbtgt/"+realm, own)
	}
	if err == nil {
		err = exchange(c.service+"/"+host, realm)
	}
	return t, cmp.Or(err, checkKeyType(t.key))
}

// loginWithKeytab returns a ticket-granting ticket.
func (c *Client) loginWithKeytab() (*client.Client, ticket, error) {
	keys, err := loadKeytab(c.file, c.principal)
	if err != nil {
		return nil, ticket{}, err
	}
	name, realm, _ := strings.Cut(c.principal, "@")
	cl := client.NewWithKeytab(name, realm, keys, c.conf, client.DisablePAFXFAST(true))
	req, err := messages.NewASReqForTGT(realm, c.conf, cl.Credentials.CName())
	if err != nil {
		return nil, ticket{}, err
	}
	rep, err := cl.ASExchange(realm, req, 0)
	if err != nil {
		return nil, ticket{}, fmt.Errorf("login of %s with keytab %s failed: %w", c.principal, c.file, err)
	}
	return cl, ticket{Ticket: rep.Ticket, key: rep.DecryptedEncPart.Key}, nil
}

// loginFromCache returns the ticket-granting ticket that kinit stored.
func (c *Client) loginFromCache() (cl *client.Client, t ticket, err error) {
	cache, err := credentials.LoadCCache(c.file)
	if err != nil {
		return nil, t, fmt.Errorf("cannot read the ticket cache; run kinit with a FILE: cache: %w", err)
	}
	realm := cache.GetClientRealm()
	if owner := cache.GetClientPrincipalName().PrincipalNameString() + "@" + realm; c.principal != "" && owner != c.principal {
		return nil, t, fmt.Errorf("ticket cache %s belongs to %q, not %q", c.file, owner, c.principal)
	}
	tgt, ok := cache.GetEntry(types.NewPrincipalName(nametype.KRB_NT_SRV_INST, "krbtgt/"+realm))
	if !ok || time.Now().After(tgt.EndTime) {
		return nil, t, fmt.Errorf("the ticket in %s is missing or has expired; run kinit", c.file)
	}
	t.key = tgt.Key
	if err = t.Unmarshal(tgt.Ticket); err == nil {
		cl, err = client.NewFromCCache(cache, c.conf)
	}
	return cl, t, err
}
