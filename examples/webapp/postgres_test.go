//go:build unix

package main

import (
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/ringcore/ringcore/ringcoretest"
)

// testDatabase is a PostgreSQL server of one test, with the shop's tables. It listens only on a Unix socket.
type testDatabase struct {
	t    *testing.T
	url  string
	pool *pgxpool.Pool
}

func startPostgres(t *testing.T) *testDatabase {
	t.Helper()
	bin := postgresPrograms(t)
	dir, err := os.MkdirTemp("/tmp", "webapp") //nolint:usetesting // the path of a socket must be short
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	command := func(name string, args ...string) *exec.Cmd {
		cmd := exec.Command(filepath.Join(bin, name), append(args, "-D", "data")...)
		cmd.Dir = dir
		dropRoot(t, cmd)
		return cmd
	}
	if out, err := command("initdb", "--username=shop", "--auth=trust", "--no-sync", "--no-locale").CombinedOutput(); err != nil {
		t.Fatalf("initdb: %v\n%s", err, out)
	}
	server := command("postgres", "-F", "-h", "", "-k", dir)
	must(t, server.Start())
	t.Cleanup(func() {
		server.Process.Signal(syscall.SIGQUIT)
		server.Wait()
	})
	db := &testDatabase{t: t, url: "user=shop dbname=postgres host=" + dir}
	ringcoretest.Eventually(t, "PostgreSQL answers", func() (err error) {
		db.pool, err = openDatabase(t.Context(), db.url+" application_name=test")
		return err
	})
	t.Cleanup(db.pool.Close)
	return db
}

// postgresPrograms returns the folder of initdb, which Debian keeps off the PATH.
func postgresPrograms(t *testing.T) string {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if path, err := exec.LookPath("initdb"); err == nil {
		found = append(found, path)
	}
	if len(found) == 0 {
		t.Skip("needs PostgreSQL: put initdb on the PATH")
	}
	return filepath.Dir(found[0])
}

// dropRoot gives cmd and its folder to the user nobody, since PostgreSQL does not run as root.
func dropRoot(t *testing.T, cmd *exec.Cmd) {
	if os.Getuid() != 0 {
		return
	}
	nobody, err := user.Lookup("nobody")
	must(t, err)
	uid, _ := strconv.Atoi(nobody.Uid)
	gid, _ := strconv.Atoi(nobody.Gid)
	must(t, os.Chown(cmd.Dir, uid, gid))
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}}
}

func (db *testDatabase) exec(sql string) {
	db.t.Helper()
	_, err := db.pool.Exec(db.t.Context(), sql)
	must(db.t, err)
}

// awaitRows waits until "SELECT count(*) FROM from" gives want.
func (db *testDatabase) awaitRows(want int, from string) {
	db.t.Helper()
	ringcoretest.Eventually(db.t, from, func() error {
		var count int
		must(db.t, db.pool.QueryRow(db.t.Context(), "SELECT count(*) FROM "+from).Scan(&count))
		if count != want {
			return fmt.Errorf("%d rows, want %d", count, want)
		}
		return nil
	})
}
