package exact

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// randomSave changes s as a replica might, and returns the Save for that. With all, it has all entries.
func randomSave(rng *rand.Rand, s *consensus.State, all bool) consensus.Save {
	switch n := rng.IntN(len(s.Entries) + 1); rng.IntN(12) {
	case 0: // a snapshot, or a log that starts anew
		s.Applied, s.Entries = consensus.Mark{Index: rng.Uint64N(s.Applied.Index + 20), Term: s.Term, Time: rng.Uint64N(1000)}, nil
	case 1, 2: // another leader truncates the log
		s.Term++
		s.Vote, s.Entries = ring.NodeID(fmt.Sprint(rng.IntN(1000))), slices.Clip(s.Entries[:n])
	case 3:
		s.Gen, s.Settled, s.Vote, s.Memory = s.Gen+1, s.Gen, "", consensus.Memory(rng.IntN(3))
	}
	if n := rng.IntN(len(s.Entries) + 1); n > 0 && rng.IntN(3) == 0 {
		e := s.Entries[n-1]
		s.Applied, s.Entries = consensus.Mark{Index: s.Applied.Index + uint64(n), Term: e.Term, Time: e.Time}, s.Entries[n:]
	}
	kept := len(s.Entries)
	if all || rng.IntN(10) == 0 {
		kept = 0
	}
	for range rng.IntN(4) + rng.IntN(30)/29*rng.IntN(10*leastCells) {
		data := slices.Repeat(fmt.Append(nil, rng.Int()), rng.IntN(3))
		s.Entries = append(s.Entries, consensus.Entry{Term: s.Term + 1, Time: rng.Uint64N(3), Data: data})
	}
	return consensus.Save{HardState: s.HardState, Applied: s.Applied, From: s.Applied.Index + 1 + uint64(kept), Entries: s.Entries[kept:], All: s.Entries}
}

func TestLogStoreModel(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	for seed := range uint64(testenv.Size(4, 1)) {
		rng, dir := rand.New(rand.NewPCG(seed, 0)), testenv.TempDir(t)
		e := &env.Env{Config: env.Config{ClusterID: "c"}, Node: "n", Log: slog.New(slog.DiscardHandler), Journal: journal.Memory()}
		model := make([]consensus.State, 6)
		id := func(i int) service.VnodeID {
			return service.VnodeID{Service: uint32(i % 2), Partition: ring.Partition(i / 2 * 255)}
		}
		for start := range 12 {
			check := func(err error) {
				if err != nil {
					t.Errorf("seed %d, start %d: %v", seed, start, err)
				}
			}
			disk, err := storage.OpenDisk(dir, storage.Options{Logger: e.Log})
			if err != nil {
				t.Fatal(err)
			}
			e.Storage, e.Disk = disk, disk
			ls, err := openLogStore(e)
			if err != nil {
				t.Fatal(err)
			}
			logs := make([]*storedLog, len(model))
			for i, want := range model {
				var loaded *journal.LogState
				logs[i], loaded, _ = ls.take(id(i))
				if diff := cmp.Diff(want, loaded.State, cmpopts.EquateEmpty()); diff != "" {
					t.Errorf("seed %d, start %d, group %d (-saved +loaded):\n%s", seed, start, i, diff)
				}
			}
			saved := make([]bool, len(model))
			for range rng.IntN(300) {
				i, whole := rng.IntN(len(model)), rng.IntN(20) == 0
				save := randomSave(rng, &model[i], whole || !saved[i])
				check(ls.save(logs[i], &save, whole, check))
				if saved[i] = true; rng.IntN(100) == 0 {
					check(disk.Flush())
				}
			}
			if start%2 == 1 { // a crash: the next start finds the last saves only in the log
				crashed, thaw := testenv.TempDir(t), disk.Freeze()
				check(os.CopyFS(crashed, os.DirFS(dir)))
				thaw()
				dir = crashed
			}
			check(ls.close())
			check(disk.Close())
		}
		e.Journal.Close()
	}
}
