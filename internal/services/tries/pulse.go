package tries

import (
	"strings"
	"sync"
	"time"
	"unicode"
)

// maxNote is how many bytes of a beat's note are kept.
const maxNote = 200

// Pulse is the signs of life of one try: the beats that its function reports, and its waits for the node.
//
// A try is silent since its start, its last beat, or the end of its last wait, whichever is latest. A wait is no
// silence because the function cannot beat meanwhile, and is not at fault: FromTask, for one, blocks for as long as an
// operator pauses the service.
//
// A beat only notes the time, so a function may beat for every row that it reads. One timer for each watched try
// fires when the silence could first be too long, and sets itself again if there has been a beat since.
//
// It is safe for concurrent use. All times are those of the monotonic clock.
type Pulse struct {
	mu         sync.Mutex // guards the rest
	began      time.Time
	lastBeat   time.Time // zero before the first
	note       string    // of the last beat
	quietSince time.Time // lies ahead during a wait of known length
	waits      int       // that are under way
	timer      *time.Timer
}

// Begin is called when the function starts.
func (p *Pulse) Begin() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.began = time.Now()
	p.quietSince = p.began
}

// Beat ends the silence, and replaces the note.
func (p *Pulse) Beat(note string) {
	if len(note) > maxNote {
		note = strings.Clone(note[:maxNote])
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lastBeat = time.Now()
	p.quietSince = p.lastBeat
	p.note = note
}

// Excuse keeps a wait of known length, which begins now, from counting as silence.
func (p *Pulse) Excuse(wait time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.quietSince = time.Now().Add(wait)
}

// BeginWait suspends the silence until EndWait. Waits may overlap.
func (p *Pulse) BeginWait() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waits++
}

// EndWait follows each BeginWait.
func (p *Pulse) EndWait() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waits--
	p.quietSince = time.Now()
}

// Waiting reports whether a wait is under way.
func (p *Pulse) Waiting() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.waits > 0
}

// silence is for how long the try has been silent. mu is held.
func (p *Pulse) silence() time.Duration {
	if p.waits > 0 {
		return 0
	}
	return max(time.Since(p.quietSince), 0)
}

// Beats reports whether the try has ever beaten, and is now silent for less than limit.
func (p *Pulse) Beats(limit time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.lastBeat.IsZero() && p.silence() < limit
}

// Watch calls silent with the last note, once the try has been silent for limit. silent must not block or use p. It
// is not called after StopWatching has returned.
func (p *Pulse) Watch(limit time.Duration, silent func(note string)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.timer = time.AfterFunc(limit, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		switch left := limit - p.silence(); {
		case p.timer == nil:
		case left > 0:
			p.timer.Reset(left)
		default:
			silent(printable(p.note))
		}
	})
}

// StopWatching follows each Watch.
func (p *Pulse) StopWatching() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.timer.Stop()
	p.timer = nil
}

// Progress is what operators see of a running try. It has ages instead of times, since the clocks of nodes differ.
type Progress struct {
	Age       time.Duration  `json:"age_ns"`
	SinceBeat *time.Duration `json:"since_beat_ns,omitempty"` // nil before the first beat
	Note      string         `json:"note,omitempty"`
	Worker    string         `json:"worker,omitempty"` // empty if the function runs on the node
}

// Progress describes the try now.
func (p *Pulse) Progress() Progress {
	p.mu.Lock()
	defer p.mu.Unlock()
	progress := Progress{Age: time.Since(p.began), Note: printable(p.note)}
	if !p.lastBeat.IsZero() {
		progress.SinceBeat = new(time.Since(p.lastBeat))
	}
	return progress
}

// printable makes a note one line of UTF-8, which is safe in a terminal.
func printable(note string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(note, ""))
}

// Progress describes those of a service's tasks whose functions run on this node. Tasks are known by Try.Task.
func (t *Table) Progress(service uint32, tasks []uint64) map[uint64]Progress {
	wanted := make(map[uint64]bool, len(tasks))
	for _, task := range tasks {
		wanted[task] = true
	}
	running := make(map[uint64]Progress)
	t.mu.Lock()
	defer t.mu.Unlock()
	for partition, all := range t.byPartition {
		if partition.Service != service {
			continue
		}
		for try := range all {
			if wanted[try.Task] && try.executing && !try.ended {
				running[try.Task] = try.Pulse.Progress()
			}
		}
	}
	return running
}
