package remirror

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
)

// Kafka can lose returned records in a crash or an unclean election, and give their offsets to others. The new ones
// have a later leader epoch, so the end of the return's epoch at Kafka shows which returned records are left.

// kafkaCheckInterval is how often Kafka is asked about returned records that are not confirmed yet.
const kafkaCheckInterval = 30 * time.Second

// confirmAtKafka decides the claims that the mirrored logs cannot, and returns those that are still undecided.
func (svc *Service) confirmAtKafka(ctx context.Context, image *meta.Image, claims []claim) ([]claim, error) {
	byMirror := map[string][]claim{}
	for _, c := range claims {
		_, rec := mirrorOf(image, c)
		if rec != nil && rec.Mirror.State != meta.MirrorPaused && c.NextEpoch > 0 {
			byMirror[rec.Mirror.Name] = append(byMirror[rec.Mirror.Name], c)
		}
	}
	decided := map[string]bool{}
	var failures []error
	for mirror, list := range byMirror {
		proofs, err := svc.askKafka(ctx, mirror, list)
		failures = append(failures, err)
		for i, p := range proofs {
			c := list[i]
			if p == proofLost || c.hasOffsets && p != proofPending {
				err := svc.noteProof(c, p)
				failures = append(failures, err)
				decided[c.entry] = err == nil
			}
		}
	}
	return slices.DeleteFunc(claims, func(c claim) bool { return decided[c.entry] }), errors.Join(failures...)
}

// askKafka returns for each claim whether a mirror's source still has its records. It sets KeptTo in the lost ones.
func (svc *Service) askKafka(ctx context.Context, mirror string, claims []claim) ([]proof, error) {
	rec, err := svc.mirror(mirror)
	if err != nil {
		return nil, err
	}
	kafka, err := svc.env.DialWriter(rec.Bootstrap, rec.ClientConfig, rec.SourceClusterID)
	if err != nil {
		return nil, err
	}
	defer kafka.Close()
	var topics []string
	epochs := map[types.TopicPartition]types.LeaderEpoch{} // a request names a partition once
	for _, c := range claims {
		topics = append(topics, c.Topic)
		epochs[c.TopicPartition] = max(epochs[c.TopicPartition], c.NextEpoch-1)
	}
	view, err := kafkastate.ReadView(ctx, kafka, slices.Compact(planrecord.Sorted(topics)))
	if err != nil {
		return nil, err
	}
	epochEnds := view.EpochEnds(ctx, kafka, epochs)
	bounds := view.Bounds(ctx, kafka, slices.Collect(maps.Keys(epochs)))
	proofs := make([]proof, len(claims))
	for i, c := range claims {
		b := bounds[c.TopicPartition]
		epochEnd, responded := epochEnds[c.TopicPartition]
		switch {
		case b == nil || view.Topics[c.Topic].ID != c.KafkaID:
			proofs[i] = proofExpired
		case b.Err != nil || !responded || epochs[c.TopicPartition] != c.NextEpoch-1:
			proofs[i] = proofPending
		case epochEnd != types.NoOffset && epochEnd < c.To:
			proofs[i] = proofLost
			claims[i].at.KeptTo = epochEnd
		case epochEnd == types.NoOffset || b.Start > c.From || b.End < c.To:
			proofs[i] = proofExpired
		default:
			proofs[i] = proofHeld
		}
	}
	return proofs, nil
}
