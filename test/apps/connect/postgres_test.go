//go:build kafka

package connect

import (
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/ports"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

// postgres is a database with the table orders.
type postgres struct {
	t    *testing.T
	bin  string
	port string
}

func startPostgres(t *testing.T, logDir string) *postgres {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres") // the pattern is valid
	if len(found) == 0 {
		t.Fatal("needs PostgreSQL in /usr/lib/postgresql")
	}
	db := &postgres{t: t, bin: filepath.Dir(found[len(found)-1]), port: fmt.Sprint(ports.Free(t))}
	dir, err := os.MkdirTemp("", "postgres") // another user cannot enter t.TempDir
	must.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	owner := unprivileged(t, dir)
	initdb := exec.Command(filepath.Join(db.bin, "initdb"), "--no-sync", "--auth=trust", "--username=test", dir)
	initdb.Dir, initdb.SysProcAttr = dir, &syscall.SysProcAttr{Credential: owner}
	if out, err := initdb.CombinedOutput(); err != nil {
		t.Fatalf("initdb: %v\n%s", err, out)
	}
	server := &process.Process{Bin: filepath.Join(db.bin, "postgres"), LogFile: filepath.Join(logDir, "postgres.log"),
		Args: []string{"-D", dir, "-h", "127.0.0.1", "-p", db.port, "-k", "", "-c", "wal_level=logical", "-c", "fsync=off"},
		Launch: func(cmd *exec.Cmd) error {
			cmd.Dir, cmd.SysProcAttr = dir, &syscall.SysProcAttr{Credential: owner}
			return cmd.Start()
		}}
	must.NoError(t, server.Start())
	t.Cleanup(func() { server.End(syscall.SIGQUIT) })
	await.NoError(t, waitLimit, "PostgreSQL starts", func() error { _, err := db.try("select 1"); return err })
	db.query("create table orders (id integer primary key)")
	return db
}

// unprivileged gives dir to the user postgres if the test runs as root, which PostgreSQL rejects.
func unprivileged(t *testing.T, dir string) *syscall.Credential {
	if os.Geteuid() != 0 {
		return nil
	}
	u, err := user.Lookup("postgres")
	must.NoError(t, err)
	uid, err := strconv.Atoi(u.Uid)
	must.NoError(t, err)
	gid, err := strconv.Atoi(u.Gid)
	must.NoError(t, err)
	must.NoError(t, os.Chown(dir, uid, gid))
	return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
}

func (db *postgres) try(sql string) (string, error) {
	out, err := exec.Command(filepath.Join(db.bin, "psql"), "-XAtq", "-h", "127.0.0.1", "-p", db.port, "-U", "test", "-d", "postgres", "-c", sql).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", sql, err, out)
	}
	return strings.TrimSpace(string(out)), err
}

func (db *postgres) query(sql string) string {
	db.t.Helper()
	out, err := db.try(sql)
	must.NoError(db.t, err)
	return out
}

// insert adds the rows from first to last, and returns a WAL position before the last one's.
func (db *postgres) insert(first, last int) (lsn string) {
	db.t.Helper()
	db.query(fmt.Sprintf("insert into orders select generate_series(%d, %d)", first, last-1))
	lsn = db.query("select pg_current_wal_insert_lsn()")
	db.query(fmt.Sprintf("insert into orders values (%d)", last))
	return lsn
}

func (db *postgres) isStreaming() bool {
	return db.query("select active from pg_replication_slots") == "t"
}

// hasConfirmed reports whether Debezium has released the WAL before lsn.
func (db *postgres) hasConfirmed(lsn string) bool {
	return db.query(fmt.Sprintf("select confirmed_flush_lsn >= '%s' from pg_replication_slots", lsn)) == "t"
}
