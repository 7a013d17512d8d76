package files

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// unmount leaves an empty folder in the place of one of a stopped node, and returns how to bring that back.
func (s *site) unmount(n *node.Node, pattern string) (mount func()) {
	volume := s.copyOf(one(s.t, s.Dir(n), pattern))
	s.Must(empty(nil, one(s.t, s.Dir(n), pattern), nil))
	return func() { s.replace(one(s.t, s.Dir(n), pattern), volume) }
}

// n3 starts before its volume is mounted, and acknowledges writes that only n1 has besides. Back on its volume, it does
// not make a majority with n2 for which those keys do not exist.
func TestVolumeMountedLate(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	story(t, 3, func(s *site) {
		n1, n2, n3 := s.members[0], s.members[1], s.members[2]
		s.Stop(n3)
		mount := s.unmount(n3, "clusters/*/vnodes")
		s.Restart(n3)
		s.AwaitHealthy()
		s.Stop(n2)
		testcluster.Eventually(s.t, "n1 and n3 take writes", func() error { return need(s.write() == 16) })
		s.Stop(n1)
		s.Stop(n3)
		mount()
		s.Restart(n2)
		s.Restart(n3)
		time.Sleep(20 * time.Second)
		if s.read() == nil {
			s.t.Error("all keys were read without n1")
		}
		s.AwaitLevel(s.Node(0), admin.Unavailable)
		s.Restart(n1)
		s.wantHealed()
		s.wantCounted()
	})
}

func need(ok bool) error {
	if ok {
		return nil
	}
	return errors.New("not yet")
}

// Nodes that all start without their volumes serve nothing, and so have lost nothing when those return.
func TestAllVolumesMountedLate(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{1, 3} {
		story(t, nodes, func(s *site) {
			var mounts []func()
			for _, n := range s.members {
				s.Crash(n)
			}
			for _, n := range s.members {
				mounts = append(mounts, s.unmount(n, "clusters/*/vnodes"))
			}
			for range 2 {
				s.startAll()
				s.AwaitLevel(s.Node(0), admin.Unavailable, "not mounted")
				_ = s.read() // only wrong answers count
				for _, n := range s.members {
					s.Stop(n)
				}
			}
			for _, mount := range mounts {
				mount()
			}
			s.startAll()
			s.wantHealed()
		})
	}
}

// A folder is replaced by a copy that was made earlier in the same run. The node heals, or waits for the operator's word if
// it has the only replica.
func TestOldCopyOfAFolder(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	for _, pattern := range []string{"clusters/*/vnodes", "clusters/*/vnodes/journal.bolt", "clusters/*/raft"} {
		t.Run(filepath.Base(pattern), func(t *testing.T) {
			setBack := func(s *site, n *node.Node) {
				time.Sleep(time.Second) // no file is being written
				old := s.copyOf(s.Dir(n))
				s.changeMetadata(s.Node(0))
				s.write()
				s.Stop(n)
				s.replace(one(s.t, s.Dir(n), pattern), one(s.t, old, pattern))
			}
			story(t, 3, func(s *site) {
				setBack(s, s.members[2])
				s.Stop(s.members[0])
				s.Restart(s.members[2])
				s.AwaitStatus(s.Node(0), "n3 is not counted on", func(v *admin.StatusView) bool {
					return v.Level == admin.Unavailable || slices.ContainsFunc(v.Checks, func(c admin.NodeCheck) bool { return c.Name == "raft" })
				})
				_ = s.read() // only wrong answers count
				s.startAll()
				s.wantHealed()
				s.wantCounted()
			})
			story(t, 1, func(s *site) {
				setBack(s, s.members[0])
				if pattern == "clusters/*/vnodes" {
					s.written = s.written[:len(s.written)-16]
				}
				o := &operator{site: s}
				if loss := o.restore(); loss != "" || len(o.acted) != 1 {
					s.t.Errorf("after %q: %s", o.acted, loss)
				}
			})
		})
	}
}

// One flipped bit in a command of raft's log would give n3 a bucket that the others lack.
func TestFlippedBitInRaftsLog(t *testing.T) {
	t.Parallel()
	story(t, 3, func(s *site) {
		n3 := s.members[2]
		s.Stop(n3)
		path := one(s.t, s.Dir(n3), "clusters/*/raft/log.bolt")
		b, err := os.ReadFile(path)
		s.Must(err)
		if !bytes.Contains(b, []byte("orders")) {
			s.t.Fatal("the log lacks the command")
		}
		s.Must(os.WriteFile(path, bytes.ReplaceAll(b, []byte("orders"), []byte("nrders")), 0o600))
		n3 = s.Restart(n3)
		// A follower often fetches a change before its own log brings it. A leader has only its log.
		testcluster.Eventually(s.t, "n3 leads", func() error {
			for _, n := range s.Others(n3) {
				_ = n.Parts().Meta.Drain(s.t.Context(), true) // tried again
			}
			return need(n3.Parts().Meta.Leading())
		})
		s.changeMetadata(n3)
		for _, n := range s.Others(n3) {
			s.Must(n.Parts().Meta.Drain(s.t.Context(), false))
		}
		s.wantHealed()
		s.wantCounted()
	})
}

