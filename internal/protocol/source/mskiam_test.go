package source

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/protocol/auth/mskiam"
	"tidemark/internal/testkit/authtest"
)

// TestMSKIAM uses mocks of the broker and of STS. It checks whose credentials sign the
// request; computing the signature is franz-go's job.
func TestMSKIAM(t *testing.T) {
	NewIAM = mskiam.New
	sts := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>%s</AccessKeyId><SecretAccessKey>s</SecretAccessKey>
<SessionToken>t</SessionToken><Expiration>2200-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleResult></AssumeRoleResponse>`, r.PostFormValue("RoleSessionName"))
	}))
	defer sts.Close()
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	for name, value := range map[string]string{"EC2_METADATA_DISABLED": "true", "EC2_METADATA_SERVICE_ENDPOINT": sts.URL, "ENDPOINT_URL": sts.URL, "REGION": "eu-west-1",
		"SECRET_ACCESS_KEY": "s", "CONFIG_FILE": authtest.File(t, ""), "SHARED_CREDENTIALS_FILE": authtest.File(t, "[dr]\naws_access_key_id=GOOD\naws_secret_access_key=s\n")} {
		t.Setenv("AWS_"+name, value)
	}
	k := newKfake(t, kfake.NumBrokers(1))
	k.ControlKey(int16(kmsg.SASLHandshake), func(req kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		return req.ResponseKind(), nil, req.(*kmsg.SASLHandshakeRequest).Mechanism == "AWS_MSK_IAM"
	})
	k.ControlKey(int16(kmsg.SASLAuthenticate), func(req kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		var signed map[string]string
		_ = json.Unmarshal(req.(*kmsg.SASLAuthenticateRequest).SASLAuthBytes, &signed)
		resp := req.ResponseKind().(*kmsg.SASLAuthenticateResponse)
		resp.SASLAuthBytes = []byte(`{"version":"2020_10_22"}`)
		if signed["host"] != "127.0.0.1" || signed["x-amz-credential"] != fmt.Sprintf("GOOD/%.8s/eu-west-1/kafka-cluster/aws4_request", signed["x-amz-date"]) {
			resp.ErrorCode = int16(CodeSASLAuthenticationFailed)
		}
		return resp, nil, true
	})
	for _, tc := range []struct {
		key, options string
		kind         error
		want         string
	}{
		{"GOOD", "", nil, ""}, {"OTHER", "awsProfileName=dr", nil, ""}, {"OTHER", `awsRoleArn="arn:aws:iam::1:role/r" awsRoleSessionName=GOOD`, nil, ""},
		{"OTHER", "", ErrAuth, "kafka-cluster:Connect"}, {"", "", ErrAuth, "cannot get AWS credentials"},
	} {
		t.Setenv("AWS_ACCESS_KEY_ID", tc.key)
		_, err := openTo(t, k.ListenAddrs(), map[string]string{"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "AWS_MSK_IAM",
			"sasl.client.callback.handler.class": "software.amazon.msk.auth.iam.IAMClientCallbackHandler",
			jaasKey:                              "software.amazon.msk.auth.iam.IAMLoginModule required " + tc.options + ";"}, Options{}).Metadata(t.Context(), nil)
		checkKind(t, err, tc.kind, tc.want)
	}
}
