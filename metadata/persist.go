package metadata

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/ringcore/ringcore/internal/platform/datadir"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

const stateFile = "state.json"

const (
	persistPause = 100 * time.Millisecond // between two writes while the State keeps changing
	persistRetry = time.Second            // after a write that failed
)

// checksummedState is state.json: an encoded State and the CRC-32C of its bytes.
type checksummedState struct {
	Checksum uint32          `json:"crc32c"`
	State    json.RawMessage `json:"state"`
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ErrCorruptState reports a state.json that is not what was written. The file holds
// no data of users: the newest State is with every other member.
var ErrCorruptState = errors.New("state.json is corrupt")

// Load reads the State that a closed Store has left in dir; nil if there is none.
func Load(dir string) (*State, error) {
	path := filepath.Join(dir, stateFile)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read state: %w", err)
	}
	var sealed checksummedState
	if err := json.Unmarshal(b, &sealed); err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrCorruptState, path, err)
	}
	if sum := crc32.Checksum(sealed.State, castagnoli); sum != sealed.Checksum {
		return nil, fmt.Errorf("%w: %s: checksum %08x, recorded %08x", ErrCorruptState, path, sum, sealed.Checksum)
	}
	s, err := Decode(sealed.State)
	if errors.Is(err, ErrNewer) {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrCorruptState, path, err)
	}
	return s, nil
}

// saveState replaces dir's state.json by e's State; when it returns nil, that is durable.
func saveState(dir string, e *encodedState) error {
	b, err := e.member()
	if err != nil {
		return fmt.Errorf("encode state: %w", err)
	}
	b = fmt.Appendf(nil, `{"crc32c":%d,"state":%s}`, crc32.Checksum(b, castagnoli), b) // json.Marshal would parse b again
	if err := system.ReplaceFile(filepath.Join(dir, stateFile), b); err != nil {
		return fmt.Errorf("write state: %w", err)
	}
	return nil
}

// persist writes each newest State to state.json, and a fork to fork.json, until the Store closes, then once
// more. States that come while one is being written are coalesced.
func (s *Store) persist() {
	for more := true; more; {
		select {
		case <-s.wake:
		case <-s.ctx.Done():
			more = false
		}
		pause := persistPause
		if err := errors.Join(s.Persist(), s.saveFork()); err != nil {
			s.log.Error("state not saved", "epoch", s.State().Epoch, "err", err)
			pause = persistRetry
			system.Wake(s.wake)
		}
		system.Sleep(s.ctx, pause) // not at all when closing
	}
}

// Persist returns when a restart would begin with the present State, or a newer one.
func (s *Store) Persist() error { return s.save(s.State().Epoch) }

// save writes the newest State, unless state.json has reached epoch.
func (s *Store) save(epoch ring.Epoch) error {
	s.saving.Lock()
	defer s.saving.Unlock()
	if s.saved >= epoch {
		return nil
	}
	return s.saveNewest()
}

// saveNewest writes state.json. s.saving is held.
func (s *Store) saveNewest() error {
	e := s.encodings()
	if err := saveState(s.cfg.Dir, e); err != nil {
		return err
	}
	s.saved = e.state.Epoch
	s.stateFile = datadir.Hold(filepath.Join(s.cfg.Dir, stateFile))
	return nil
}
