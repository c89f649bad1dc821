package truncate

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/stoppedkafka"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/storage/vfs/faultfs"
)

const orders = "orders-0"

func TestTheLogEndsWhereItDivergesFromTheStandby(t *testing.T) {
	for name, c := range map[string]struct {
		mirrored, kafka string
		end             int
	}{
		"no tail":                       {"a b", "a b", 2},
		"a shorter replica":             {"a b c", "a b", 2},
		"a tail":                        {"a b", "a b c d", 2},
		"several segments and epochs":   {"a b", "a | b c e1 d | f e3 | g", 2},
		"a tail that begins a segment":  {"a b", "a b | c | d", 2},
		"nothing mirrored":              {"", "a b", 0},
		"an empty last segment":         {"a", "a b |", 1},
		"a deposed leader":              {"a e1 x y z", "a b c", 1},
		"an unclean election at Kafka":  {"a b c d", "a e2 x y", 1},
		"elections on both sides":       {"a b e2 c e4 d", "a e1 x e3 y z", 1},
		"transactions that ended in it": {"a", "a 7+ 8+ 7c 8a", 1},
		"a marker of a spanning one":    {"a 7+", "a 7+ 7a", 2},
		"one that is open only before":  {"7+ a", "7+ a b", 2},
	} {
		for _, clean := range []bool{true, false} {
			t.Run(fmt.Sprint(name, "/clean=", clean), func(t *testing.T) {
				d, kafka, s := newDisk(t, clean), tell(t, c.kafka), &standby{mirrored: tell(t, c.mirrored)}
				d.add(orders, kafka)
				d.add("other-0", kafka)
				plan, err := d.run(vfs.OS(), s)
				check(t, err)
				if d.records(orders) != joined(kafka.batches[:c.end]) || d.records("other-0") != joined(kafka.batches) {
					t.Errorf("orders does not end at offset %d, or the other topic has changed: %+v", c.end, plan.Left)
				}
				if strings.Join(s.tails, "") != joined(kafka.batches[c.end:]) || !s.isDone() || plan.Replicas != 1 {
					t.Errorf("the standby has got %+v and %+v", s.headers, s.reports)
				}
			})
		}
	}
}

func TestReplicasThatCannotBeTruncatedStayAsTheyAre(t *testing.T) {
	checkpoint := func(file string, offset int) func(disk, *standby) {
		return func(d disk, _ *standby) { d.write(file, fmt.Sprintf("0\n1\norders 0 %d\n", offset)) }
	}
	appendBytes := func(bytes string) func(disk, *standby) {
		return func(d disk, _ *standby) { d.write(segment(orders, 0, ".log"), d.records(orders)+bytes) }
	}
	for name, c := range map[string]struct {
		kafka, want string
		prepare     func(disk, *standby)
	}{
		"an open transaction": {"a b 7+ 7c 7+", status.ObstacleOpenTransaction, func(disk, *standby) {}},
		"other bytes":         {"a x c", status.ObstacleDifferent, func(disk, *standby) {}},
		"a cleaned tail":      {"a b c! d", status.ObstacleCompacted, checkpoint(log.CleanerFile, 4)},
		"the cleaner's files": {"a b c | d", status.ObstacleUnreadable,
			func(d disk, _ *standby) { d.write(segment(orders, 0, ".log.swap"), "") }},
		"a log start in the tail": {"a b c d", status.ObstacleLogStart, checkpoint(log.LogStartFile, 3)},
		"a deleted first segment": {"a b c | d", status.ObstacleLogStart,
			func(d disk, _ *standby) { check(t, os.Remove(d.path(segment(orders, 0, ".log")))) }},
		"tiered storage": {"a b c | d", status.ObstacleTiered, func(d disk, s *standby) {
			checkpoint(log.LogStartFile, 0)(d, s)
			check(t, os.Mkdir(d.path("remote-log-index-cache"), 0o755))
		}},
		"tiered storage with deleted records": {"a b c | d", status.ObstacleTiered, func(d disk, s *standby) {
			checkpoint(log.LogStartFile, 1)(d, s)
			check(t, os.Mkdir(d.path("remote-log-index-cache"), 0o755))
		}},
		"a move": {"a b c", status.ObstacleMoving, func(d disk, _ *standby) {
			check(t, os.Mkdir(d.path(orders+".0123456789abcdef0123456789abcdef-future"), 0o755))
		}},
		"damage in a closed segment": {"a b c | d", status.ObstacleUnreadable, func(d disk, _ *standby) {
			first := d.read(segment(orders, 0, ".log"))
			d.write(segment(orders, 0, ".log"), first[:len(first)-1]+"\xff")
		}},
		"a damaged old message": {"a b c", status.ObstacleUnreadable,
			appendBytes("\x00\x00\x00\x00\x00\x00\x00\x03\x00\x00\x00\x16crc4\x01" + strings.Repeat("\x00", 17))},
		"no epochs": {"a b c", status.ObstacleUnreadable,
			func(d disk, _ *standby) { d.write(orders+"/leader-epoch-checkpoint", "0\n0\n") }},
	} {
		t.Run(name, func(t *testing.T) {
			d, s := newDisk(t, false), &standby{mirrored: tell(t, "a b")}
			d.add(orders, tell(t, c.kafka))
			c.prepare(d, s)
			before := d.files()
			plan, err := d.run(vfs.OS(), s)
			check(t, err)
			if len(plan.Left) != 1 || plan.Left[0].Obstacle != c.want || !maps.Equal(before, d.files()) || s.uploads > 0 {
				t.Errorf("left: %+v, want %s without any change", plan.Left, c.want)
			}
			if last := s.reports[len(s.reports)-1]; last.HasTruncated(types.TopicPartition{Topic: "orders"}) {
				t.Errorf("the standby takes the replica for done: %+v", last)
			}
		})
	}
}

