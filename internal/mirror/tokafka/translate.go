package tokafka

import (
	"context"

	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/mirror/tokafka/renumber"
)

var opTranslate = peer.Operation[status.TranslateRequest, []status.TranslatedOffset]{
	Name: "return-translate", Timeout: peer.QueryTimeout, Field: peer.FieldReturn,
}

// Translate returns Kafka's offsets for positions from before a return or a restore. Any node can be asked.
func (svc *Service) Translate(ctx context.Context, name string, r status.TranslateRequest) (status.Translation, error) {
	own, err := svc.translateHere(name, r)
	if err != nil || renumber.Combine(own, nil, nil) == nil {
		return status.Translation{Offsets: own}, err
	}
	others, unreached := opTranslate.Everywhere(ctx, svc.peers, name, r)
	err = renumber.Combine(own, others, unreached)
	return status.Translation{Offsets: own}, err
}

func (svc *Service) translateHere(name string, r status.TranslateRequest) ([]status.TranslatedOffset, error) {
	rec, err := svc.mirror(name)
	if err != nil {
		return nil, err
	}
	return tasks.Tables(svc.env).Translate(rec, r.Offsets)
}

func (svc *Service) serveTranslate(
	_ context.Context, h peer.Header, r status.TranslateRequest,
) ([]status.TranslatedOffset, error) {
	return svc.translateHere(h.Mirror, r)
}
