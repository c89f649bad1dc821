//go:build kafka

package scenarios

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"sync"

	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/outage"
)

// crash is what happens when Kafka's brokers die together. Scenarios with an equal one can share it.
type crash struct {
	happens bool
	// losesPages is set if the users' topics lose what was not synced. The next two say the same of the coordinators' topics.
	losesPages, losesTransactions, losesOffsets bool
	// isSupervised is set if the brokers start again before a failover, and isTruncated if they are truncated after one.
	isSupervised, isTruncated bool
	// outage is set if only a part of Kafka fails. Such a scenario has Kafka to itself.
	outage outage.Kind
}

func (c crash) brokers() int {
	if c.happens {
		return 3
	}
	return 1
}

func useThreeBrokers(o *cluster.Options) {
	o.Brokers = 3
	o.Combined = true
	maps.Copy(o.Props, map[string]string{
		"default.replication.factor": "3", "offsets.topic.replication.factor": "3", "transaction.state.log.replication.factor": "3",
		// A killed broker can register again only after its session.
		"broker.session.timeout.ms": "9000",
		// Otherwise a crash undoes the last minute's DeleteRecords requests at any Kafka.
		"log.flush.start.offset.checkpoint.interval.ms": "200",
	})
}

// sharedCrash lets the scenarios of a batch act on their Kafka together.
type sharedCrash struct {
	crash
	kafka *cluster.Cluster
	// synced has the size of each segment file at the last sync.
	synced map[string]int64
	// files is held while a command locks a broker's log directory.
	files sync.Mutex

	changed *sync.Cond
	// members are the running scenarios, of which some are waiting for the meeting with the number round.
	members, waiting, round int
}

func newSharedCrash(c crash, kafka *cluster.Cluster, scenarios int) *sharedCrash {
	return &sharedCrash{crash: c, kafka: kafka, synced: map[string]int64{}, changed: sync.NewCond(&sync.Mutex{}), members: scenarios}
}

// meet waits for all other running scenarios to call it, and has one of them run the action.
func (c *sharedCrash) meet(action func()) {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	round := c.round
	c.waiting++
	for c.round == round && c.waiting < c.members {
		c.changed.Wait()
	}
	if c.round == round {
		c.round++
		c.waiting = 0
		c.changed.Broadcast() // the others continue once the lock is free
		action()
	}
}

// leave is for a scenario that has ended.
func (c *sharedCrash) leave() {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	c.members--
	c.changed.Broadcast()
}

// activeSegments returns the newest segment of each of a broker's replicas that match a pattern. Kafka syncs the others
// when it closes them.
func (c *sharedCrash) activeSegments(broker int, pattern string) map[string]string {
	active := map[string]string{}
	segments, _ := filepath.Glob(filepath.Join(c.kafka.Node(broker).DataDir(), pattern, "*.log")) // sorted
	for _, segment := range segments {
		active[filepath.Base(filepath.Dir(segment))] = segment
	}
	return active
}

func (c *sharedCrash) sync() {
	for broker := 1; broker <= c.brokers(); broker++ {
		for _, segment := range c.activeSegments(broker, "*") {
			if info, err := os.Stat(segment); err == nil { // retention may have removed it
				c.synced[segment] = info.Size()
			}
		}
	}
}

// losePages shortens the active segments of the killed brokers. keeps says how many of the unsynced bytes a replica keeps.
func (c *sharedCrash) losePages(pattern string, keeps func(partition string, broker int, unsynced int64) int64) error {
	for broker := 1; broker <= c.brokers(); broker++ {
		for partition, segment := range c.activeSegments(broker, pattern) {
			info, err := os.Stat(segment)
			if err != nil {
				return err
			}
			synced := c.synced[segment]
			if err := os.Truncate(segment, synced+keeps(partition, broker, info.Size()-synced)); err != nil {
				return err
			}
		}
	}
	return nil
}

// kill spares the metadata log, which the controllers sync before they acknowledge.
func (c *sharedCrash) kill() error {
	c.kafka.KillAll()
	var errs []error
	for pattern, loses := range map[string]bool{"__transaction_state-*": c.losesTransactions, "__consumer_offsets-*": c.losesOffsets} {
		if loses {
			errs = append(errs, c.losePages(pattern, func(string, int, int64) int64 { return 0 }))
		}
	}
	return errors.Join(errs...)
}

// stop kills the brokers, because the last of them could not shut down without a quorum of controllers.
func (c *sharedCrash) stop() { c.kafka.KillAll() }

func (c *sharedCrash) start() { c.kafka.RestartAll() }

// eachBroker runs a command on the files of the stopped brokers.
func (c *sharedCrash) eachBroker(command func(broker int)) {
	c.files.Lock()
	defer c.files.Unlock()
	for broker := 1; broker <= c.brokers(); broker++ {
		command(broker)
	}
}