func TestACompactedTailInTheActiveSegmentIsRemoved(t *testing.T) {
	d, kafka := newDisk(t, true), tell(t, "a b | c d")
	d.add(orders, kafka)
	d.write(log.CleanerFile, "0\n1\norders 0 2\n")
	d.write(log.HighWatermarkFile, "0\n1\norders 0 4\n")
	s := &standby{mirrored: tell(t, "a b c"), compacted: true}
	for range 2 {
		plan, err := d.run(vfs.OS(), s)
		check(t, err)
		if len(plan.Left) > 0 {
			t.Errorf("left: %+v", plan.Left)
		}
	}
	if d.records(orders) != joined(kafka.batches[:3]) {
		t.Error("the log does not end at offset 3")
	}
}

func TestOnlyACrashExplainsATornWriteOrAWrongIndex(t *testing.T) {
	kafka := tell(t, "a b c d")
	for name, damage := range map[string]func(disk){
		"a torn batch": func(d disk) { d.write(segment(orders, 0, ".log"), d.records(orders)[:len(joined(kafka.batches))-5]) },
		"preallocation": func(d disk) {
			d.write(segment(orders, 0, ".log"), joined(kafka.batches[:3])+strings.Repeat("\x00", 500))
		},
		"a wrong index": func(d disk) {
			d.write(segment(orders, 0, ".log"), joined(kafka.batches[:3])+"\x00")
			d.write(segment(orders, 0, ".index"), "\x00\x00\x00\x01\x00\x00\x00\x07")
		},
	} {
		for _, clean := range []bool{true, false} {
			d, s := newDisk(t, clean), &standby{mirrored: tell(t, "a b")}
			d.add(orders, kafka)
			damage(d)
			plan, err := d.run(vfs.OS(), s)
			check(t, err)
			truncated := d.records(orders) == joined(kafka.batches[:2]) &&
				slices.Equal(s.tails, []string{string(kafka.batches[2])})
			if truncated == clean || clean != (len(plan.Left) == 1) {
				t.Errorf("%s after a clean stop (%t): truncated %t, left %+v", name, clean, truncated, plan.Left)
			}
		}
	}
}

