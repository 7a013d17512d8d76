package main

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
)

// nobody runs PostgreSQL, which refuses to run as root.
const nobody = 65534

const (
	create = `create table kv (k text collate "C" primary key, v bytea not null)`
	upsert = `insert into kv select * from unnest($1::text[], $2::bytea[]) on conflict (k) do update set v = excluded.v`
)

// connectPostgres starts a server, and waits for it.
func connectPostgres(settings ...string) (*pgxpool.Pool, error) {
	if err := startPostgres(settings); err != nil {
		return nil, err
	}
	ctx := context.Background()
	pool, err := pgxpool.New(ctx, fmt.Sprintf("host='%s' user=bench dbname=postgres pool_max_conns=24", *dir))
	if err != nil {
		return nil, err
	}
	for began := time.Now(); pool.Ping(ctx) != nil && time.Since(began) < time.Minute; {
		time.Sleep(100 * time.Millisecond)
	}
	return pool, pool.Ping(ctx)
}

func openPostgres() (Store, error) {
	pool, err := connectPostgres()
	if err != nil {
		return nil, err
	}
	ctx := context.Background()
	if _, err := pool.Exec(ctx, create); err != nil {
		return nil, err
	}
	return func(values map[string][]byte) error {
		keys := slices.Sorted(maps.Keys(values)) // or batches would deadlock
		ordered := make([][]byte, len(keys))
		for i, key := range keys {
			ordered[i] = values[key]
		}
		_, err := pool.Exec(ctx, upsert, keys, ordered)
		return err
	}, nil
}

// startPostgres starts a server that has only a Unix socket, and that ends with this program.
func startPostgres(settings []string) error {
	command := func(name string, args ...string) *exec.Cmd {
		cmd := exec.Command(name, args...)
		cmd.Dir = *dir
		cmd.Stderr = os.Stderr
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}, Pdeathsig: syscall.SIGQUIT}
		return cmd
	}
	if err := os.Chown(*dir, nobody, nobody); err != nil {
		return err
	}
	if err := command("initdb", "--pgdata=data", "--username=bench", "--auth=trust").Run(); err != nil {
		return fmt.Errorf("initdb: %w", err)
	}
	server := command("postgres", "-D", "data", "-k", *dir, "--listen_addresses=",
		fmt.Sprintf("--shared_buffers=%dB", scaledMiB(512)),
		fmt.Sprintf("--max_wal_size=%dB", scaledMiB(4096)),
		// The server then writes its pages back by itself: cgroup v1 does not throttle the kernel's writeback.
		"--backend_flush_after=2MB")
	server.Args = append(server.Args, settings...)
	return server.Start()
}
