package files

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/consensus"
)

// Five nodes crash right after writes that the third has missed, and the first two start without a volume. They could rebuild
// the partitions that they do not share, but that would cost them the consensus logs, which alone have the newest writes.
func TestTwoVolumesMountedLateAfterACrash(t *testing.T) {
	testenv.SlowUnderRace(t)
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
	testenv.SlowUnderRace(t)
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
	testenv.SlowUnderRace(t)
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

// After a crash, n1 starts without the volume of its consensus log, heals, and acknowledges writes that only n2 has besides.
// The log on the returning volume knows none of those, so n1 must not vote from it for n3, which has missed them.
func TestConsensusLogReturnsAfterItWasGivenUp(t *testing.T) {
	t.Parallel()
	story(t, 3, func(s *site) {
		n1, n2, n3 := s.members[0], s.members[1], s.members[2]
		n1 = s.Restart(n1) // the log's file gets the state of all groups
		s.wantHealed()
		s.Must(n1.Parts().Meta.Persist()) // or a crash takes the last 100 ms from state.json
		s.Crash(n1)
		mount := s.unmount(n1, vnodesFolder+"/_consensus")
		n1 = s.Restart(n1)
		s.wantHealed()
		s.Stop(n3)
		s.awaitWrites()
		s.Crash(n2)
		s.Stop(n1)
		mount()
		for _, n := range []*node.Node{n1, n3} {
			_, err := s.TryRestart(n, func(spec *testcluster.Spec) { spec.CompareEvery = -1 })
			s.Must(err)
		}
		for range 5 {
			time.Sleep(2 * time.Second)
			_ = s.read() // an error is right, and a wrong answer fails the test
		}
		s.startAll()
		s.wantHealed()
	})
}

// A lone node runs without the volume of a service. A new file in the mount point would be hidden when the volume returns,
// so partitions that have no file yet take no write until then, or until the loss is accepted.
func TestSoleReplicaCreatesNoFileInAMountPoint(t *testing.T) {
	t.Parallel()
	for _, returns := range []bool{true, false} {
		story(t, 1, func(s *site) {
			n := s.members[0]
			command := func(i int) error {
				_, err := s.Node(0).Command(s.t.Context(), "register", wire.Call{Key: []byte(testcluster.Key(i)), Body: []byte("value")})
				return err
			}
			s.Must(command(0))
			s.Stop(n)
			mount := s.unmount(n, vnodesFolder+"/register")
			n = s.Restart(n)
			s.writeToEmptyPartitions()
			s.awaitWrites() // the other service has its volume
			if returns {
				s.Stop(n)
				mount()
				s.Restart(n)
			} else {
				s.acceptLoss(s.losses())
			}
			s.wantHealed()
			testcluster.ForEach(s.t, 4*partitions, command)
		})
	}
}

// A lone node has the default of three replicas, so its exact writes go through the consensus log too. After a crash it must
// not deny the newest ones because that log is missing or damaged.
func TestLoneNodeLosesItsConsensusLogInACrash(t *testing.T) {
	t.Parallel()
	for _, fate := range []string{"returning", "absent", "damaged"} {
		t.Run(fate, func(t *testing.T) {
			story(t, 1, func(s *site) {
				n := s.Restart(s.members[0]) // the log's file gets the state of all groups
				applied := s.written
				s.awaitWrites()
				s.Must(n.Parts().Meta.Persist()) // or a crash takes the last 100 ms from state.json
				s.Crash(n)
				var mount func()
				if fate == "damaged" {
					s.damageConsensusLog(n)
				} else {
					mount = s.unmount(n, vnodesFolder+"/_consensus")
				}
				n = s.Restart(n)
				s.wantWaiting()
				s.writeToEmptyPartitions()
				if fate != "returning" {
					s.acceptLoss(s.losses())
					s.wantHealedWith(applied)
					return
				}
				s.Stop(n)
				mount()
				s.Restart(n)
				s.wantHealed()
			})
		})
	}
}

// One start with --accept-loss lets a lone node serve its old files, however long raft takes to elect it.
func TestLoneNodeAcceptsALossWhileRaftIsSlow(t *testing.T) {
	t.Parallel()
	for _, pattern := range []string{vnodesFolder, vnodesFolder + "/log"} {
		t.Run(filepath.Base(pattern), func(t *testing.T) {
			story(t, 1, func(s *site) {
				n := s.members[0]
				s.Must(n.Parts().Meta.Persist()) // or a crash takes the last 100 ms from state.json
				s.Crash(n)                       // so that the copy has writes which are not applied
				old, kept := s.copyOf(one(t, s.Dir(n), pattern)), s.written
				n = s.Restart(n)
				s.awaitWrites()
				time.Sleep(15 * time.Second) // the journal gets a receipt for the commit log
				s.Crash(n)
				s.replace(one(t, s.Dir(n), pattern), old)
				s.Restart(n, func(spec *testcluster.Spec) {
					spec.AcceptLoss = true
					spec.BeforeRaftWrite = func(string) error {
						time.Sleep(100 * time.Millisecond)
						return nil
					}
				})
				s.wantHealedWith(kept)
			})
		})
	}
}

// damageConsensusLog changes a byte in each group's header, which names the node that it has voted for. The file still opens.
func (s *site) damageConsensusLog(n *node.Node) {
	path, id := one(s.t, s.Dir(n), vnodesFolder+"/_consensus/log.bolt"), n.Info().ID
	content, err := os.ReadFile(path)
	s.Must(err)
	vote := append([]byte{byte(consensus.Intact)}, id...)
	s.Must(need(bytes.Contains(content, vote)))
	s.Must(os.WriteFile(path, bytes.ReplaceAll(content, vote, append(bytes.Clone(vote[:len(vote)-1]), 'x')), 0o600))
}