func TestATransactionThatCommitsInTheTailIsSavedWhole(t *testing.T) {
	for name, s := range map[string]*standby{
		"known to the standby":   {aborted: []status.SpanningTransaction{{Producer: 7, FirstOffset: 2}, {Producer: 8, FirstOffset: 3}}},
		"deleted at the standby": {expired: true},
	} {
		d, kafka := newDisk(t, true), tell(t, "7+ 7c 7+ | 8+ a 7+ 7+ 8a 7c")
		s.mirrored = tell(t, "7+ 7c 7+ 8+ a 7+")
		d.add(orders, kafka)
		plan, err := d.run(vfs.OS(), s)
		check(t, err)
		if len(plan.Left) > 0 {
			t.Fatalf("%s: left %+v", name, plan.Left)
		}
		want := string(kafka.batches[2]) + joined(kafka.batches[5:])
		if h := s.headers[0]; s.tails[0] != want || h.From != 2 || h.Point != 6 || d.records(orders) != joined(kafka.batches[:6]) {
			t.Errorf("%s: saved %+v", name, h)
		}
	}
}

func TestNothingIsRemovedUnlessTheTailIsSaved(t *testing.T) {
	d, s := newDisk(t, false), &standby{mirrored: tell(t, "a"), uploadErr: errors.New("the vault is full")}
	d.add(orders, tell(t, "a b"))
	before := d.files()
	if _, err := d.run(vfs.OS(), s); !errors.Is(err, s.uploadErr) || !maps.Equal(before, d.files()) || s.isDone() {
		t.Errorf("error %v, reports %+v", err, s.reports)
	}
}

func TestRequestsCoverManyReplicasAndASecondBrokerUploadsNothing(t *testing.T) {
	const partitions = 120
	s, kafka := &standby{mirrored: tell(t, "a")}, tell(t, "a e1 b")
	for range 2 {
		d := newDisk(t, false)
		for n := range partitions {
			d.add(fmt.Sprint("orders-", n), kafka)
		}
		plan, err := d.run(vfs.OS(), s)
		check(t, err)
		if len(plan.Tails) != partitions || d.records("orders-77") != string(kafka.batches[0]) {
			t.Fatalf("%d tails were removed", len(plan.Tails))
		}
	}
	if s.compares != 6 || s.uploads != 2 || len(s.tails) != partitions {
		t.Errorf("%d comparisons and %d uploads with %d tails, want 6 and 2 with %d",
			s.compares, s.uploads, len(s.tails), partitions)
	}
}

func TestOlderSegmentsAreNotOpened(t *testing.T) {
	d, fsys := newDisk(t, true), faultfs.New(vfs.OS())
	d.add(orders, tell(t, "a b | c d f"))
	fsys.Inject(faultfs.Rule{Kinds: faultfs.Any, Pattern: log.FileName(0, ".*")})
	plan, err := d.run(fsys, &standby{mirrored: tell(t, "a b c d")})
	if err != nil || len(plan.Tails) != 1 {
		t.Errorf("%+v, %v", plan, err)
	}
}

// Every operation from one on fails, as if the process had been killed there.
func TestAKillAtEveryFileOperation(t *testing.T) {
	const point = 3
	kafka := tell(t, "a | b c d 7+ | e1 7+ | 7c f")
	whole := joined(kafka.batches)
	for _, clean := range []bool{true, false} {
		prepare := func() (disk, *standby) {
			d := newDisk(t, clean)
			d.add(orders, kafka)
			d.write(log.RecoveryPointFile, "0\n2\nother 0 9\norders 0 8\n")
			d.write(log.HighWatermarkFile, "0\n1\norders 0 8\n")
			return d, &standby{mirrored: tell(t, "a b c")}
		}
		undisturbed, s := prepare()
		_, err := undisturbed.run(vfs.OS(), s)
		check(t, err)
		requireTruncatedFiles(undisturbed, clean)
		kills := faultfs.Sweep(faultfs.Rule{Kinds: faultfs.Any &^ faultfs.Close}, func(rule faultfs.Rule) bool {
			d, s := prepare()
			fsys := faultfs.New(vfs.OS())
			rule.Times = 0
			kill := fsys.Inject(rule)
			_, err := d.run(fsys, s)
			left := d.records(orders)
			_, hasIndex := d.files()[segment(orders, 1, ".index")]
			switch {
			case !strings.HasPrefix(whole, left) || len(left) < len(joined(kafka.batches[:point])):
				t.Fatalf("operation %d: the log is no prefix that reaches the point", rule.Skip)
			case left != whole && !slices.Contains(s.tails, joined(kafka.batches[point:])):
				t.Fatalf("operation %d: records were removed before they were saved", rule.Skip)
			case clean && hasIndex && left == joined(kafka.batches[:point]):
				t.Fatalf("operation %d: Kafka would trust the indexes of a shortened segment", rule.Skip)
			case s.isDone() != (err == nil), err == nil && kill.Fired() > 0:
				t.Fatalf("operation %d: error %v, reports %+v", rule.Skip, err, s.reports)
			}
			requireOwned(d)
			_, err = d.run(vfs.OS(), s)
			check(t, err)
			got := d.files()
			delete(got, ".lock.tidemark") // Kafka ignores it
			if !maps.Equal(got, undisturbed.files()) {
				t.Fatalf("operation %d: the repeat has left %v", rule.Skip, slices.Sorted(maps.Keys(got)))
			}
			return kill.Fired() > 0
		})
		if kills < 50 {
			t.Errorf("only %d operations were interrupted", kills)
		}
	}
}

