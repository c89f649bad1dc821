package kafkareturn

import (
	"context"
	"encoding/json"

	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/mirror/tokafka/renumber"
)

const opTranslate = "return-translate"

// Translate returns Kafka's offsets for positions from before a return or a restore. Any node can be asked.
func (svc *Service) Translate(ctx context.Context, name string, r status.TranslateRequest) (status.Translation, error) {
	own, err := svc.translateHere(name, r)
	if err != nil || renumber.Combine(own, nil, nil) == nil {
		return status.Translation{Offsets: own}, err
	}
	body, _ := json.Marshal(r) // it has only strings and numbers
	outcomes, unreached := svc.peers.Everywhere(ctx, opTranslate, peer.Request{Mirror: name, Return: body}, peer.QueryTimeout)
	others := make([][]status.TranslatedOffset, len(outcomes))
	for i, o := range outcomes {
		if err := json.Unmarshal(o.Return, &others[i]); err != nil {
			return status.Translation{}, err
		}
	}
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

func (svc *Service) serveTranslate(_ context.Context, p peer.Request) ([]peer.Outcome, error) {
	var r status.TranslateRequest
	if err := json.Unmarshal(p.Return, &r); err != nil {
		return nil, err
	}
	own, err := svc.translateHere(p.Mirror, r)
	if err != nil {
		return nil, err
	}
	return tasks.EncodeOutcome(own)
}
