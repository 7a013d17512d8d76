package contain

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"strconv"
	"time"
)

// The file of running calls is a header, and a note for each runner. It is mapped, so a note costs a few stores and is
// in the file when the process ends, however it ends. It is never synced: no handler causes a power failure.
//
//	header: u8 version | u64 program | u16 len, path of the crash report
//	note:   u8 kind, 0 if no call runs | u8 len service | u8 len bucket | u8 len key | u16 len body | u16 partition |
//	        u64 id | u64 due | u32 age in ticks | u64 goroutine | service | bucket | key | body
const (
	notesVersion = 1
	headerSize   = 4096
	noteFields   = 36
	noteSize     = 576
	maxNotes     = 1024 // further runners have none
)

// notes is that file. Pool.mu guards it, and a nil one has no room.
type notes struct {
	file    []byte
	free    []note
	release func() // of the crash report
}

// note is the part of the file that belongs to one runner. Its methods do nothing on a nil note.
type note []byte

var order = binary.LittleEndian

// createNotes replaces the file at path with one in which no call runs.
func createNotes(path string, program uint64, crashReport string) (*notes, error) {
	content := make([]byte, headerSize+maxNotes*noteSize) // written, so that no store needs a new block
	content[0] = notesVersion
	order.PutUint64(content[1:], program)
	order.PutUint16(content[9:], uint16(copy(content[11:headerSize], crashReport)))
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	n := new(notes)
	if _, err = f.Write(content); err == nil {
		n.file, err = mapFile(f, len(content))
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return nil, err
	}
	for i := maxNotes - 1; i >= 0; i-- {
		n.free = append(n.free, n.file[headerSize+i*noteSize:][:noteSize])
	}
	return n, nil
}

func (n *notes) take() note {
	if n == nil || len(n.free) == 0 {
		return nil
	}
	taken := n.free[len(n.free)-1]
	n.free = n.free[:len(n.free)-1]
	return taken
}

func (n *notes) put(unused note) {
	if n != nil && unused != nil {
		n.free = append(n.free, unused)
	}
}

func (n *notes) close() error {
	if n == nil {
		return nil
	}
	n.release()
	return unmapFile(n.file)
}

// ignoreFault ends a store to a note that has failed, as it may on a full disk that copies on write. Use it as
// defer ignoreFault(debug.SetPanicOnFault(true)).
func ignoreFault(was bool) {
	debug.SetPanicOnFault(was)
	_ = recover()
}

// setGoroutine notes the calling goroutine, by which a crash report names it.
func (n note) setGoroutine() {
	if n == nil {
		return
	}
	defer ignoreFault(debug.SetPanicOnFault(true))
	stack := make([]byte, 64)
	id, _, _ := bytes.Cut(bytes.TrimPrefix(stack[:runtime.Stack(stack, false)], []byte("goroutine ")), []byte(" "))
	number, _ := strconv.ParseUint(string(id), 10, 64) // 0 is no handler's
	order.PutUint64(n[28:], number)
}

func (n note) write(c *Call) {
	if n == nil {
		return
	}
	defer ignoreFault(debug.SetPanicOnFault(true))
	rest := n[noteFields:]
	n[1] = byte(copy(rest[:maxService], c.Service))
	rest = rest[n[1]:]
	n[2] = byte(copy(rest[:maxBucket], c.Bucket))
	rest = rest[n[2]:]
	n[3] = byte(copy(rest[:maxKey], c.Key))
	rest = rest[n[3]:]
	order.PutUint16(n[4:], uint16(copy(rest[:maxBody], c.Body)))
	order.PutUint16(n[6:], c.Partition)
	order.PutUint64(n[8:], c.ID)
	order.PutUint64(n[16:], c.Due)
	order.PutUint32(n[24:], 0)
	n[0] = byte(c.Kind) // last: the process may end at any time
}

func (n note) setAge(age time.Duration) {
	if n == nil {
		return
	}
	defer ignoreFault(debug.SetPanicOnFault(true))
	order.PutUint32(n[24:], uint32(age/tick))
}

func (n note) clear() {
	if n == nil {
		return
	}
	defer ignoreFault(debug.SetPanicOnFault(true))
	n[0] = byte(none)
}

// lastRun is what the file says of the process that has written it.
type lastRun struct {
	program     uint64
	crashReport string
	calls       []lastCall
}

// lastCall was running when the process ended.
type lastCall struct {
	Call
	age       time.Duration
	goroutine uint64
}

// readNotes reads the file at path. One that is missing, truncated or of another version has no calls.
func readNotes(path string) (run lastRun, err error) {
	file, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return run, nil
	}
	if err != nil {
		return run, fmt.Errorf("read which calls were running: %w", err)
	}
	if len(file) < headerSize+maxNotes*noteSize || file[0] != notesVersion {
		return run, nil
	}
	run.program = order.Uint64(file[1:])
	run.crashReport = string(clip(file[11:headerSize], int(order.Uint16(file[9:]))))
	for i := range maxNotes {
		if c, ok := note(file[headerSize+i*noteSize:][:noteSize]).read(); ok {
			run.calls = append(run.calls, c)
		}
	}
	return run, nil
}

func (n note) read() (c lastCall, ok bool) {
	service := int(n[1])
	bucket := int(n[2])
	key := int(n[3])
	body := int(order.Uint16(n[4:]))
	c.Kind = Kind(n[0])
	if c.Kind == none || c.Kind > Sample || service > maxService || bucket > maxBucket || key > maxKey || body > maxBody {
		return c, false
	}
	text := bytes.NewBuffer(n[noteFields:])
	c.Service = string(text.Next(service))
	c.Bucket = string(text.Next(bucket))
	c.Key = text.Next(key)
	c.Body = text.Next(body)
	c.Partition = order.Uint16(n[6:])
	c.ID = order.Uint64(n[8:])
	c.Due = order.Uint64(n[16:])
	c.age = time.Duration(order.Uint32(n[24:])) * tick
	c.goroutine = order.Uint64(n[28:])
	return c, true
}
