package config

import (
	"regexp"
	"slices"
	"strings"
)

var securityKey = regexp.MustCompile(`^((ssl|tls|sasl|security|authorizer|principal|super|listener|listeners)(\.|$)|(http|metadata)\.(ssl|token|read\.token)\.|connections\.max\.reauth|controller\.listener\.|mirror\.credential\.)`)

// IsSecurityKey reports whether ignoring an unknown key could weaken security: it is in a
// security namespace, or misspells nearest, a known key that is.
func IsSecurityKey(key, nearest string) bool {
	// Stray characters, such as a pasted no-break space, must not hide a key.
	key = strings.TrimFunc(strings.ToLower(key), func(r rune) bool { return r < 'a' || r > 'z' })
	return securityKey.MatchString(strings.ReplaceAll(key, "_", ".")) || misspellsSecurityKey(key, nearest)
}

func misspellsSecurityKey(key, nearest string) bool {
	return securityKey.MatchString(nearest) && editDistance(key, nearest) <= 2
}

// builtInClasses are the Java classes whose behavior Tidemark implements, by the key that names them.
var builtInClasses = map[string][]string{
	"principal.builder.class":              {"DefaultKafkaPrincipalBuilder", "DefaultPrincipalBuilder"},
	"ssl.engine.factory.class":             {"DefaultSslEngineFactory", "CommonNameLoggingSslEngineFactory"},
	"sasl.login.class":                     {"DefaultLogin", "KerberosLogin", "OAuthBearerRefreshingLogin"},
	"sasl.login.callback.handler.class":    {"OAuthBearerLoginCallbackHandler"},
	"sasl.client.callback.handler.class":   {"SaslClientCallbackHandler", "OAuthBearerSaslClientCallbackHandler", "KerberosClientCallbackHandler", "IAMClientCallbackHandler"},
	"sasl.server.callback.handler.class":   {"OAuthBearerValidatorCallbackHandler", "PlainServerCallbackHandler"},
	"sasl.oauthbearer.jwt.retriever.class": {"DefaultJwtRetriever", "ClientCredentialsJwtRetriever", "FileJwtRetriever"},
	"sasl.oauthbearer.jwt.validator.class": {"DefaultJwtValidator", "BrokerJwtValidator", "ClientJwtValidator"},
}

var standardClass = regexp.MustCompile(`^(?:org\.apache\.kafka\.common\.security|software\.amazon\.msk\.auth\.iam)[a-z.]*\.(\w+)$`)

// IsBuiltInClass reports whether a setting selects a Java class whose behavior is built in.
func IsBuiltInClass(key, value string) bool {
	m := standardClass.FindStringSubmatch(value)
	return m != nil && slices.Contains(builtInClasses[key], m[1])
}

var javaTuning = regexp.MustCompile(`^(ssl\.(provider|keymanager\.algorithm|trustmanager\.algorithm|secure\.random\.implementation|allow\.(dn|san)\.changes)` +
	`|sasl\.login\.(refresh|retry|connect|read)\..*|sasl\.kerberos\.(kinit\.cmd|ticket\.renew\..*|min\.time\.before\.relogin)` +
	`|sasl\.oauthbearer\.(scope\.claim\.name|jwks\.endpoint\.retry\..*|assertion\.(algorithm|claim\.(exp\.seconds|nbf\.seconds|jti\.include))))$`)

// IsJavaOnly reports whether a security setting only selects or tunes a part of the Java
// implementation, without changing who is trusted.
func IsJavaOnly(key, value string) bool {
	return javaTuning.MatchString(key) || IsBuiltInClass(key, value)
}

var listenerOnly = regexp.MustCompile(`^(ssl\.client\.auth|sasl\.enabled\.mechanisms|(security|sasl\.mechanism)\.inter\.broker\.protocol|listeners|sasl\.oauthbearer\.(jwks|expected|allow|clock)\..*)$`)

// IsListenerOnly reports whether a key, often found in client files, means something only to a broker.
func IsListenerOnly(key string) bool { return listenerOnly.MatchString(key) }
