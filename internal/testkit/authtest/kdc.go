package authtest

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"tidemark/internal/testkit/await"
)

const krb5Conf = `[libdefaults]
default_realm = TIDEMARK.TEST
dns_lookup_kdc = false
dns_lookup_realm = false
dns_uri_lookup = false
dns_canonicalize_hostname = false
qualify_shortname = ""
rdns = false
udp_preference_limit = 1
[realms]
TIDEMARK.TEST = {
  kdc = %[1]s
  kdc_listen = %[1]s
  kdc_tcp_listen = %[1]s
  database_name = %[2]s/principals
  key_stash_file = %[2]s/stash
}
[logging]
default = FILE:%[2]s/log
`

// KDC is MIT Kerberos serving the realm TIDEMARK.TEST, with DNS lookups off.
type KDC struct {
	// Config is the path of krb5.conf.
	Config string
	t      testing.TB
}

// StartKDC starts a KDC on a loopback port, and points the test's environment at it.
func StartKDC(t testing.TB, port int) *KDC {
	dir, address := t.TempDir(), fmt.Sprint("127.0.0.1:", port)
	k := &KDC{Config: File(t, fmt.Sprintf(krb5Conf, address, dir)), t: t}
	t.Setenv("KRB5_CONFIG", k.Config)
	t.Setenv("KRB5_KDC_PROFILE", k.Config)
	t.Setenv("KRB5CCNAME", "FILE:"+filepath.Join(dir, "cache"))
	t.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin")
	k.Run("kdb5_util", "create", "-s", "-P", "master")
	cmd := exec.CommandContext(t.Context(), "krb5kdc", "-n")
	Check(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	await.NoError(t, time.Minute, "the KDC listens", func() error {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return k
}

// Run runs one of MIT's tools.
func (k *KDC) Run(tool string, args ...string) {
	k.t.Helper()
	if out, err := exec.Command(tool, args...).CombinedOutput(); err != nil {
		k.t.Fatalf("%s (from krb5-kdc, krb5-admin-server or krb5-user): %v\n%s", tool, err, out)
	}
}

// Keytab creates a principal and returns the path of its keytab.
func (k *KDC) Keytab(principal string) string {
	path := filepath.Join(k.t.TempDir(), "keytab")
	k.Run("kadmin.local", "addprinc", "-randkey", "+requires_preauth", principal)
	k.Run("kadmin.local", "ktadd", "-k", path, principal)
	return path
}

// Login creates a principal and returns its sasl.jaas.config.
func (k *KDC) Login(principal string) string {
	return fmt.Sprintf(`com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true keyTab=%q principal="%s@TIDEMARK.TEST";`, k.Keytab(principal), principal)
}
