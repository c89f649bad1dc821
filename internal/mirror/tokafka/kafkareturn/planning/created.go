package planning

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/protocol/source"
)

// A created topic is like the source's. The preview names whatever Kafka does not allow of that.

// validateCreation asks whether Kafka would create a topic, also if it has one of that name now.
func (p *planner) validateCreation(ctx context.Context, t source.NewTopic) (source.TopicDefaults, error) {
	if p.view.Topics[t.Name] != nil {
		return p.rehearsal().Validate(ctx, p.view.Controller, t)
	}
	return p.kafka.CreateTopic(ctx, p.view.Controller, t, true)
}

func originalOf(local *meta.Topic) meta.OriginalTopic {
	return *cmp.Or(local.Record.Original, &meta.OriginalTopic{})
}

// defaultsFor returns the configs and replication factor that a new topic would get.
func (p *planner) defaultsFor(ctx context.Context, local *meta.Topic) (source.TopicDefaults, error) {
	chosen, original := p.request.ReplicationFactor, originalOf(local).Replicas
	fresh := source.NewTopic{Name: local.Record.Name, Partitions: local.Record.Partitions, Replicas: cmp.Or(chosen, -1)}
	d, err := p.validateCreation(ctx, fresh)
	if err == nil && len(d.Configs) == 0 {
		err = fmt.Errorf("no default configs came from Kafka for topic %s; create it there first", fresh.Name)
	}
	if err != nil || chosen > 0 {
		return d, err
	}
	rec, _ := p.image.Partition(local.ID, 0)
	fresh.Replicas = min(cmp.Or(original, max(d.Replicas, int16(len(rec.Target())))), int16(len(p.view.Brokers)))
	if fresh.Replicas == d.Replicas {
		return d, nil
	}
	wanted, err := p.validateCreation(ctx, fresh) // a provider may reject the number, or replace it
	if kafkaadmin.IsForbidden(err) {
		return d, nil
	}
	return wanted, err
}

// addOriginalSettings gives a created topic the source's settings that the standby did not copy.
func (p *planner) addOriginalSettings(local *meta.Topic, wanted map[string]string, excluded []string, replicas int16) {
	for key, value := range originalOf(local).Configs {
		if _, setHere := local.Record.Configs[key]; !setHere || slices.Contains(excluded, key) {
			wanted[key] = value
		}
	}
	if minISR, _ := strconv.Atoi(wanted[writeback.MinISR]); minISR > int(replicas) {
		wanted[writeback.MinISR] = strconv.Itoa(int(replicas))
	}
}

// dropForbidden leaves out the settings that Kafka does not allow, unless they decide which records a topic takes or keeps.
func (p *planner) dropForbidden(ctx context.Context, local *meta.Topic, d *draft) error {
	fresh := source.NewTopic{Name: local.Record.Name, Partitions: local.Record.Partitions, Replicas: d.replicas}
	validate := func(values map[string]*string) (err error) {
		if p.view.Topics[fresh.Name] != nil {
			return p.kafka.AlterConfigs(ctx, source.ConfigValues{fresh.Name: values}, true)
		}
		fresh.Configs = values
		_, err = p.validateCreation(ctx, fresh)
		return err
	}
	settings, _ := writeback.Settings(d.configs, writeback.Needs{})
	all, allowed := map[string]*string{}, map[string]*string{}
	var optional []string
	for _, s := range settings {
		if s.After == s.Before || s.After == "" {
			continue
		}
		all[s.Key] = &s.After
		if slices.Contains(lifetimeKeys, s.Key) || s.Key == writeback.TimestampType || s.Key == writeback.MaxBytes {
			allowed[s.Key] = &s.After
		} else {
			optional = append(optional, s.Key)
		}
	}
	if len(optional) == 0 || !kafkaadmin.IsForbidden(validate(all)) || validate(allowed) != nil {
		return nil // the validation of the whole plan reports any error
	}
	for _, key := range optional {
		allowed[key] = all[key]
		switch err := validate(allowed); {
		case kafkaadmin.IsForbidden(err):
			delete(allowed, key)
			delete(d.configs.Wanted, key)
			d.configs.Pinned = slices.DeleteFunc(d.configs.Pinned, func(pinned string) bool { return pinned == key })
			p.notes.AddFor(warning("setting-lost", "%s", lacksSetting(key, *all[key])), fresh.Name)
		case err != nil:
			return err
		}
	}
	return nil
}

func lacksSetting(key, value string) string {
	return fmt.Sprintf("These topics will LACK %s=%s, because Kafka rejects it or has the topic without it", key, value)
}

// explainLacking compares a topic that is not the one that was mirrored with that one.
func (p *planner) explainLacking(local *meta.Topic, d *draft) {
	name, original := local.Record.Name, originalOf(local)
	if original.Replicas == 0 {
		if p.promotions(local.ID) > 0 || p.early {
			p.notes.AddFor(warning("original-unknown",
				"The source's replication factor and uncopied settings, such as min.insync.replicas and tiering, "+
					"are recorded only from feature level 8. Check them afterwards on"), name)
		}
		return
	}
	if replicas := cmp.Or(d.replicas, p.access[name].Replicas); replicas != original.Replicas {
		p.notes.AddFor(warning("replicas", "The replication factor was %d at the source, and will be %d for",
			original.Replicas, replicas), name)
	}
	for _, key := range slices.Sorted(maps.Keys(original.Configs)) {
		if value := original.Configs[key]; !writeback.SameValue(d.configs.Final(key), value) {
			p.notes.AddFor(warning("setting-lost", "%s", lacksSetting(key, value)), name)
		}
	}
}

// placement returns the brokers that a topic's partitions have now, for the topic that replaces it. Added partitions
// repeat them. It returns nil if Kafka is to choose.
func (p *planner) placement(name string, partitions int, replicas int16) (brokers [][]types.BrokerID) {
	present := p.access[name].Placement
	if len(present) == 0 || len(p.view.Brokers) == 1 || localstate.FeatureLevel(p.env) < meta.LevelLongRunning {
		return nil
	}
	for n := range partitions {
		brokers = append(brokers, present[int32(n%len(present))])
		if len(brokers[n]) != int(replicas) {
			return nil
		}
	}
	return brokers
}

// planPlacement puts a created topic on the brokers of the topic like, if Kafka has that and allows it.
func (p *planner) planPlacement(ctx context.Context, t *meta.ReturnTopic, like string) error {
	t.Placement = p.placement(like, len(t.Partitions), t.Replicas)
	if t.Placement != nil {
		_, err := p.validateCreation(ctx, kafkaadmin.NewTopic(*t, writeback.During))
		switch code := source.CodeOf(err); code {
		case source.CodeNone:
			return err
		case source.CodeTopicAuthorizationFailed: // for the rehearsal's name
			return nil
		}
		t.Placement = nil
	}
	if len(p.view.Brokers) > int(t.Replicas) && p.ret.ClusterID == p.rec.SourceClusterID {
		p.notes.AddFor(detail("placement", "Kafka chooses the brokers of these topics. "+
			"Reassign them afterwards if they belong on particular ones"), t.Name)
	}
	return nil
}
