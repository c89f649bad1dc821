package kafkaaccess

import (
	"context"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/protocol/source"
)

// scramMechanisms are in the order of Kafka's codes, which begin at 1.
var scramMechanisms = []string{meta.ScramSHA256, meta.ScramSHA512}

// SetUsers gives Kafka credentials, which must have their salted passwords.
func SetUsers(ctx context.Context, kafka source.Writer, credentials []meta.ScramRecord) error {
	for i, mechanism := range scramMechanisms { // a request may name each user only once
		var set []source.ScramUpsertion
		for _, c := range credentials {
			if c.Mechanism == mechanism {
				set = append(set, source.ScramUpsertion{
					Name: c.User, Mechanism: int8(i + 1), Iterations: c.Iterations, Salt: c.Salt, SaltedPassword: c.SaltedPassword,
				})
			}
		}
		for chunk := range slices.Chunk(set, kafkaadmin.TopicsPerRequest) {
			if err := kafka.AlterUsers(ctx, chunk, nil); err != nil {
				return err
			}
		}
	}
	return nil
}

// RemoveUsers removes those of the credentials that Kafka has.
func RemoveUsers(ctx context.Context, kafka source.Writer, ids []meta.ScramID) error {
	for i, mechanism := range scramMechanisms {
		var remove []source.ScramDeletion
		for _, id := range ids {
			if id.Mechanism == mechanism {
				remove = append(remove, source.ScramDeletion{Name: id.User, Mechanism: int8(i + 1)})
			}
		}
		for chunk := range slices.Chunk(remove, kafkaadmin.TopicsPerRequest) {
			if err := kafka.AlterUsers(ctx, nil, chunk); err != nil {
				return err
			}
		}
	}
	return nil
}
