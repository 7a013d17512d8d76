package files

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/kv"
)

const vnodesFolder = "clusters/*/vnodes"

// leaveLastBehind stops all members, after writes that the last one has missed. It returns the keys that it has.
func (s *site) leaveLastBehind() (everywhere []key) {
	s.t.Helper()
	time.Sleep(time.Second) // all replicas get the writes so far
	everywhere = slices.Clone(s.written)
	s.Stop(s.members[len(s.members)-1])
	for range 3 {
		testcluster.Eventually(s.t, "the others take writes", func() error { return need(s.write() == 16) })
	}
	time.Sleep(time.Second) // all replicas apply them
	for _, n := range s.Nodes() {
		s.Stop(n)
	}
	return everywhere
}

// startWithoutTwoVolumes starts all members, the first two with an empty folder. It returns how to bring the volumes back.
func (s *site) startWithoutTwoVolumes(pattern string) (mount func()) {
	mounts := []func(){s.unmount(s.members[0], pattern), s.unmount(s.members[1], pattern)}
	s.startAll()
	return func() {
		for i, mount := range mounts {
			s.Stop(s.Named(s.members[i].Name()))
			mount()
		}
		s.startAll()
	}
}

// wantWaiting checks that no answer is wrong, and then that the status advises the operator.
func (s *site) wantWaiting() {
	s.t.Helper()
	for _, pause := range []time.Duration{time.Second, 15 * time.Second} {
		time.Sleep(pause)
		if s.read() == nil {
			s.t.Fatal("all keys were read")
		}
	}
	for _, bucket := range []string{exact, leaderless} {
		covered, err := s.Node(0).KV().Keys(s.t.Context(), bucket, kv.Options{Timeout: time.Second}, func(*kv.Entry) error { return nil })
		if err == nil && covered.Complete {
			s.t.Errorf("the keys of bucket %s were listed: %+v", bucket, covered)
		}
	}
	s.AwaitLevel(s.Node(0), admin.Unavailable, "not mounted", "ringcore cluster accept-loss")
}

// The volumes of two of a partition's three replicas are not mounted, and the third has missed writes. Nothing denies those
// writes, and they are back with the volumes. With five nodes, other partitions could be rebuilt meanwhile, which would
// make both volumes stale.
func TestTwoVolumesMountedLate(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	for _, nodes := range []int{3, 5} {
		for _, pattern := range []string{vnodesFolder, vnodesFolder + "/kv"} {
			t.Run(fmt.Sprint(nodes, "/", filepath.Base(pattern)), func(t *testing.T) {
				story(t, nodes, func(s *site) {
					s.leaveLastBehind()
					mount := s.startWithoutTwoVolumes(pattern)
					s.wantWaiting()
					for _, k := range s.written[len(s.written)-16:] {
						if k.bucket == exact && s.creates(k) {
							s.t.Fatalf("%v was created again", k)
						}
					}
					mount()
					s.wantHealed()
				})
			})
		}
	}
}

// Two replicas lose only their consensus logs. The third then has the longest log, but not the newest records.
func TestTwoConsensusLogsLost(t *testing.T) {
	t.Parallel()
	story(t, 3, func(s *site) {
		s.leaveLastBehind()
		for _, n := range s.members[:2] {
			s.Must(os.RemoveAll(one(s.t, s.Dir(n), vnodesFolder+"/_consensus")))
		}
		for _, n := range s.members {
			_, err := s.TryRestart(n, func(spec *testcluster.Spec) { spec.CompareEvery = -1 })
			s.Must(err)
		}
		testcluster.Eventually(s.t, "all keys are read", s.read)
		s.wantHealed()
		s.Crash(s.Node(0))
		testcluster.Eventually(s.t, "all keys are read without n1", s.read)
	})
}

// Two folders are older copies. Together with the third replica they lack acknowledged writes.
func TestTwoOldFolders(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	story(t, 3, func(s *site) {
		time.Sleep(time.Second) // no file is being written
		old := []string{s.copyOf(s.Dir(s.members[0])), s.copyOf(s.Dir(s.members[1]))}
		everywhere := s.leaveLastBehind()
		for i, dir := range old {
			s.replace(one(s.t, s.Dir(s.members[i]), vnodesFolder), one(s.t, dir, vnodesFolder))
		}
		s.startAll()
		s.wantWaiting()
		s.acceptLoss(s.losses())
		s.wantHealedWith(everywhere)
	})
}

// losses returns the losses, of which there must be some.
func (s *site) losses() (view admin.LossesView) {
	s.t.Helper()
	time.Sleep(10 * time.Second) // each slot has asked the other replicas
	view, err := s.Node(0).Admin().(admin.FullNode).Losses(s.t.Context())
	s.Must(err)
	if len(view.Losses) == 0 {
		s.t.Fatalf("no loss is listed: %+v", s.status(s.Node(0)))
	}
	return view
}

func (s *site) acceptLoss(view admin.LossesView) {
	s.t.Helper()
	_, err := s.Node(0).Admin().(admin.FullNode).AcceptLoss(s.t.Context(), admin.AcceptLossRequest{ID: view.ID})
	s.Must(err)
}

// wantHealedWith is wantHealed for a cluster that may have lost all keys but those in kept.
func (s *site) wantHealedWith(kept []key) {
	s.t.Helper()
	s.written = kept
	s.wantHealed()
}

