package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// bulk writes the same records into one cluster by kv import, by restore and by redis-cli --pipe.
func (b *bench) bulk(ctx context.Context) error {
	if _, err := exec.LookPath("redis-cli"); err != nil {
		return fmt.Errorf("%w: redis-cli is not installed", errSkipped)
	}
	c, err := b.ringcore(ctx, 3, 0, valueSize)
	if err != nil {
		return err
	}
	records := 2 * b.keys
	lines, commands, backup := filepath.Join(b.work, "lines"), filepath.Join(b.work, "commands"), filepath.Join(b.work, "backup")
	if err := writeBulkFiles(lines, commands, records); err != nil {
		return err
	}
	ringcore := func(args ...string) side {
		return c.program(records, "", append([]string{b.binary, "--endpoint", c.procs[0].Field("http")}, args...)...)
	}
	host, port, _ := strings.Cut(c.procs[0].Field("resp"), ":")
	pipe, imports := c.program(records, commands, "redis-cli", "-h", host, "-p", port, "--pipe"), ringcore("kv", "import", lines)
	if err := warmUp(ctx, 0, imports, ringcore("backup", backup)); err != nil {
		return err
	}
	s, err := b.trials(ctx, 0, pipe, imports, ringcore("restore", backup, "--merge"))
	if err != nil {
		return err
	}
	b.report.compare("kv import, records/s, to redis-cli --pipe", goal{Least: 2}, rate, s[1], s[0])
	b.report.compare("kv import, CPU µs, to redis-cli --pipe", goal{}, cpu, s[1], s[0])
	b.report.compare("restore, records/s, to redis-cli --pipe", goal{Least: 5}, rate, s[2], s[0])
	b.report.compare("restore, CPU µs, to redis-cli --pipe", goal{}, cpu, s[2], s[0])
	b.report.remark("each trial overwrites %s records of %d bytes through one of three nodes, and includes the start of its program", figure(float64(records)), valueSize)

	small := make([][]byte, max(records/200, 1))
	for i := range small {
		small[i] = fmt.Append(nil, i)
	}
	if err := c.putMany(ctx, "small", small, small); err != nil {
		return err
	}
	if s, err = b.trials(ctx, 0, ringcore("kv", "export", "--bucket", "small"), ringcore("kv", "export", "--all")); err != nil {
		return err
	}
	seconds := func(s sample) float64 { return s.elapsed.Seconds() }
	b.report.compare("CPU ms to export a bucket with 0.5 % of the keys, to all", goal{}, func(s sample) float64 { return s.cpu.Seconds() * 1e3 }, s[0], s[1])
	b.report.compare("seconds to export a bucket with 0.5 % of the keys, to all", goal{}, seconds, s[0], s[1])
	return nil
}

// program is a side that runs a command, which handles so many records. Its input is a file, unless that is "".
func (c *cluster) program(records int, input string, command ...string) side {
	return side{c, func(ctx context.Context, _ time.Duration) (_ sample, err error) {
		var said bytes.Buffer
		cmd := exec.CommandContext(ctx, command[0], command[1:]...)
		cmd.Stderr = &said
		if input != "" {
			in, err := os.Open(input)
			if err != nil {
				return sample{}, err
			}
			defer func() { _ = in.Close() }()
			cmd.Stdin = in
		}
		began := time.Now()
		if err := cmd.Run(); err != nil {
			return sample{}, fmt.Errorf("%s: %w: %s", strings.Join(command, " "), err, &said)
		}
		s := sample{ops: float64(records), elapsed: time.Since(began), child: cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()}
		return s, c.awaitIdle(ctx) // what followers still apply would count for the next trial
	}}
}

// writeBulkFiles writes the same records as lines of an export and as Redis commands.
func writeBulkFiles(lines, commands string, records int) error {
	var asLines, asCommands []byte
	random := make([]byte, valueSize)
	for i := range records {
		rand.Read(random)
		value := base64.RawURLEncoding.EncodeToString(random)[:valueSize]
		asLines = fmt.Appendf(asLines, `{"bucket":"default","key":"key:%012d","value":"%s"}`+"\n", i, value)
		asCommands = fmt.Appendf(asCommands, "*3\r\n$3\r\nSET\r\n$16\r\nkey:%012d\r\n$%d\r\n%s\r\n", i, valueSize, value)
	}
	return errors.Join(os.WriteFile(lines, asLines, 0o600), os.WriteFile(commands, asCommands, 0o600))
}
