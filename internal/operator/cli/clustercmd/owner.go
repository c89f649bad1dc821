package clustercmd

import (
	"cmp"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"

	"tidemark/internal/broker/logdir"
	"tidemark/internal/config"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/cli/nodecmd"
	"tidemark/internal/storage/vfs"
)

// stoppedNode returns the configuration of the node whose directories an offline command changes.
func stoppedNode(f *nodecmd.Flags) (*config.Broker, error) {
	cfg, _, err := f.Resolve()
	if err != nil {
		return nil, err
	}
	return cfg, logdir.RejectKafkaDirs(vfs.OS(), cfg)
}

// becomeOwner makes an offline command that was started as root continue as the user that the node
// runs as, so that the node can read what it writes. Changing owners afterwards would miss an
// interrupted command, and would have root follow links in a directory that another user controls.
func becomeOwner(s cmdenv.Streams, cfg *config.Broker) error {
	if os.Geteuid() != 0 {
		return nil
	}
	path, uid, gid := nodeOwner(cfg.LogDirs[0])
	if uid == 0 {
		return nil
	}
	groups := []int{gid}
	if account, err := user.LookupId(strconv.Itoa(uid)); err == nil { // a container's user may have no account
		ids, _ := account.GroupIds()
		for _, id := range ids {
			if n, err := strconv.Atoi(id); err == nil {
				groups = append(groups, n)
			}
		}
	}
	if err := cmp.Or(syscall.Setgroups(groups), syscall.Setgid(gid), syscall.Setuid(uid)); err != nil {
		return fmt.Errorf("cannot continue as user %d, who owns %s: %w; run the command as that user", uid, path, err)
	}
	fmt.Fprintf(s.Err, "continuing as user %d, who owns %s\n", uid, path)
	return nil
}

// nodeOwner returns the owner of the log directory's meta.properties, which the node wrote. On a new
// disk it is the owner of the directory, or of the one in which the node would create it.
func nodeOwner(logDir string) (path string, uid, gid int) {
	path = filepath.Join(logDir, "meta.properties")
	for {
		if info, err := os.Stat(path); err == nil {
			owner := info.Sys().(*syscall.Stat_t)
			return path, int(owner.Uid), int(owner.Gid)
		}
		if path == filepath.Dir(path) {
			return path, 0, 0
		}
		path = filepath.Dir(path)
	}
}
