// Package mskiam authenticates to Amazon MSK with the AWS_MSK_IAM mechanism.
package mskiam

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/twmb/franz-go/pkg/sasl"
	msk "github.com/twmb/franz-go/pkg/sasl/aws"

	"tidemark/internal/base/properties"
	"tidemark/internal/protocol/auth/jaas"
)

// knownOptions are those of IAMLoginModule. The last three only tune the Java library.
var knownOptions = []string{
	"awsProfileName", "awsRoleArn", "awsRoleSessionName", "awsRoleExternalId", "awsStsRegion",
	"awsRoleAccessKeyId", "awsRoleSecretAccessKey", "awsRoleSessionToken", "awsDebugCreds", "awsMaxRetries", "awsMaxBackOffTimeMs",
}

// New returns the mechanism. Credentials come from the AWS SDK's default chain when first needed.
func New(login jaas.Entry) (sasl.Mechanism, error) {
	for option := range login.Options {
		if !slices.Contains(knownOptions, option) {
			return nil, properties.Errorf("sasl.jaas.config", "has an unsupported option; AWS_MSK_IAM accepts %s", strings.Join(knownOptions, ", "))
		}
	}
	cache := aws.NewCredentialsCache(aws.CredentialsProviderFunc(func(ctx context.Context) (aws.Credentials, error) {
		return retrieve(ctx, login.Options)
	}))
	return msk.ManagedStreamingIAM(func(ctx context.Context) (msk.Auth, error) {
		c, err := cache.Retrieve(ctx)
		if err != nil {
			return msk.Auth{}, fmt.Errorf("cannot get AWS credentials: %w", err)
		}
		return msk.Auth{AccessKey: c.AccessKeyID, SecretKey: c.SecretAccessKey, SessionToken: c.SessionToken, UserAgent: "tidemark"}, nil
	}), nil
}

func retrieve(ctx context.Context, options map[string]string) (aws.Credentials, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second) // the cache removes the caller's deadline
	defer cancel()
	cfg, err := config.LoadDefaultConfig(ctx, config.WithSharedConfigProfile(options["awsProfileName"]),
		config.WithRegion(options["awsStsRegion"]), config.WithDefaultRegion("aws-global"))
	if err != nil {
		return aws.Credentials{}, err
	}
	if id := options["awsRoleAccessKeyId"]; id != "" {
		cfg.Credentials = credentials.NewStaticCredentialsProvider(id, options["awsRoleSecretAccessKey"], options["awsRoleSessionToken"])
	}
	if role := options["awsRoleArn"]; role != "" {
		cfg.Credentials = stscreds.NewAssumeRoleProvider(sts.NewFromConfig(cfg), role, func(o *stscreds.AssumeRoleOptions) {
			o.RoleSessionName = cmp.Or(options["awsRoleSessionName"], "tidemark")
			if id := options["awsRoleExternalId"]; id != "" {
				o.ExternalID = &id
			}
		})
	}
	c, err := cfg.Credentials.Retrieve(ctx)
	// Refresh temporary credentials early, and reread static ones in case their file was rotated.
	keep := time.Minute
	if c.CanExpire {
		keep = time.Until(c.Expires) / 2
	}
	c.CanExpire, c.Expires = true, time.Now().Add(keep)
	return c, err
}
