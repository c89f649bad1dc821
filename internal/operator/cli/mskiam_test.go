package cli

import (
	"testing"

	"tidemark/internal/protocol/source"
)

// Reading the properties contacts nothing.
func TestTheProgramHasTheMSKMechanism(t *testing.T) {
	c, err := source.NewConfig([]string{"kafka.invalid:9098"}, map[string]string{
		"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "AWS_MSK_IAM",
		"sasl.jaas.config": "software.amazon.msk.auth.iam.IAMLoginModule required;",
	})
	if err != nil || c.SASL.Client.Name() != "AWS_MSK_IAM" {
		t.Fatalf("got %+v, %v", c, err)
	}
}
