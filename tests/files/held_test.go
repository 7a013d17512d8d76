package files

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// Five nodes crash right after writes that the third has missed, and the first two start without a volume. They could rebuild
// the partitions that they do not share, but that would cost them the consensus logs, which alone have the newest writes.
func TestTwoVolumesMountedLateAfterACrash(t *testing.T) {
	t.Parallel()
	for _, pattern := range []string{vnodesFolder, vnodesFolder + "/log", vnodesFolder + "/kv", vnodesFolder + "/_consensus"} {
		t.Run(filepath.Base(pattern), func(t *testing.T) {
			story(t, 5, func(s *site) {
				for _, n := range s.Nodes() { // or a crash takes the last 100 ms from state.json
					s.Must(n.Parts().Meta.Persist())
				}
				s.Stop(s.members[2])
				for range 3 {
					s.awaitWrites()
				}
				for _, n := range s.Nodes() {
					s.Crash(n)
				}
				mount := s.startWithoutTwoVolumes(pattern)
				s.wantWaiting()
				s.writeToEmptyPartitions()
				mount()
				s.wantHealed()
			})
		})
	}
}

// writeToEmptyPartitions tries commands of a service that has no files yet.
func (s *site) writeToEmptyPartitions() {
	testcluster.ForEach(s.t, 4*partitions, func(i int) error {
		ctx, cancel := context.WithTimeout(s.t.Context(), 2*time.Second)
		defer cancel()
		_, _ = s.Node(0).Command(ctx, "register", wire.Call{Key: []byte(testcluster.Key(i)), Body: []byte("value")}) // some must fail
		return nil
	})
}

// Writes go on while two volumes are not mounted and a further node is down. Hints for that node would make the volumes stale.
func TestHintsDoNotSpoilTwoVolumes(t *testing.T) {
	t.Parallel()
	for down := 2; down < 5; down++ {
		t.Run(fmt.Sprint("n", down+1), func(t *testing.T) {
			story(t, 5, func(s *site) {
				s.leaveLastBehind()
				mount := s.startWithoutTwoVolumes(vnodesFolder)
				s.Stop(s.Named(s.members[down].Name()))
				for range 4 {
					time.Sleep(5 * time.Second)
					s.write()
				}
				mount()
				s.wantHealed()
			})
		})
	}
}

// After a crash the newest exact writes are only in the consensus logs. Two of those stay lost, and the third replica was behind.
func TestTwoConsensusLogsLostInACrash(t *testing.T) {
	t.Parallel()
	story(t, 3, func(s *site) {
		for _, n := range s.Nodes() { // or a crash takes the last 100 ms from state.json
			s.Must(n.Parts().Meta.Persist())
		}
		time.Sleep(2 * time.Second) // these writes are applied
		applied := s.written
		s.Stop(s.members[2])
		s.awaitWrites()
		for _, n := range s.Nodes() {
			s.Crash(n)
		}
		s.startWithoutTwoVolumes(vnodesFolder + "/_consensus")
		s.wantWaiting()
		s.Stop(s.members[0]) // a clean stop does not end the wait
		s.startAll()
		s.wantWaiting()
		s.acceptLoss(s.losses())
		s.wantHealedWith(applied)
	})
}
