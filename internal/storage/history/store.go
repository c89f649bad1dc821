package history

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/restorepoint"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/vfs"
)

// DirName is the history's directory in each log directory.
const DirName = "history"

// The prefixes of the journal's keys. Their parts are joined by sep.
const (
	markKeys      = "m/" // partition
	replicaKeys   = "r/" // partition
	topicKeys     = "t/" // topic id
	offsetKeys    = "g/" // mirror, topic, group
	aclKeys       = "a/" // mirror
	noticeKeys    = "n/" // time, mirror, kind, subject
	purgeKeys     = "p/" // mirror, topic
	unwrittenKeys = "x/" // time
	staleKeys     = "s/" // mirror, subject
	skipKeys      = "j/" // time
	restoreKeys   = "k/" // restore id

	// The following came with release 0.4.0.
	offsetByIDKeys  = "i/" // mirror, topic, topic id, group
	originalKeys    = "o/" // topic id
	sourceRangeKeys = "b/" // partition
	watchedKeys     = "w/" // mirror
	openGapKeys     = "u/" // mirror
	closedGapKeys   = "v/" // mirror or nothing, time

	// The following came with release 0.5.0.
	pointKeys      = "c/" // mirror
	pointTopicKeys = "d/" // mirror, topic id

	// The following are written from feature level 13 on.
	progressKeys = "e/" // mirror
	behindKeys   = "f/" // mirror

	sep = "\x00"
)

// Options are what a Store needs of its node.
type Options struct {
	FS vfs.FS
	// TotalBytes returns the size of a directory's disk.
	TotalBytes func(dir string) (int64, error)
	// Inodes returns the free and all inodes of a directory's disk. Both are 0 if they are not limited.
	Inodes func(dir string) (free, total int64)
	// LogDirs are the log directories. The first has the journal.
	LogDirs []string
	Config  *config.Broker
	Image   func() *meta.Image
	// MayBeStale, unless nil, reports that the image may lack a longer window. Nothing expires meanwhile.
	MayBeStale func() bool
	// Window returns a mirror's history settings.
	Window func(*meta.MirrorRecord) config.HistoryWindow
	// SettingsDelay returns how long a mirror's polls can take to find a changed topic config.
	SettingsDelay func(*meta.MirrorRecord) types.Millis
	Now           func() types.Millis
	// Elapsed is a clock that is never set.
	Elapsed func() types.Millis
	Logger  *slog.Logger
}

// Store is the history of one node. Its methods may be called from any goroutine.
type Store struct {
	o Options
	// windows has the mirrors whose history is on.
	windows atomic.Pointer[map[string]config.HistoryWindow]
	// recorded is when Record last ended. Every change seen since is later.
	recorded atomic.Int64
	// skips are the periods that do not age the history, newest first.
	skips    atomic.Pointer[[]Gap]
	removals *removalStore
	inbox    inbox

	settingsMu      sync.Mutex                    // guards the following
	settings        map[string]*meta.MirrorRecord // the records that windows was last checked against
	settingsChanged bool

	// The partitions' owners take only this lock and that of removals, neither of which is held during I/O.
	replicasMu sync.Mutex
	replicas   map[meta.PartitionID]*Replica
	dirty      []*Replica

	mu       sync.Mutex // guards the following
	journal  *journal
	revision meta.Revision
	topics   map[types.TopicID]*seenTopic
	groups   map[groupID]*seenGroup
	notices  map[string]*Notice
	unsaved  map[string]bool   // keys of notices
	newest   map[string]string // the key of each subject's last notice
	polled   map[poll]types.Millis
	// offsetsChanged has when each mirror last read offsets that differed from the recorded ones.
	offsetsChanged map[string]types.Millis
	points         map[string]restorepoint.Point
	// announce has the notices that Run has not passed on yet.
	announce     []Notice
	mustSync     bool
	failingSince types.Millis
	nextExpiry   types.Millis
	clock        clockWatch
	// gapCache has the gaps of the mirrors that this Record has looked up.
	gapCache map[string][]Gap
	// delayCache has each mirror's SettingsDelay during one Record.
	delayCache map[string]types.Millis
}

// Open reads the node's history. It creates no file until there is something to record.
func Open(o Options) (*Store, error) {
	s := &Store{o: o, replicas: map[meta.PartitionID]*Replica{}, topics: map[types.TopicID]*seenTopic{}, groups: map[groupID]*seenGroup{}, notices: map[string]*Notice{}, unsaved: map[string]bool{}}
	s.newest, s.polled = map[string]string{}, map[poll]types.Millis{}
	s.offsetsChanged = map[string]types.Millis{}
	s.gapCache, s.inbox.contacts = map[string][]Gap{}, map[string]contact{}
	s.points = map[string]restorepoint.Point{}
	s.inbox.take()
	var err error
	s.journal, err = openJournal(o.FS, filepath.Join(o.LogDirs[0], DirName, "journal"))
	if errors.Is(err, errDamaged) {
		o.Logger.Error("part of the history cannot be restored from this node", "err", err)
	} else if err != nil {
		return nil, err
	}
	s.recorded.Store(int64(s.journal.last))
	s.loadSkips()
	s.removals = openRemovalStore(o, s.now())
	s.loadReplicas()
	s.loadSource()
	s.loadGroups()
	s.loadNotices()
	s.readWindows()
	return s, nil
}

