//go:build kafka

package scenarios

import (
	"errors"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	"tidemark/test/fixture/process"
)

// fileKind is a kind of file that a node stores.
type fileKind struct {
	name string
	// path matches a file's path within the data directory.
	path string
	// needsPeers is set if a node may refuse to start with a bad one.
	needsPeers bool
}

const ofTopic = `\.t\d+-\d+/`

var fileKinds = []fileKind{
	{"segment", ofTopic + `.*\.log$`, false},
	{"segment", ofTopic + `.*\.log$`, false},
	{"offsets log", `^__consumer_offsets-\d+/.*\.log$`, false},
	{"transaction log", `^__transaction_state-\d+/.*\.log$`, true},
	{"index", ofTopic + `.*index$`, false},
	{"producer snapshot", ofTopic + `.*\.snapshot$`, false},
	{"partition checkpoint", ofTopic + `(.*-checkpoint|partition\.metadata)$`, true},
	{"directory checkpoint", `^([^/]*-checkpoint|meta\.properties)$`, true},
	{"history", `^history/journal/`, false},
	{"transaction history", `^transactions/`, false},
	{"event log", `^events/`, false},
	{"vault", `^vault/`, false},
	{"metadata store", `^metadata/etcd/member/(snap/db|wal/.*\.wal)$`, true},
}

// chooseDamage gives a primary replicas, because nobody else has its records.
func (g *generator) chooseDamage() {
	g.damaged = oneOf(g, fileKinds...)
	g.threeNodes = g.damaged.needsPeers || g.operation == wayBack || g.percent(30)
	g.losesNode = g.threeNodes
}

func (g *generator) damageFile() {
	crash := g.percent(50)
	g.add(func(r *run) {
		n := r.victim()
		if crash {
			n.Kill()
		} else {
			r.must(n.Stop())
		}
		r.flipByte(n.Dir)
		damaged := time.Now()
		refusal := r.startOrRefuse(n)
		if refusal != "" && !r.threeNodes {
			r.t.Fatalf("the only node does not start: %s", refusal)
		}
		if refusal != "" {
			r.cover("damage: the node refuses to start")
			r.killVictim()
			return
		}
		r.awaitScrub(n, damaged)
	}, "a node stops (crash=%t), a byte of a %s changes, and it starts", crash, g.damaged.name)
}

// flipByte changes one byte that is in use, of a file of the scenario's kind, or of a segment if there is none.
func (r *run) flipByte(dir string) {
	kind := r.damaged
	files := r.filesOf(dir, kind)
	if len(files) == 0 {
		kind = fileKinds[0]
		files = r.filesOf(dir, kind)
	}
	if len(files) == 0 {
		return
	}
	path := files[r.random.IntN(len(files))]
	content, err := os.ReadFile(path)
	r.must(err)
	used := len(content)
	for used > 1 && content[used-1] == 0 { // some files are preallocated
		used--
	}
	at := r.random.IntN(used)
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	r.must(err)
	_, err = file.WriteAt([]byte{content[at] ^ 1<<r.random.IntN(8)}, int64(at))
	r.must(err, file.Close())
	r.t.Logf("changed byte %d of %d in %s", at, used, path)
	r.cover("damage: " + kind.name)
}

func (r *run) filesOf(dir string, kind fileKind) (files []string) {
	pattern := regexp.MustCompile(kind.path)
	r.must(filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err == nil && info.Mode().IsRegular() && info.Size() > 0 && pattern.MatchString(path[len(dir)+1:]) {
			files = append(files, path)
		}
		return err
	}))
	return files
}

// awaitScrub stands for the time that passes between the damage and the disaster.
func (r *run) awaitScrub(n *process.Node, since time.Time) {
	r.poll("the node has scrubbed its logs", func() error {
		response, err := http.Get("http://" + n.HTTP + "/metrics")
		if err != nil {
			return err
		}
		defer response.Body.Close()
		metrics, err := io.ReadAll(response.Body)
		var began float64
		if found := lastScrub.FindSubmatch(metrics); found != nil {
			began, err = strconv.ParseFloat(string(found[1]), 64)
		}
		return errors.Join(err, errorUnless(int64(began) >= since.Unix(), "its last pass began at %.0f", began))
	})
}

var lastScrub = regexp.MustCompile(`(?m)^tidemark_scrub_last_pass_started_timestamp_seconds\S* (\S+)$`)
