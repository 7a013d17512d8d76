package deployment

import (
	"os"
	"path/filepath"
	"regexp"
	"time"
)

func loseVolumesWithOthersUp(s *site) {
	s.begin()
	for _, node := range s.Nodes() {
		s.loseVolume(node)
		s.awaitStandby() // the archive goes on without it
		s.mend(node)
	}
	s.end()
}

func loseVolumesWithOthersDown(s *site) {
	s.begin()
	for _, node := range s.Nodes() {
		s.load.disturb()
		for _, other := range s.Nodes() {
			if other != node {
				s.Kill(other)
			}
		}
		s.loseVolume(node)
		s.pass(15 * time.Second)
		out, err := s.admin("ringcore cluster init") // an operator's mistake
		s.Logf("%s", out)
		if err == nil || s.Instance(node).Ready() {
			s.t.Fatalf("%s serves without the others", node)
		}
		s.wantOneCluster()
		for _, other := range s.Nodes() {
			s.Start(other)
		}
		s.mend(node)
	}
	s.end()
}

const recoveryHeading = "Work on a stopped node's volume"

// loseMostVolumes stops the load first: a write that only the two lost nodes had could not survive.
func loseMostVolumes(s *site) {
	s.begin()
	s.load.stop()
	s.awaitStandby()
	lost := s.Nodes()[:2]
	for _, node := range lost {
		s.loseVolume(node)
	}
	s.recoverThirdNode()
	for _, node := range lost {
		s.Await("the survivor to lead", func() error {
			_, err := s.admin("ringcore cluster force-remove " + node + " --stopped")
			return err
		})
	}
	s.Logf("%s", s.do("ringcore cluster plan"))
	s.do("ringcore cluster commit --wait")
	s.end()
}

// loseVolume kills a node, and starts it on an empty volume.
func (s *site) loseVolume(node string) {
	s.Logf("%s loses its volume", node)
	s.load.disturb()
	s.Kill(node)
	entries, err := os.ReadDir(s.Volume(node))
	must(s.t, err)
	for _, e := range entries {
		must(s.t, os.RemoveAll(filepath.Join(s.Volume(node), e.Name())))
	}
	s.Start(node)
}

var removalAdvice = regexp.MustCompile(`ringcore cluster force-remove [\w-]+( --[\w-]+)*`)

// mend runs the command that an empty node prints, once and as printed.
func (s *site) mend(node string) {
	s.Await("the advice of "+node, func() error {
		s.wantOneCluster()
		return mentions(s.Instance(node).Log(), "force-remove")
	})
	s.do(removalAdvice.FindString(s.Instance(node).Log()))
	s.recovered()
	s.wantOneCluster()
}