// An acceptance names its partitions, and covers neither the same slots after a restart nor the next loss.
func TestAcceptanceCoversOneLoss(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	story(t, 3, func(s *site) {
		for range 2 {
			everywhere := s.leaveLastBehind()
			s.startWithoutTwoVolumes(vnodesFolder)
			s.wantWaiting()
			earlier := s.losses()
			s.Restart(s.Named("n2"))
			view := s.losses()
			_, err := s.Node(0).Admin().(admin.FullNode).AcceptLoss(s.t.Context(), admin.AcceptLossRequest{ID: earlier.ID})
			s.WantError(err, "nothing was accepted")
			want := admin.LossView{Service: "kv", Partitions: []int{0, 1, 2, 3, 4, 5, 6, 7}, Lost: []string{"n1", "n2"}, Kept: []string{"n3"}}
			if !reflect.DeepEqual(view.Losses[0], want) {
				s.t.Errorf("the losses are %+v", view.Losses)
			}
			s.acceptLoss(view)
			s.wantHealedWith(everywhere)
		}
	})
}

// The replica that the operator has counted on loses its volume before the others have copied it.
func TestLossAfterAnAcceptance(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	story(t, 3, func(s *site) {
		everywhere := s.leaveLastBehind()
		s.startWithoutTwoVolumes(vnodesFolder)
		s.acceptLoss(s.losses())
		n3 := s.Named("n3")
		s.Crash(n3)
		mount := s.unmount(n3, vnodesFolder)
		n3 = s.Restart(n3)
		s.written = everywhere
		s.wantWaiting()
		s.Stop(n3)
		mount()
		s.Restart(n3)
		s.wantHealed()
	})
}

// After the loss of all copies, the operator gets empty partitions that take writes again.
func TestAllCopiesLost(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	for _, nodes := range []int{1, 3} {
		story(t, nodes, func(s *site) {
			for _, n := range s.members {
				s.Stop(n)
				s.unmount(n, vnodesFolder)
			}
			s.startAll()
			s.wantWaiting()
			s.acceptLoss(s.losses())
			s.wantHealedWith(nil)
		})
	}
}

// A removal by force accepts the loss, whether it removes a replica without records or the last one that has them.
func TestForceRemoveAcceptsTheLoss(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	for _, name := range []string{"n1", "n3"} {
		story(t, 3, func(s *site) {
			kept := s.leaveLastBehind()
			s.startWithoutTwoVolumes(vnodesFolder)
			s.wantWaiting()
			if name == "n3" {
				kept = nil
			}
			s.ForceRemove(s.Named(name))
			s.wantHealedWith(kept)
		})
	}
}

// Changes of the ring neither hide the loss nor get past it, and end when the volumes return.
func TestChangesOfTheRingWaitForVolumes(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	for name, change := range map[string]func(s *site){
		"join":           func(s *site) { _, err := s.TryOpen(); s.Must(err) },
		"resize":         func(s *site) { s.tryChange(admin.ChangeRequest{Partitions: new(2 * partitions)}) },
		"fewer replicas": func(s *site) { s.tryChange(admin.ChangeRequest{Replicas: new(2)}) },
	} {
		t.Run(name, func(t *testing.T) {
			story(t, 3, func(s *site) {
				s.leaveLastBehind()
				mount := s.startWithoutTwoVolumes(vnodesFolder)
				s.wantWaiting()
				change(s)
				s.wantWaiting()
				mount()
				s.Settle()
				s.wantHealed()
			})
		})
	}
}

func (s *site) tryChange(req admin.ChangeRequest) {
	req.Commit = true
	_, err := s.Node(0).Admin().Change(s.t.Context(), req)
	s.Logf("the change: %v", err) // a refusal is right too
}

// A resized ring has another folder, to which the same rules apply.
func TestTwoVolumesLostAfterAResize(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	story(t, 3, func(s *site) {
		s.Resize(2 * partitions)
		s.AwaitHealthy()
		everywhere := s.leaveLastBehind()
		s.startWithoutTwoVolumes(vnodesFolder + "-*")
		s.wantWaiting()
		s.acceptLoss(s.losses())
		s.wantHealedWith(everywhere)
	})
}

// Two nodes have each lost a volume, at different times. A new service's groups then begin without a log on both, and
// that is no loss.
func TestNewServiceAfterReplacedVolumes(t *testing.T) {
	t.Parallel()
	story(t, 3, func(s *site) {
		for _, n := range s.members[:2] {
			s.Stop(n)
			s.unmount(n, vnodesFolder)
			s.Restart(n)
			s.wantHealed()
		}
		added := testcluster.Service("added", 0, testcluster.Register{})
		for _, n := range s.Nodes() {
			s.Restart(n, testcluster.Services(append(config().Services, added)...))
		}
		s.wantHealed()
		s.SettledLeaderOf("added", "", "key")
	})
}

// creates reports whether a put succeeds on the condition that k does not exist.
func (s *site) creates(k key) bool {
	answer, _ := s.Request(s.Node(2), "PUT", "/v1/kv/"+k.bucket+"/"+k.name+"?timeout=1s", "again", "If-None-Match", "*")
	return answer.StatusCode < 300
}
