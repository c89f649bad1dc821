package source

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/errcode"
)

// ScramUpsertion sets a user's credential, and ScramDeletion removes one.
type (
	ScramUpsertion = kmsg.AlterUserSCRAMCredentialsRequestUpsertion
	ScramDeletion  = kmsg.AlterUserSCRAMCredentialsRequestDeletion
)

// AlterUsers sets and removes SCRAM credentials, of which one that is missing counts as removed. Kafka takes only one
// change of each user in a request.
func (w Writer) AlterUsers(ctx context.Context, set []ScramUpsertion, remove []ScramDeletion) error {
	md, err := w.Metadata(ctx, []string{}) // with ZooKeeper, only the controller serves the request
	if err != nil {
		return err
	}
	request := &kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: set, Deletions: remove}
	resp, err := sendWrite[*kmsg.AlterUserSCRAMCredentialsResponse](ctx, w, md.Controller, request)
	if err != nil {
		return err
	}
	if len(resp.Results) != len(set)+len(remove) {
		return incomplete("AlterUserScramCredentials")
	}
	for _, r := range resp.Results {
		if code := Code(r.ErrorCode); code != CodeNone && code != errcode.ResourceNotFound {
			return Rejection("AlterUserScramCredentials of "+r.User, code, r.ErrorMessage)
		}
	}
	return nil
}
