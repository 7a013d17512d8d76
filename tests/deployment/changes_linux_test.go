package deployment

import (
	"time"

	"github.com/ringcore/ringcore/internal/testkit/deployed"
)

func rollingUpdate(s *site) {
	s.begin()
	s.deploy(secondImage, 3)
	s.end()
}

// evictions takes each pod the moment that the one before is ready, while DNS may still have that one's old address.
func evictions(s *site) {
	s.begin()
	for range 2 {
		for _, pod := range s.Nodes() {
			s.platform.(*kubernetes).Evict(pod)
		}
	}
	s.end()
}

// replaceDisklessPods replaces each pod by an empty one, and then grows and shrinks the cluster without any command.
func replaceDisklessPods(s *site) {
	s.diskless = true
	s.begin()
	s.deploy(secondImage, 3)
	for _, pods := range []int{4, 3} {
		s.platform.(*kubernetes).Scale(pods)
		s.awaitHealthy()
	}
	s.end()
}

// growAndShrink goes from 3 nodes to 5 and back, and then puts a pod on the volume of a node that has left.
func growAndShrink(s *site) {
	s.begin()
	k := s.platform.(*kubernetes)
	k.Scale(5)
	s.awaitHealthy()
	for last := 4; last >= 3; last-- {
		pod := s.Nodes()[last]
		s.do("ringcore cluster leave " + pod + " --commit")
		s.Await(pod+" to leave", func() error { return mentions(s.Instance(pod).Log(), "has left its cluster") })
		k.Scale(last)
	}
	s.awaitHealthy()
	k.Scale(4)
	s.end()
}

// canary tries a new service on one node, takes it back, and then releases it. The standby gets it only then.
func canary(s *site) {
	s.begin()
	for _, image := range []string{canaryImage, firstImage} {
		s.deploy(image, 1)
		must(s.t, mentions(s.do("ringcore service list"), "likes"))
		s.pass(2 * longestStall)
	}
	s.standby.deploy(canaryImage, 3)
	s.deploy(canaryImage, 3)
	s.do("ringcore call likes add ann 4711")
	s.end()
	state, err := s.standby.admin("ringcore call likes get ann")
	must(s.t, err)
	must(s.t, mentions(state, "4711"))
	wantNoExit(s, s.archiver, s.standby.Instance("ringcore-follower"))
}

func wantNoExit(s *site, instances ...*deployed.Instance) {
	for _, in := range instances {
		if in.Exits() > 0 {
			s.t.Errorf("a process has ended:\n%s", in.Log())
		}
	}
}

// fromReleasedFiles updates a cluster of the release, whose founder then loses its volume.
func fromReleasedFiles(s *site) {
	s.released = true
	s.begin()
	s.load.disturb() // the released nodes stop without a delay
	s.deploy(firstImage, 3)
	s.recovered()
	s.do("ringcore cluster init")
	s.deploy(secondImage, 3)
	s.loseVolume(s.Nodes()[0])
	s.mend(s.Nodes()[0])
	s.end()
}

// recovered ends a disturbance.
func (s *site) recovered() {
	s.awaitHealthy()
	s.awaitStandby()
	s.pass(2 * time.Second) // for the balancers
	s.load.calm()
	s.pass(3 * time.Second)
}
