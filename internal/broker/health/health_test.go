package health

import (
	"crypto/x509"
	"math"
	"strings"
	"testing"
	"time"

	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/protocol/auth/tlsconfig"
	"tidemark/internal/testkit/authtest"
)

func TestDiskForecast(t *testing.T) {
	for name, c := range map[string]struct {
		free func(minute int64) int64
		want float64
	}{
		"steady growth": {func(m int64) int64 { return 6000 - 30*m }, 6000},
		"one burst":     {func(m int64) int64 { return 6000 - 5000*(m/90) }, math.Inf(1)},
		"retention":     {func(m int64) int64 { return 6000 - 100*(m%45) }, math.Inf(1)},
	} {
		var minute int64
		d := Disk{Free: func(string) (int64, error) { return c.free(minute), nil }}
		for ; minute <= 100; minute++ {
			d.Sample(time.Unix(60*minute, 0))
		}
		if got := d.secondsLeft(); got != c.want || (d.notes(1) == nil) != math.IsInf(got, 1) || len(d.samples) != samplesKept {
			t.Errorf("%s: %v s, %+v", name, got, d.notes(1))
		}
	}
}

func TestQuorum(t *testing.T) {
	for want, q := range map[string]Quorum{
		"pass 3 voters":                          {HasLeader: true, Voters: 3},
		"warn the quorum of 5 voters can lose 0": {HasLeader: true, Voters: 5, Down: []string{"a", "b"}},
		"warn node 1 knows no leader":            {Voters: 3},
		"fail node 1 cannot reach":               {Lapsed: true},
		"warn the metadata database":             {HasLeader: true, Voters: 1, Bytes: 8, MaxBytes: 10},
	} {
		notes := q.notes(1)
		if last := notes[len(notes)-1]; !strings.HasPrefix(string(last.Level)+" "+last.Detail, want) {
			t.Errorf("%+v, want %s", notes, want)
		}
	}
}

func TestOnlyAuthoritiesInUseCount(t *testing.T) {
	const day = 24 * time.Hour
	authority := func(validity time.Duration) *authtest.Identity {
		return authtest.NewCAWith(t, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(validity) })
	}
	good, soon, expired := authority(90*day), authority(day), authority(-time.Minute)
	for name, c := range map[string]struct {
		issuer     *authtest.Identity
		clientAuth string
		want       verdict.Level
	}{
		"others in a bundle":     {good, "none", verdict.Pass},
		"a CA of clients":        {good, "required", verdict.Warn},
		"its own CA ends soon":   {soon, "none", verdict.Warn},
		"its own CA has expired": {expired, "none", verdict.Fail},
	} {
		own := c.issuer.Issue("node", 90*day)
		stores, err := tlsconfig.NewServer(map[string]string{
			"ssl.keystore.location":       authtest.File(t, own.CertPEM()+own.KeyPEM()),
			"ssl.truststore.certificates": good.CertPEM() + soon.CertPEM() + expired.CertPEM(),
		})
		authtest.Check(t, err)
		if got := Listener("SSL", stores, c.clientAuth).Notes(1, time.Now()); got[0].Level != c.want {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
