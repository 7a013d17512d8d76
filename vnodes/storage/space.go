package storage

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// Level classifies the free space of a disk.
type Level int

// Each level includes the restrictions of the one before.
const (
	Roomy    Level = iota
	Low            // incoming handoffs and backfills are refused
	Critical       // all writes are refused; reads continue
)

func (l Level) String() string {
	switch l {
	case Low:
		return "low"
	case Critical:
		return "critical"
	}
	return "ok"
}

// Space describes the free space of the data directory's disk.
type Space struct {
	Known    bool  // if false, nothing is refused until a write fails
	Free     int64 // bytes that this process may use
	Total    int64
	Low      int64 // threshold of level Low
	Critical int64 // threshold of level Critical; at least Reserve
	Reserve  int64 // needed to flush all memtables and trim the log
	Level    Level
}

// Mark is a threshold of free space, in bytes or as a percentage of the disk. Zero means the
// default.
type Mark struct {
	Bytes   int64
	Percent float64
}

// defaultMark is a percentage of the disk, capped at limit bytes.
type defaultMark struct {
	percent float64
	limit   int64
}

// of is the mark in bytes on a disk of total bytes.
func (m Mark) of(total int64, def defaultMark) int64 {
	switch {
	case m.Bytes > 0:
		return m.Bytes
	case m.Percent > 0:
		return int64(float64(total) * m.Percent / 100)
	}
	return min(int64(float64(total)*def.percent/100), def.limit)
}

// markUnits are the sizes in bytes of the units that ParseMark knows.
var markUnits = map[string]float64{
	"KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "TiB": 1 << 40,
	"": 1, "B": 1, "kB": 1e3, "KB": 1e3, "MB": 1e6, "GB": 1e9, "TB": 1e12,
}

// ParseMark reads a Mark: "10%", "10GiB", "500MB", "4096", or "0" for nothing but
// what the node itself needs to finish its work. Empty is the default.
func ParseMark(s string) (Mark, error) {
	bad := func() (Mark, error) {
		return Mark{}, fmt.Errorf("%q: write bytes, as 10GiB or 500MB, or a part of the disk, as 10%%", s)
	}
	text := strings.TrimSpace(s)
	if text == "" {
		return Mark{}, nil
	}
	if number, ok := strings.CutSuffix(text, "%"); ok {
		p, err := strconv.ParseFloat(number, 64)
		if err != nil || !(p >= 0 && p < 100) {
			return bad()
		}
		if p == 0 {
			return Mark{Bytes: 1}, nil
		}
		return Mark{Percent: p}, nil
	}
	number := strings.TrimRight(text, "kKMGTiB")
	unit, known := markUnits[text[len(number):]]
	n, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
	if !known || err != nil || !(n >= 0 && n*unit < 1<<62) {
		return bad()
	}
	return Mark{Bytes: max(int64(n*unit), 1)}, nil
}

// SpaceError reports work that was refused for lack of disk space. It is safe to retry.
type SpaceError struct {
	Doing string // what was refused
	Free  int64
	Need  int64 // free bytes required
}

func (e *SpaceError) Error() string {
	return fmt.Sprintf("%s: the disk has %s free and needs %s: make room on it, or let another node take partitions; it goes on by itself",
		e.Doing, sizeText(e.Free), sizeText(e.Need))
}

// Is makes a SpaceError match ErrDiskFull.
func (e *SpaceError) Is(target error) bool { return target == ErrDiskFull }

// ErrDiskFull matches every *SpaceError.
var ErrDiskFull = errors.New("the disk is full")

// sizeText formats a size for messages.
func sizeText(n int64) string {
	switch {
	case n < 10<<10:
		return fmt.Sprintf("%d B", n)
	case n < 10<<20:
		return fmt.Sprintf("%d KiB", n>>10)
	case n < 10<<30:
		return fmt.Sprintf("%d MiB", n>>20)
	}
	return fmt.Sprintf("%d GiB", n>>30)
}
