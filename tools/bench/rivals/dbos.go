package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/dbos-inc/dbos-transact-golang/dbos"
)

// startDBOS runs DBOS in this process, on one PostgreSQL. Both have their default settings.
func startDBOS(ctx context.Context, s *site) (counter, error) {
	if err := startPostgres(s); err != nil {
		return nil, err
	}
	app, err := dbos.NewContext(ctx, dbos.Config{
		AppName:     "bench",
		DatabaseURL: "postgres://bench@127.0.0.1:5432/postgres?sslmode=disable",
		Logger:      slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return nil, err
	}
	dbos.RegisterWorkflow(app, countInDBOS)
	s.stops = append(s.stops, func() { _ = dbos.Shutdown(app, time.Second) })
	count := func(key string, steps int) (int, error) {
		run, err := dbos.RunWorkflow(app, countInDBOS, NewJob(key, steps), dbos.WithWorkflowID(key))
		if err != nil {
			return 0, err
		}
		j, err := run.GetResult()
		return j.Done, err
	}
	return count, dbos.Launch(app)
}

func countInDBOS(ctx dbos.Context, j Job) (_ Job, err error) {
	for j.Done < j.Steps && err == nil {
		j, err = dbos.RunAsStep(ctx, func(context.Context) (Job, error) { return j.next(), nil })
	}
	return j, err
}

// nobody runs PostgreSQL, which refuses to run as root.
const nobody = 65534

func startPostgres(s *site) error {
	command := func(name string, args ...string) *exec.Cmd {
		cmd := exec.Command(name, args...)
		cmd.Dir = s.dir
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
		return cmd
	}
	if err := os.Chown(s.dir, nobody, nobody); err != nil {
		return err
	}
	if said, err := command("initdb", "--pgdata=data", "--username=bench", "--auth=trust").CombinedOutput(); err != nil {
		return fmt.Errorf("initdb: %w: %s", err, said)
	}
	if err := s.start(command("postgres", "-D", "data", "-k", s.dir), syscall.SIGINT); err != nil {
		return err
	}
	return s.until(func() error { return command("pg_isready", "--host=127.0.0.1").Run() })
}
