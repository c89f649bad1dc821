//go:build kafka

package scenarios

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"tidemark/test/fixture/process"
)

// node is a scenario's Tidemark.
type node struct {
	*process.Node
	// last is the last command with its output.
	last string
	// archiveDir is the bucket, and archiveID the standby's archive in it once that is known.
	archiveDir, archiveID string
	// settings are those of every node.
	settings []string
}

var nodeSettings = []string{
	"listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT", "sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.inter.broker.protocol=PLAIN",
	// The scenarios share a Kafka, so each copies only its own topics and groups, and its application's ACLs.
	"mirror.check.accept=denied-here-*,topics,groups,acls",
	"authorizer=acl", "super.users=User:" + admin,
	"offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1",
	"log.retention.check.interval.ms=300", "log.cleaner.backoff.ms=200", "log.cleaner.dedupe.buffer.size=2097152",
	fmt.Sprint("mirror.history.interval.ms=", historyInterval.Milliseconds()),
	"mirror.metadata.refresh.ms=500", "mirror.config.sync.ms=500", "mirror.group.sync.ms=500", "mirror.acl.sync.ms=1000", "mirror.retry.backoff.max.ms=500",
}

const plainLogin = "org.apache.kafka.common.security.plain.PlainLoginModule required"

func jaas(user string) string {
	return fmt.Sprintf("%s username=%q password=%q", plainLogin, user, password)
}

// properties writes a client properties file for a user and returns its path.
func (r *run) properties(user string, more ...string) string {
	path := filepath.Join(filepath.Dir(r.node.Dir), user+".properties")
	r.must(os.WriteFile(path, []byte("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config="+jaas(user)+";\n"+strings.Join(more, "\n")), 0o600))
	return path
}

func (r *run) usersSetting() string {
	return fmt.Sprintf("listener.name.plaintext.plain.sasl.jaas.config=%s user_%s=%[3]q user_%[4]s=%[3]q;", jaas(admin), admin, password, r.name(appUser))
}

func (r *run) startStandby() {
	r.applySetup()
	r.node = &node{archiveDir: r.t.TempDir(), Node: process.NewNode(r.t, r.bin)} // in this order, so that the node is killed first
	mirror := []string{"--source", r.relays[0].Addr(), "--source-config", r.properties(r.name(mirrorUser)),
		"--topics", regexp.QuoteMeta(r.name("")) + `[tb]\d+(-[a-z]+)?`,
		"--groups", regexp.QuoteMeta(r.name("")) + ".*"}
	settings := append(slices.Concat(nodeSettings, r.settings()), "mirror.acl.include=*;*;*;*;User:"+r.name(appUser), r.usersSetting())
	if r.twin != nil { // these scenarios wait for a check, which must not depend on frequent syncs
		settings = append(settings, "mirror.config.sync.ms=5000", "mirror.acl.sync.ms=5000")
	} else {
		settings = append(settings, "gap.policy=fail") // the ledger must explain each gap before it is accepted
	}
	if r.archives {
		settings = append(settings, archiveSetting(r.node.archiveDir), fmt.Sprint("archive.interval.ms=", historyInterval.Milliseconds()))
	}
	if r.routed {
		settings = append(settings, r.startBalancer()...)
	}
	if r.smallDisk {
		r.giveSmallDisk(r.node.Node)
	}
	r.node.settings = settings
	if r.threeNodes {
		r.startThreeNodes(settings)
		r.must(r.mirror(nil, "create", mirror...).err())
	} else {
		r.node.SetCommand("standby", mirror...).Set(settings...).StartReady()
	}
	r.tidemark, r.following = r.newSite("Tidemark", r.node.Addr), true
	r.tidemark.client.Replicated = r.threeNodes
	if r.startsLate {
		r.awaitReady() // it has chosen its start
	}
}

// startThreeNodes gives the node that takes the commands the highest id, so that a node that was away can be the first choice.
// With a fault, any node can be the victim, also the founder, which begins as the controller.
func (r *run) startThreeNodes(settings []string) {
	nodes := []*process.Node{r.node.SetCommand("serve", "--node-id", "3")}
	for _, id := range []string{"1", "2"} {
		nodes = append(nodes, process.NewNode(r.t, r.bin).SetCommand("serve", "--node-id", id, "--join", r.node.HTTP))
	}
	roles := slices.Clone(nodes)
	if r.fault != nil {
		r.random.Shuffle(len(roles), reflect.Swapper(roles))
	}
	r.node.Node, r.peers = roles[0], roles[1:]
	if r.wrongClock {
		r.giveClock(r.victim())
	}
	for _, n := range nodes {
		n.Set(settings...).StartReady()
	}
}

func (r *run) idOf(n *process.Node) int32 {
	id, err := strconv.ParseInt(n.Args[slices.Index(n.Args, "--node-id")+1], 10, 32)
	r.must(err)
	return int32(id)
}

func (r *run) startNode() { r.node.StartReady() }

// output is the result of a command.
type output struct {
	code           int
	stdout, stderr []byte
}

// err returns a failed command's error message, which follows its other output.
func (o output) err() error {
	return errorUnless(o.code == 0, "exit code %d: %s", o.code, o.stderr[max(0, bytes.LastIndex(o.stderr, []byte("tidemark: "))):])
}

// command runs the CLI. If result is not nil and the command prints anything, that is decoded into it.
func (r *run) command(result any, args ...string) output {
	r.t.Helper()
	code, stdout, stderr := r.node.Command(append(slices.Clone(args), "-o", "json")...)
	r.node.last = fmt.Sprintf("tidemark %s\n%.3000s\n%.3000s", strings.Join(args, " "), strings.Join(strings.Fields(stdout), " "), stderr)
	if code < 0 {
		r.t.Fatalf("tidemark %s: %s", strings.Join(args, " "), stderr)
	}
	if result != nil && stdout != "" {
		r.must(json.Unmarshal([]byte(stdout), result))
	}
	return output{code, []byte(stdout), []byte(stderr)}
}

// mirror runs a command on the scenario's mirror.
func (r *run) mirror(result any, operation string, args ...string) output {
	r.t.Helper()
	return r.command(result, append([]string{"mirror", operation, "standby"}, args...)...)
}

// get reads a route of the mirror in the HTTP API, which costs far less than a command when polling.
func (r *run) get(route string, result any) error {
	response, err := (&http.Client{Timeout: waitLimit}).Get("http://" + r.node.HTTP + "/api/v1/mirrors/standby" + route)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return cmp.Or(err, errorUnless(response.StatusCode == http.StatusOK, "%s: %s", response.Status, body), json.Unmarshal(body, result))
}

// evidence returns what helps to diagnose a failure.
func (n *node) evidence() string {
	if n == nil {
		return ""
	}
	return fmt.Sprintf("\nlast command: %s", n.last)
}
