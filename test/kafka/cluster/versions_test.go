//go:build kafka && versions

package cluster

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
)

func TestVersionsEnforceACLs(t *testing.T) {
	EachVersion(t, func(t *testing.T, v Version) {
		c := Start(t, Options{Version: v, Authorizer: true, Users: map[string]string{"admin": "pw", "app": "pw"}})
		c.SetFetchQuota("user", "app", 1000)
		for user, want := range map[string]error{"admin": nil, "app": kerr.TopicAuthorizationFailed} {
			adm, err := kadm.NewOptClient(kgo.SeedBrokers(c.Bootstrap()), kgo.SASL(plain.Auth{User: user, Pass: "pw"}.AsMechanism()))
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(adm.Close)
			if _, err := adm.CreateTopic(t.Context(), 1, 1, nil, user); !errors.Is(err, want) {
				t.Errorf("%s creates a topic: %v, want %v", user, err, want)
			}
		}
	})
}