// Interval is the time between two records.
func (s *Store) Interval() types.Millis { return s.o.Config.Mirror.HistoryIntervalMs }

// Run records until ctx ends, and calls announce for each new destructive change.
func (s *Store) Run(ctx context.Context, announce func(Notice)) {
	ticker := time.NewTicker(time.Duration(s.Interval()) * time.Millisecond)
	defer ticker.Stop()
	for running := true; running; {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			running = false
		}
		s.Record()
		s.mu.Lock()
		notices := s.announce
		s.announce = nil
		s.mu.Unlock()
		for _, n := range notices {
			announce(n)
		}
	}
}

// Close syncs the journal. Call it after Run has returned.
func (s *Store) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.journal.close()
}

// Record writes what has changed since the last call, and removes what has expired or must give way.
// It returns the earliest time whose state includes those changes.
func (s *Store) Record() types.Millis {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.settingsMu.Lock()
	image := s.readWindows()
	settingsChanged := s.settingsChanged
	s.settingsChanged = false
	s.settingsMu.Unlock()
	began, interruption := s.readClock(types.Millis(s.recorded.Load()))
	s.recordGaps(image, interruption, began)
	clear(s.gapCache)
	s.delayCache = map[string]types.Millis{}
	if settingsChanged {
		s.recordRestores(image, began)
		s.touchAll()
	}
	if image.Revision() != s.revision {
		s.revision = image.Revision()
		s.recordTopics(image, began)
	}
	s.recordReplicas(began)
	s.recordPolls(began)
	if settingsChanged {
		s.applyPurges(image, began)
	}
	switch {
	case s.o.MayBeStale != nil && s.o.MayBeStale():
		s.nextExpiry = 0
	case settingsChanged || began >= s.nextExpiry:
		s.expire(image, began)
	}
	s.makeRoom()
	s.recordLosses(began)
	s.saveNotices()
	at := s.endRecord(image, began)
	s.commit(at)
	s.recorded.Store(int64(at))
	return at
}

// endRecord dates a frame only after its contents were taken, so that the state has nothing from after its time.
func (s *Store) endRecord(image *meta.Image, began types.Millis) types.Millis {
	if s.o.Now() <= began {
		return began // the next Record notices a clock that has gone back
	}
	at, interruption := s.readClock(began)
	if interruption.Cause != "" {
		s.recordGaps(image, interruption, at)
	}
	return at
}

func (s *Store) commit(at types.Millis) {
	gap := fmt.Sprint(unwrittenKeys, s.failingSince)
	if s.failingSince > 0 {
		s.journal.set(gap, fmt.Sprint(at))
	}
	heartbeat := len(*s.windows.Load()) > 0 && at-s.journal.last >= s.Interval()/2
	err := s.journal.commit(at, heartbeat)
	if removed := s.removals.sync(); err == nil && (removed || s.mustSync) {
		err, s.mustSync = s.journal.sync(), false
	}
	switch {
	case err == nil:
		s.failingSince = 0
	case s.failingSince == 0:
		s.failingSince = at
		s.o.Logger.Warn("cannot record the history; retrying", "err", err)
	}
}

// readWindows updates windows if a mirror's record has changed. The caller holds settingsMu.
func (s *Store) readWindows() *meta.Image {
	image := s.o.Image()
	settings := map[string]*meta.MirrorRecord{}
	for e := range image.Mirrors() {
		settings[e.ID] = e.Record
	}
	same := func(before, after *meta.MirrorRecord) bool {
		return before == after || meta.IsPromotionStep(before, after)
	}
	if s.settings != nil && maps.EqualFunc(s.settings, settings, same) {
		s.settings = settings
		return image
	}
	windows := map[string]config.HistoryWindow{}
	for name := range settings {
		e, _ := image.Mirror(name)
		if w := s.o.Window(e.Record); w.Longest() > 0 {
			windows[name] = w
		}
	}
	s.settings, s.settingsChanged = settings, true
	s.windows.Store(&windows)
	return image
}

// window is how far back a topic's history should reach; 0 if it is off.
func (s *Store) window(mirror, topic string) types.Millis {
	return (*s.windows.Load())[mirror].Of(topic)
}

func (s *Store) longestWindow(mirror string) types.Millis {
	return (*s.windows.Load())[mirror].Longest()
}

// IsOn reports whether a mirror has a history. A nil Store has none.
func (s *Store) IsOn(mirror string) bool {
	if s == nil {
		return false
	}
	s.settingsMu.Lock()
	defer s.settingsMu.Unlock()
	s.readWindows() // a new mirror polls its source before the next Record
	return s.isOn(mirror)
}

func (s *Store) isOn(mirror string) bool {
	_, on := (*s.windows.Load())[mirror]
	return on
}