// n1 and n3 commit a change that n2 misses, and n3 then loses its log. If it voted for n2, that change would be lost.
func TestVoterWithoutItsLogDoesNotVote(t *testing.T) {
	t.Parallel()
	story(t, 3, func(s *site) {
		n1, n2, n3 := s.members[0], s.members[1], s.members[2]
		s.Stop(n2)
		s.changeMetadata(n1)
		committed := n1.Parts().Meta.State().Buckets
		s.Stop(n1)
		s.Stop(n3)
		s.Must(os.RemoveAll(one(s.t, s.Dir(n3), "clusters/*/raft")))
		n2, n3 = s.Restart(n2), s.Restart(n3)
		time.Sleep(30 * time.Second)
		if leader, known := n2.Parts().Meta.Leader(); known {
			s.t.Fatalf("node %s leads", leader)
		}
		s.AwaitLevel(n2, admin.Degraded, "check raft of n3 fails", "start n1 again")
		s.Restart(n1)
		s.wantHealed()
		for name := range committed {
			if _, kept := n3.Parts().Meta.State().Buckets[name]; !kept {
				s.t.Errorf("bucket %s is lost", name)
			}
		}
		s.wantCounted()
	})
}

// Raft's files are overwritten in place under all nodes. They are written anew from memory, and outlast a crash.
func TestRaftsLogDamagedUnderRunningNodes(t *testing.T) {
	t.Parallel()
	story(t, 3, func(s *site) {
		for i, n := range s.members {
			path := one(s.t, s.Dir(n), "clusters/*/raft/log.bolt")
			f, err := os.OpenFile(path, os.O_WRONLY, 0)
			s.Must(err)
			_, err = f.WriteAt(bytes.Repeat([]byte{0xff}, 16*testenv.PageSize), int64(i)*testenv.PageSize)
			s.Must(errors.Join(err, f.Truncate([]int64{1 << 20, 16384, 1 << 20}[i]), f.Close()))
		}
		s.changeMetadata(s.Node(0))
		time.Sleep(5 * time.Second)
		for _, n := range s.members {
			s.Crash(n)
		}
		s.startAll()
		s.wantHealed()
	})
}

// A node whose data directory is emptied stops, and no other node may be drained on the strength of it.
func TestDataDirectoryEmptiedUnderANode(t *testing.T) {
	t.Parallel()
	for _, pattern := range []string{"*", "clusters/*/vnodes/*"} {
		story(t, 3, func(s *site) {
			n3 := s.members[2]
			paths, _ := filepath.Glob(filepath.Join(s.Dir(n3), pattern)) // the pattern is valid
			for _, path := range paths {
				s.Must(os.RemoveAll(path))
			}
			s.AwaitStop(n3)
			s.WantError(n3.Err(), "deleted", s.Dir(n3), "start the node again")
			s.noteStops()
			status := s.status(s.Node(0))
			s.WantError(status.CheckDrain("n1"), "n3")
			if left := below(s.Dir(n3)); pattern == "*" && slices.Contains(left, "node.json") {
				s.t.Errorf("the node has written %q into a directory that may be another's", left)
			}
		})
	}
}

// A partition's file is replaced by an older copy under a running node, by a rename or in place. No old answer is given.
func TestOldFileUnderARunningNode(t *testing.T) {
	t.Parallel()
	for name, put := range map[string]func(s *site, path, old string){
		"renamed": (*site).replace,
		"in place": func(s *site, path, old string) {
			b, err := os.ReadFile(old)
			s.Must(err)
			s.Must(os.WriteFile(path, b, 0o600))
		},
	} {
		t.Run(name, func(t *testing.T) {
			story(t, 3, func(s *site) {
				n3 := s.members[2]
				s.Stop(n3)
				old := s.copyOf(one(s.t, s.Dir(n3), "clusters/*/vnodes/kv"))
				s.Restart(n3)
				s.AwaitHealthy()
				s.write()
				s.write()
				n3 = s.Restart(n3) // flushes
				s.AwaitHealthy()
				for _, file := range below(old) {
					put(s, one(s.t, s.Dir(n3), "clusters/*/vnodes/kv/"+file), filepath.Join(old, file))
				}
				time.Sleep(time.Minute)
				s.Crash(n3)
				s.Stop(s.members[0])
				s.Stop(s.members[1])
				n3 = s.Restart(n3)
				s.wantOwnCopy(n3)
			})
		})
	}
}