func requireTruncatedFiles(d disk, clean bool) {
	d.t.Helper()
	want := "0.index 0.log 0.timeindex 1.index 1.log 1.snapshot 1.timeindex"
	if clean {
		want = strings.Replace(want, " 1.index", "", 1)
	}
	var got []string
	for _, name := range slices.Sorted(maps.Keys(d.files())) {
		if short, ok := strings.CutPrefix(name, orders+"/"+strings.Repeat("0", 19)); ok {
			got = append(got, short)
		}
	}
	if strings.Join(got, " ") != want {
		d.t.Errorf("the replica has %v, want %s", got, want)
	}
	if points := d.read(log.RecoveryPointFile); points != "0\n2\norders 0 3\nother 0 9\n" {
		d.t.Errorf("the recovery points are %q", points)
	}
	if marks := d.read(log.HighWatermarkFile); marks != "0\n1\norders 0 3\n" {
		d.t.Errorf("the high watermarks are %q", marks)
	}
	if _, marked := d.files()[".kafka_cleanshutdown"]; marked != clean {
		d.t.Errorf("the mark of a clean stop exists: %t", marked)
	}
}

// requireOwned checks that every file that Kafka opens has the owner and the permissions of its own.
func requireOwned(d disk) {
	d.t.Helper()
	model, err := os.Stat(d.path("meta.properties"))
	check(d.t, err)
	for name := range d.files() {
		info, err := os.Stat(d.path(name))
		check(d.t, err)
		isOwned := info.Sys().(*syscall.Stat_t).Uid == model.Sys().(*syscall.Stat_t).Uid && info.Mode() == model.Mode()
		if !isOwned && !strings.HasSuffix(name, ".tidemark") {
			d.t.Fatalf("%s does not belong to Kafka's user", name)
		}
	}
}

func TestDirectoriesThatAreRejected(t *testing.T) {
	d, other, tidemark := newDisk(t, true), newDisk(t, true), newDisk(t, true)
	d.add(orders, tell(t, "a"))
	other.write("meta.properties", "version=0\nbroker.id=3\ncluster.id=source\n")
	for want, dirs := range map[string][]string{
		"has no meta.properties":  {d.path(orders)},
		"once for each broker":    {d.dir, other.dir},
		"each log directory once": {d.dir, d.dir},
	} {
		if _, err := stoppedkafka.Open(vfs.OS(), dirs, true); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v, want %q", dirs, err, want)
		}
	}
	if _, locked := d.files()[".lock"]; locked {
		t.Error("a reader has created the lock file")
	}
	tidemark.add(orders, tell(t, "a b"))
	tidemark.write(orders+"/timeline-checkpoint", "")
	if _, err := tidemark.run(vfs.OS(), &standby{}); err == nil || !strings.Contains(err.Error(), "a Tidemark node") {
		t.Errorf("Tidemark's own directory: %v", err)
	}
}
