package source

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"tidemark/internal/base/properties"
	"tidemark/internal/protocol/auth/jaas"
	"tidemark/internal/protocol/auth/kerberos"
	"tidemark/internal/protocol/auth/oauth"
)

const jaasKey = "sasl.jaas.config"

// NewIAM makes the AWS_MSK_IAM mechanism. Package server sets it when the program is initialized, so that the other
// users of this package do not link the AWS SDK.
var NewIAM = func(jaas.Entry) (sasl.Mechanism, error) {
	return nil, properties.Errorf("sasl.mechanism", "AWS_MSK_IAM is not linked into this program")
}

// SASLConfig says how a client authenticates.
type SASLConfig struct {
	Mechanism string
	// Client implements the mechanism.
	Client sasl.Mechanism
	// Username and Password are set for PLAIN and SCRAM only.
	Username, Password string
	// Advice says what to do when authentication fails, and OtherAdvice when the broker
	// doesn't offer Mechanism; both end a sentence.
	Advice, OtherAdvice string
}

// User returns the client's name at the broker, or "" if only the broker knows it.
func (s *SASLConfig) User() string {
	if named, ok := s.Client.(interface{ Subject() string }); ok {
		return named.Subject()
	}
	return s.Username
}

// mechanismOf applies Kafka's default.
func mechanismOf(props map[string]string) string {
	return strings.ToUpper(cmp.Or(props["sasl.mechanism"], "GSSAPI"))
}

func newSASL(props map[string]string) (*SASLConfig, error) {
	s := &SASLConfig{Mechanism: mechanismOf(props), OtherAdvice: "set sasl.mechanism to one of them"}
	module := jaas.ModuleFor(s.Mechanism)
	login, err := jaas.Parse(props[jaasKey])
	switch {
	case module == "":
		return nil, properties.Errorf("sasl.mechanism", "%q is not supported; use PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER, GSSAPI or AWS_MSK_IAM", s.Mechanism)
	case props[jaasKey] == "":
		return nil, properties.Errorf(jaasKey, "must be set for sasl.mechanism=%s; with a JAAS file, copy the entry of its KafkaClient section", s.Mechanism)
	case err != nil:
		return nil, properties.Errorf(jaasKey, "%w", err)
	case !login.Serves(s.Mechanism):
		return nil, properties.Errorf(jaasKey, "the login module does not match sasl.mechanism=%s, which requires %s", s.Mechanism, module)
	}
	switch module {
	case jaas.OAuth:
		s.Advice = "check the token's issuer, audience and scope against the broker's settings"
		s.Client, err = oauth.NewClient(props, login)
	case jaas.Kerberos:
		s.Advice = "check sasl.kerberos.service.name, the broker's host name and both clocks"
		s.Client, err = kerberos.NewClient(props, login)
	case jaas.IAM:
		s.Advice = "check the AWS credentials and their kafka-cluster:Connect permission"
		s.Client, err = NewIAM(login)
	default:
		s.Advice = "check user name and password in sasl.jaas.config"
		err = s.usePassword(login)
	}
	return s, err
}

func (s *SASLConfig) usePassword(login jaas.Entry) error {
	s.Username, s.Password = login.Options["username"], login.Options["password"]
	switch {
	case s.Username == "":
		return properties.Errorf(jaasKey, `has no username="…" (sasl.username in a librdkafka file)`)
	case s.Password == "":
		return properties.Errorf(jaasKey, `has no password="…" (sasl.password in a librdkafka file)`)
	case login.IsTrue("tokenauth"):
		return properties.Errorf(jaasKey, "delegation tokens (tokenauth) are not supported; give the mirror a SCRAM user")
	}
	s.Client = s.passwordMechanism()
	return nil
}

func (s *SASLConfig) passwordMechanism() sasl.Mechanism {
	switch s.Mechanism {
	case "PLAIN":
		return plain.Auth{User: s.Username, Pass: s.Password}.AsMechanism()
	case "SCRAM-SHA-256":
		return scram.Auth{User: s.Username, Pass: s.Password}.AsSha256Mechanism()
	}
	return scram.Auth{User: s.Username, Pass: s.Password}.AsSha512Mechanism()
}

// CheckAllowed rejects properties that would make a node use credentials of its own machine
// that are not in the allowlist. It reads nothing, and must precede NewConfig for properties
// that arrive over the network: their sender chooses the broker that receives the credentials.
func CheckAllowed(props map[string]string, allowlist []string) (err error) {
	props = trimmed(props)
	check := func(key, path string) {
		if path != "" && !properties.Within(path, allowlist) {
			err = errors.Join(err, properties.Errorf(key, "names a file on the node; use an absolute path and add it to the node's mirror.credential.allowlist"))
		}
	}
	login, _ := jaas.Parse(props[jaasKey]) // NewConfig reports syntax errors
	credentials, _ := kerberos.CredentialFile(login)
	check(jaasKey, credentials)
	for option, value := range login.Prefixed("ssl.") {
		if strings.HasSuffix(option, ".location") {
			check(jaasKey, value)
		}
	}
	check(oauth.TokenURLKey, oauth.FilePath(props[oauth.TokenURLKey]))
	check("ssl.keystore.location", props["ssl.keystore.location"])
	check("ssl.key.location", props["ssl.key.location"])
	if mechanismOf(props) == "AWS_MSK_IAM" && !slices.Contains(allowlist, "aws") {
		err = errors.Join(err, properties.Errorf("sasl.mechanism", "AWS_MSK_IAM uses the node's AWS credentials; add aws to the node's mirror.credential.allowlist"))
	}
	return err
}