// Hints that are the only copy of a write are deleted. Their owner does not answer without them, until the operator says so.
func TestOnlyCopyOfHintsIsMissed(t *testing.T) {
	t.Parallel()
	testcluster.Simulate(t, 3, node.Config{Partitions: partitions, Replicas: 1, Buckets: "quorum"}, func(t *testing.T, c *testcluster.Cluster) {
		const keys = 32
		c.Fill(keys, "old")
		owner := c.Node(2)
		c.Stop(owner)
		c.AwaitLevel(c.Node(0), admin.Unavailable)
		c.Fill(keys, "new")
		time.Sleep(time.Second)
		holders := c.Nodes()
		for _, n := range holders {
			c.Stop(n)
			hints, _ := filepath.Glob(filepath.Join(c.Dir(n), "clusters/*/vnodes/kv/hints")) // the pattern is valid
			for _, folder := range hints {
				c.Must(os.RemoveAll(folder))
			}
			c.Restart(n)
		}
		owner = c.Restart(owner)
		c.AwaitStatus(owner, "the loss is named", func(v *admin.StatusView) bool {
			return testcluster.Mentions(v.Slots, "can no longer read them", "--accept-loss") == nil
		})
		testcluster.ForEach(t, keys, func(i int) error {
			if obj, err := owner.KV().Get(t.Context(), exact, []byte(testcluster.Key(i)), kv.Options{}); err == nil && bytes.HasPrefix(obj.Value, []byte("old")) {
				return errors.New("an old value")
			}
			return nil
		})
		for _, n := range holders {
			c.Restart(n, func(s *testcluster.Spec) { s.AcceptLoss = true })
		}
		c.AwaitHealthy()
	})
}

// A node cannot have written hints for itself, or under the name that a file manager gives a copy. It starts all the
// same, and leaves such files alone.
func TestStrayHintsDoNotStopANode(t *testing.T) {
	t.Parallel()
	testcluster.Simulate(t, 3, node.Config{Partitions: partitions, Buckets: "quorum"}, func(t *testing.T, c *testcluster.Cluster) {
		c.Fill(32, "value")
		n, other := c.Node(2), c.Node(0)
		names := []string{"p0001." + string(n.Info().ID) + ".bolt", "p0001." + string(other.Info().ID) + " (1).bolt"}
		c.Stop(n)
		folder := one(t, c.Dir(n), "clusters/*/vnodes/kv")
		content, err := os.ReadFile(one(t, c.Dir(other), "clusters/*/vnodes/kv/p0001.bolt"))
		c.Must(err)
		c.Must(os.MkdirAll(filepath.Join(folder, "hints"), 0o700))
		for _, name := range names {
			c.Must(os.WriteFile(filepath.Join(folder, "hints", name), content, 0o600))
		}
		c.Restart(n)
		c.AwaitHealthy()
		for _, name := range names {
			if _, err := os.Stat(filepath.Join(folder, "hints", name)); err != nil {
				t.Error(err)
			}
		}
	})
}

// Damaged hints are the only copy of their writes, and the disk is too full to take the readable ones. Those are kept
// until there is room, also through a restart.
func TestSalvageOfHintsWaitsForRoom(t *testing.T) {
	t.Parallel()
	testcluster.Simulate(t, 3, node.Config{Partitions: partitions, Replicas: 1, Buckets: "quorum"}, func(t *testing.T, c *testcluster.Cluster) {
		const keys = 100
		c.Fill(keys, "old")
		owner := c.Node(2)
		c.Stop(owner)
		c.AwaitLevel(c.Node(0), admin.Unavailable)
		c.Fill(keys, "latest")
		holders, damaged := c.Nodes(), 0
		for _, n := range holders {
			c.Stop(n)
			for _, path := range system.Glob(c.Dir(n), "clusters/*/vnodes/kv/hints/*.bolt") {
				b, err := os.ReadFile(path)
				c.Must(errors.Join(err, os.WriteFile(path, bytes.Replace(b, []byte("latest"), []byte("latesu"), 1), 0o600)))
				damaged++
			}
		}
		for _, threshold := range []string{"99%", ""} {
			for _, n := range append(holders, owner) {
				c.Restart(n, func(s *testcluster.Spec) { s.AcceptLoss, s.DiskLow, s.DiskCritical = true, threshold, threshold })
			}
			time.Sleep(10 * time.Second)
		}
		c.AwaitHealthy()
		old := 0
		for i := range keys {
			obj, err := c.Node(0).KV().Get(t.Context(), exact, []byte(testcluster.Key(i)), kv.Options{})
			c.Must(err)
			if !bytes.HasPrefix(obj.Value, []byte("latest")) {
				old++
			}
		}
		if damaged == 0 || old > damaged {
			t.Errorf("%d keys have lost their write, and %d records were damaged", old, damaged)
		}
	})
}

