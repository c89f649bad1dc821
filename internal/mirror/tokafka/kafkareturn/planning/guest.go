package planning

import (
	"context"
	"fmt"

	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
)

// checkGuestOptions rejects the choices that only a return as Kafka's client has.
func checkGuestOptions(r status.ReturnRequest) error {
	if r.Guest && len(r.Append)+len(r.Renumber) > 0 {
		return fmt.Errorf("%w: --broker-config keeps all offsets, so leave out --append and --renumber",
			mirrorconfig.ErrSpec)
	}
	return nil
}

// wayOption says how the command line chooses a way.
func wayOption(isGuest bool) string {
	if isGuest {
		return "with --broker-config, on a machine at Kafka's site"
	}
	return "without --broker-config"
}

func (r *reader) checkTakeover(ctx context.Context, q returnplan.TakeoverQuestion) (verdict returnplan.Takeover, err error) {
	rehearsal := kafkaadmin.GuestRehearsal{Kafka: r.kafka, ID: r.ret.ID}
	topic, err := rehearsal.Topic(ctx, q.Topic, r.view.Brokers)
	if err == nil {
		verdict.Denied, err = rehearsal.Check(ctx, r.view.Controller, topic)
	}
	verdict.Prefix = kafkaadmin.Prefix(q.Topic)
	verdict.Rejection, err = rejectionOf(err)
	return verdict, err
}

// readHosting leaves out what the user may not read.
func (r *reader) readHosting(ctx context.Context, _ returnplan.HostingQuestion) (h returnplan.Hosting, err error) {
	for _, b := range r.view.Brokers {
		h.Hosts = append(h.Hosts, b.Host)
	}
	h.MetadataVersion, err = r.kafka.FeatureLevel(ctx, "metadata.version")
	if err == nil {
		h.IsStrimzi, err = kafkaadmin.IsStrimzi(ctx, r.kafka, r.view.Controller)
	}
	if err == nil {
		moving, failure := r.kafka.Reassigning(ctx, r.view.Controller)
		for tp := range moving {
			if planrecord.Has(r.topics, tp.Topic) {
				h.Reassigning = append(h.Reassigning, tp)
			}
		}
		err = failure
	}
	_, err = rejectionOf(err)
	return h, err
}
