//go:build linux && (amd64 || arm64)

package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// volume is ext4 on a loop device of its own.
type volume struct {
	dir    string // where it is mounted
	sys    string // its folder in /sys
	number string // major:minor
}

func (t *trial) tempDir() (string, error) {
	dir, err := os.MkdirTemp("", "sustained")
	if err != nil {
		return "", err
	}
	t.onCleanUp(func() error { return os.RemoveAll(dir) })
	return dir, os.Chmod(dir, 0o711) // PostgreSQL runs as another user
}

func (t *trial) newVolume(ctx context.Context) (*volume, error) {
	dir, err := t.tempDir()
	if err != nil {
		return nil, err
	}
	name, err := t.newLoopDevice()
	if err != nil {
		return nil, fmt.Errorf("add a loop device, which needs root: %w", err)
	}
	v := &volume{dir: filepath.Join(dir, "mount"), sys: "/sys/block/" + name}
	image, device := filepath.Join(dir, "image"), "/dev/"+name
	megabytes := max(3*scaled(t.row.gigabytes*1000)+1000, 70*memtables()>>20) // memtables get at most 1/64 of the file system
	if err := execute(ctx, "fallocate", "--length", fmt.Sprint(megabytes, "MiB"), image); err != nil {
		return nil, err
	}
	if err := execute(ctx, "losetup", "--direct-io=on", device, image); err != nil {
		return nil, err
	}
	t.onCleanUp(func() error { return execute(context.Background(), "losetup", "--detach", device) })
	number, err := os.ReadFile(v.sys + "/dev")
	v.number = strings.TrimSpace(string(number))
	err = errors.Join(err,
		// As on a cloud volume, an operation has at most 256 KiB, and there is no cache to flush.
		set(v.sys, "queue/max_sectors_kb", 256),
		set(v.sys, "queue/write_cache", "write through"),
		set(v.sys, "queue/read_ahead_kb", 128),
		os.Mkdir(v.dir, 0o755),
		execute(ctx, "mkfs.ext4", "-q", "-b4096", "-m0", "-N8192", "-Enodiscard,lazy_itable_init=0", device))
	if err != nil {
		return nil, err
	}
	if err := unix.Mount(device, v.dir, "ext4", unix.MS_NOATIME, ""); err != nil {
		return nil, fmt.Errorf("mount %s: %w", device, err)
	}
	t.onCleanUp(func() error { return whileBusy(func() error { return unix.Unmount(v.dir, 0) }) })
	return v, nil
}

// newLoopDevice adds a device, so that no existing one has its settings changed.
func (t *trial) newLoopDevice() (name string, _ error) {
	control, err := os.Open("/dev/loop-control")
	if err != nil {
		return "", err
	}
	t.onCleanUp(control.Close)
	const anyNumber = ^uintptr(0)
	n, _, errno := unix.Syscall(unix.SYS_IOCTL, control.Fd(), unix.LOOP_CTL_ADD, anyNumber)
	if errno != 0 {
		return "", errno
	}
	remove := func() error { return unix.IoctlSetInt(int(control.Fd()), unix.LOOP_CTL_REMOVE, int(n)) }
	t.onCleanUp(func() error { return whileBusy(remove) })
	return fmt.Sprint("loop", n), nil
}

// whileBusy repeats a change that fails until the kernel has released a device or memory.
func whileBusy(change func() error) error {
	return eventually(context.Background(), "the kernel", change)
}

func set(dir, file string, value any) error {
	return os.WriteFile(filepath.Join(dir, file), fmt.Append(nil, value), 0)
}

// traffic is what a device has done, including the file system's journal and the kernel's writeback.
type traffic struct{ reads, writes, readBytes, writtenBytes float64 }

func (a traffic) plus(b traffic) traffic {
	return traffic{a.reads + b.reads, a.writes + b.writes, a.readBytes + b.readBytes, a.writtenBytes + b.writtenBytes}
}

func (a traffic) per(n float64) traffic {
	return traffic{a.reads / n, a.writes / n, a.readBytes / n, a.writtenBytes / n}
}

func (a traffic) minus(b traffic) traffic { return a.plus(b.per(-1)) }
func (a traffic) operations() float64     { return a.reads + a.writes }
func (a traffic) bytes() float64          { return a.readBytes + a.writtenBytes }

func (a traffic) String() string {
	return fmt.Sprintf("%.2f operations (%.2f reads + %.2f writes), %.1f kB (%.1f + %.1f)",
		a.operations(), a.reads, a.writes, a.bytes()/1e3, a.readBytes/1e3, a.writtenBytes/1e3)
}

func (v *volume) traffic() traffic {
	var reads, writes, readSectors, writtenSectors, other float64
	text, err := os.ReadFile(v.sys + "/stat")
	if err == nil {
		_, err = fmt.Sscan(string(text), &reads, &other, &readSectors, &other, &writes, &other, &writtenSectors)
	}
	if err != nil {
		panic(err) // a mounted device cannot be removed
	}
	return traffic{reads, writes, 512 * readSectors, 512 * writtenSectors}
}

// usedMegabytes includes the log.
func (v *volume) usedMegabytes() (float64, error) {
	var s unix.Statfs_t
	err := unix.Statfs(v.dir, &s)
	return float64(s.Blocks-s.Bfree) * float64(s.Bsize) / 1e6, err
}

// evict drops the volume's files from the page cache.
func (v *volume) evict() error {
	return filepath.WalkDir(v.dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			err = evictFile(path)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
}

func evictFile(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close())
}