// Right after a crash, committed writes may be only in the consensus logs. Those outlast the loss of all journals.
func TestJournalsLostInACrash(t *testing.T) {
	t.Parallel()
	story(t, 3, func(s *site) {
		for _, n := range s.members {
			s.Crash(n)
			s.Must(os.Truncate(one(s.t, s.Dir(n), "clusters/*/vnodes/journal.bolt"), 0))
		}
		s.startAll()
		s.wantHealed()
	})
}

// The folders are newer than a node.json from a backup, and not stale.
func TestIdentityRestoredFromABackup(t *testing.T) {
	t.Parallel()
	story(t, 1, func(s *site) {
		n := s.members[0]
		backup := s.copyOf(s.Dir(n))
		s.Restart(n)
		s.write()
		s.Stop(s.Restart(n))
		s.replace(filepath.Join(s.Dir(n), "node.json"), filepath.Join(backup, "node.json"))
		s.Restart(n)
		s.wantHealed()
	})
}

// With a folder of records gone everywhere, the status does not claim that all data is served.
func TestStatusOfRecordsLostEverywhere(t *testing.T) {
	t.Parallel()
	story(t, 3, func(s *site) {
		for _, n := range s.members {
			s.Stop(n)
			s.Must(os.RemoveAll(one(s.t, s.Dir(n), "clusters/*/vnodes/kv")))
		}
		s.startAll()
		s.AwaitLevel(s.Node(0), admin.Unavailable, "records are lost")
		status := s.status(s.Node(0))
		if !slices.ContainsFunc(status.Checks, func(c admin.NodeCheck) bool { return strings.Contains(c.Detail, "kv/p0001.bolt") }) {
			s.t.Errorf("no check names the files: %+v", status.Checks)
		}
	})
}

// With raft's folder gone on all nodes, the status says so, and recover works while the other nodes run.
func TestRecoveryFromLostLogs(t *testing.T) {
	t.Parallel()
	story(t, 3, func(s *site) {
		for _, n := range s.members {
			s.Stop(n)
			s.Must(os.RemoveAll(one(s.t, s.Dir(n), "clusters/*/raft")))
		}
		s.startAll()
		s.AwaitLevel(s.Node(0), admin.Degraded, "n1, n2, n3 lost raft's log", "ringcore recover")
		testcluster.Eventually(s.t, "data is served meanwhile", s.read)
		s.Stop(s.members[0])
		s.Must(s.recover(s.Dir(s.members[0])))
		s.startAll()
		s.wantHealed()
		s.wantCounted()
	})
}

// The others serve nothing once they have heard of a recovery, so they must say what to do if its node is lost.
func TestRecoveredNodeIsLostBeforeTheOthersFollow(t *testing.T) {
	t.Parallel()
	story(t, 3, func(s *site) {
		for _, n := range s.members {
			s.Stop(n)
			s.Must(os.RemoveAll(one(s.t, s.Dir(n), "clusters/*/raft")))
		}
		lost, survivor := s.members[0], s.members[1]
		s.Must(s.recover(s.Dir(lost)))
		s.Restart(lost)
		s.Restart(survivor)
		s.Kill(lost)
		s.Restart(s.members[2])
		testcluster.Eventually(s.t, "a read gets advice", func() error {
			return testcluster.Mentions(s.read(), "lost for good", "ringcore recover")
		})

		s.Stop(survivor)
		s.Must(s.recover(s.Dir(survivor)))
		s.Restart(survivor)
		testcluster.Eventually(s.t, "all keys are read", s.read)
		s.changeMetadata(s.Named(survivor.Name()))
	})
}

// A second process is refused before it changes anything, even if the first one's LOCK was deleted.
func TestSecondProcessWithoutLOCK(t *testing.T) {
	t.Parallel()
	story(t, 1, func(s *site) {
		dir := s.Dir(s.Node(0))
		s.Must(os.Remove(filepath.Join(dir, "LOCK")))
		_, err := s.TryOpen(testcluster.Alone, func(spec *testcluster.Spec) { spec.Dir = dir })
		s.WantError(err, "is in use by another process")
	})
}
