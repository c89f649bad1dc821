package kafkaadmin

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
	"tidemark/internal/testkit/mirrortest"
)

func TestAPolicyChangesByWayOfCompactWhereKafkaRequiresThat(t *testing.T) {
	fake, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	if err != nil {
		t.Fatal(err)
	}
	defer fake.Close()
	compacted := false
	fake.ControlKey(int16(kmsg.IncrementalAlterConfigs), func(request kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		change := request.(*kmsg.IncrementalAlterConfigsRequest)
		if compacted || *change.Resources[0].Configs[0].Value == "compact" {
			compacted = compacted || !change.ValidateOnly
			return nil, nil, false
		}
		rejected := []kmsg.IncrementalAlterConfigsResponseResource{{ResourceName: "t", ErrorCode: kerr.PolicyViolation.Code}}
		return &kmsg.IncrementalAlterConfigsResponse{Version: change.Version, Resources: rejected}, nil, true
	})
	kafka, err := mirrortest.NewEnv(t, host.Options{Node: mirrortest.NewNode(t, 1)}).DialWriter(fake.ListenAddrs(), nil, "")
	if err != nil {
		t.Fatal(err)
	}
	defer kafka.Close()
	values := source.ConfigValues{"t": {writeback.CleanupPolicy: new("compact,delete")}}
	if err := errors.Join(Validate(t.Context(), kafka, values), ApplyFinal(t.Context(), kafka, nil, values)); err != nil {
		t.Fatal(err)
	}
	if changed, err := Changed(t.Context(), kafka, values); err != nil || len(changed) > 0 {
		t.Errorf("%v differ: %v", changed, err)
	}
}
