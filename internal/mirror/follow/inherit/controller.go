package inherit

import (
	"context"
	"slices"
	"strconv"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/config"
	"tidemark/internal/core/errcode"
	"tidemark/internal/protocol/source"
)

const (
	numPartitions     = "num.partitions"
	replicationFactor = "default.replication.factor"
	// controllerTimeout keeps a source without a controller from holding up the discovery of topics.
	controllerTimeout = 3 * time.Second
)

// controllerKeys can be set on a dedicated controller, in which case the brokers describe their built-in values.
var controllerKeys = []string{numPartitions, replicationFactor}

// Controller is implemented by the Brokers that can also ask the source's controller.
type Controller interface {
	ControllerDefaults(ctx context.Context) (partitions int32, replicas int16, err error)
}

var _ Controller = (*source.Client)(nil)

// hasSeparateController is false for ZooKeeper and for other products, which might not honor a request to only validate.
func hasSeparateController(inForce map[string]string) bool {
	return inForce["process.roles"] == "broker"
}

// addControllerDefaults replaces the built-in values of controllerKeys. It leaves a broker's other values, which
// Kafka uses for automatically created topics.
func (v Values) addControllerDefaults(ctx context.Context, controller Controller, before Values) {
	isBuiltIn := func(key string) bool { return v[key] == config.BuiltIn(key) }
	if !slices.ContainsFunc(controllerKeys, isBuiltIn) {
		return
	}
	found := readController(ctx, controller, before)
	for _, key := range controllerKeys {
		if isBuiltIn(key) && found.has(key) {
			v[key] = found[key]
		}
	}
}

// readController returns nil if the source does not show the defaults, and the earlier values after an error that may pass.
func readController(ctx context.Context, controller Controller, before Values) Values {
	ctx, cancel := clock.WithTimeout(ctx, controllerTimeout)
	defer cancel()
	partitions, replicas, err := controller.ControllerDefaults(ctx)
	switch source.CodeOf(err) {
	case source.CodeTopicAuthorizationFailed, source.CodeUnsupportedVersion, errcode.PolicyViolation, errcode.TopicAlreadyExists:
		return nil
	}
	if err != nil {
		return before
	}
	if partitions < 1 || replicas < 1 {
		return nil
	}
	return ValuesOf(map[string]string{numPartitions: strconv.Itoa(int(partitions)), replicationFactor: strconv.Itoa(int(replicas))})
}
