package contain

import (
	"bytes"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strconv"
	"sync"
	"time"
)

// crashOutput is the file to which the runtime copies its report of a crash. A process has one, which its nodes share:
// it lies in the folder of the first.
var crashOutput struct {
	sync.Mutex
	path  string
	users int
}

// keptReports is how many reports of earlier crashes stay in a folder.
const keptReports = 3

// captureCrashes has crashes reported in a file, which it makes in dir unless the process has one.
func captureCrashes(dir string) (path string, release func(), err error) {
	out := &crashOutput
	out.Lock()
	defer out.Unlock()
	if out.users == 0 {
		if out.path, err = newCrashFile(dir); err != nil {
			return "", nil, fmt.Errorf("make a file for the report of a crash: %w", err)
		}
	}
	out.users++
	return out.path, releaseCrashes, nil
}

func releaseCrashes() {
	out := &crashOutput
	out.Lock()
	defer out.Unlock()
	out.users--
	if out.users == 0 {
		_ = debug.SetCrashOutput(nil, debug.CrashOptions{}) // only a file can fail
		_ = os.Remove(out.path)                             // else the next start does
	}
}

func newCrashFile(dir string) (string, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	pruneReports(dir)
	f, err := os.CreateTemp(dir, "crash-"+time.Now().UTC().Format("20060102T150405.000")+"-*.txt")
	if err != nil {
		return "", err
	}
	return f.Name(), errors.Join(debug.SetCrashOutput(f, debug.CrashOptions{}), f.Close())
}

// pruneReports deletes empty reports and old ones, as far as it can.
func pruneReports(dir string) {
	files, _ := os.ReadDir(dir)
	kept := 0
	for _, f := range slices.Backward(files) {
		if ours, _ := filepath.Match("crash-*.txt", f.Name()); !ours {
			continue
		}
		if info, err := f.Info(); err == nil && info.Size() > 0 && kept < keptReports {
			kept++
			continue
		}
		_ = os.Remove(filepath.Join(dir, f.Name()))
	}
}

// A report lists the goroutine that has crashed first. Goroutine 0 is the runtime's own stack.
var (
	goroutineLine = regexp.MustCompile(`(?m)^goroutine ([1-9]\d*) `)
	creatorLine   = regexp.MustCompile(`(?m)^created by .* in goroutine (\d+)$`)
)

// culprits returns the goroutine that has crashed according to a report, and the one that has started it. There is none
// if the report is empty, or an operator has asked for it.
func culprits(report []byte) (goroutines []uint64) {
	at := goroutineLine.FindIndex(report)
	if at == nil || bytes.HasPrefix(report, []byte("SIGQUIT")) {
		return nil
	}
	stack, _, _ := bytes.Cut(report[at[0]:], []byte("\n\n"))
	for _, line := range []*regexp.Regexp{goroutineLine, creatorLine} {
		if match := line.FindSubmatch(stack); match != nil {
			id, _ := strconv.ParseUint(string(match[1]), 10, 64) // 0 is no handler's
			goroutines = append(goroutines, id)
		}
	}
	return goroutines
}

// readStart returns the beginning of a file; nothing if it cannot be read.
func readStart(path string) []byte {
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer func() { _ = f.Close() }()
	start, _ := io.ReadAll(io.LimitReader(f, 256<<10))
	return start
}

// thisProgram tells this binary from others, by its beginning, which has the id of the build.
func thisProgram() uint64 {
	path, _ := os.Executable() // else all binaries are the same
	h := fnv.New64a()
	_, _ = h.Write(readStart(path))
	return h.Sum64()
}
