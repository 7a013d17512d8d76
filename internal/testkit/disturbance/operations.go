package disturbance

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/certs"
	"github.com/ringcore/ringcore/internal/node"
)

// drainTimeout outlasts the grace of a node's tasks.
const drainTimeout = 45 * time.Second

var operations = []Row{
	{
		Name: "drain", Kind: Operations, Planned: true, Hits: AnyNode, Reach: Hinders,
		Routes: []string{"POST /v1/node/drain", "POST /v1/node/resume"}, begin: func(s *scene) {
			s.drain(func(_, victim *node.Node) (*node.Node, string) { return victim, "/v1/node/" })
		},
	},
	{
		Name: "drain through another node", Kind: Operations, Planned: true, Hits: AnyNode, Reach: Hinders,
		Routes: []string{"POST /v1/nodes/{node}/drain", "POST /v1/nodes/{node}/resume"}, begin: func(s *scene) {
			s.drain(func(at, victim *node.Node) (*node.Node, string) { return at, "/v1/nodes/" + victim.Name() + "/" })
		},
	},
	{
		Name: "pause of the services", Kind: Operations, Planned: true, Reach: Disrupts, Lasts: 35 * time.Second,
		Routes: []string{"POST /v1/pending/{service}/pause", "POST /v1/pending/{service}/resume"}, begin: func(s *scene) {
			s.setPaused(s.do, true)
			s.setPaused(s.atHeal, false)
		},
	},
	{
		Name: "park and retry", Kind: Operations, Reach: Disrupts,
		Routes: []string{"POST /v1/pending/{service}/park", "POST /v1/parked/{service}/retry"}, begin: func(s *scene) {
			for _, service := range s.program.targets() {
				s.post("/v1/pending/"+service+"/park", admin.WithdrawRequest{All: true})
			}
			s.atHeal("wait for requests that have timed out", func(*node.Node) error {
				time.Sleep(s.atDistance(requestTimeout))
				return nil
			})
			for _, service := range s.program.targets() {
				s.postAtHeal("/v1/parked/"+service+"/retry", admin.UnparkRequest{All: true})
			}
		},
	},
	operation("drop of another key's calls", 0, dropCalls, "POST /v1/pending/{service}/drop", "POST /v1/parked/{service}/drop"),
	operation("purge of another key", 0, func(s *scene) {
		for _, service := range s.program.targets() {
			s.do("write to a spare key of "+service, func(at *node.Node) error { return s.touch(at, service, spareKey) })
			s.do("purge it", func(at *node.Node) error {
				return s.send(at, http.MethodDelete, "/v1/state/"+service+"?key="+spareKey, nil, nil)
			})
		}
	}, "DELETE /v1/state/{service}"),
	operation("commands on other runs", Runs, commandRuns, "POST /v1/services/{service}/{method}/{key}"),
	operation("migration", 0, func(s *scene) {
		for _, service := range s.program.targets() {
			s.do("store an old value in "+service, func(at *node.Node) error {
				_, err := weighCommand(service).Do(s.t.Context(), at, spareKey, none{})
				return err
			})
			s.post("/v1/migrate/"+service, nil)
		}
	}, "POST /v1/migrate/{service}"),
	operation("unknown fields are refused", 0, func(s *scene) {
		for _, service := range s.program.targets() {
			s.post("/v1/cluster/set", admin.ChangeRequest{Service: service, UnknownFields: "refuse", Commit: true})
			s.postAtHeal("/v1/cluster/set", admin.ChangeRequest{Service: service, UnknownFields: "warn", Commit: true})
		}
	}, setRoute),
	operation("bucket mode", 0, func(s *scene) {
		bucket := cmp.Or(s.program.SwitchingBucket, spareKey)
		change := wire.BucketChange{Exact: new(wire.SwitchOf(!s.state().Exact(bucket)))}
		s.do("switch the mode", func(at *node.Node) error {
			return s.send(at, http.MethodPut, "/v1/buckets/"+bucket, change, nil)
		})
	}, "PUT /v1/buckets/{bucket}"),
	{Name: "repair", Kind: Operations, Planned: true, Hits: AnyNode, Routes: []string{"POST /v1/repair"}, begin: func(s *scene) {
		s.post("/v1/repair", admin.RepairRequest{Node: s.victim.Name()})
	}},
	operation("cluster init again", 0, func(s *scene) { s.post("/v1/cluster/init", nil) }, "POST /v1/cluster/init"),
	operation("new gossip key", TLS, func(s *scene) { s.post("/v1/cluster/rotate-gossip-key", nil) }, "POST /v1/cluster/rotate-gossip-key"),
	operation("new certificates", TLS, reissueCertificates),
	operation("a user comes and goes", TLS, changeUsers,
		"POST /v1/users", "POST /v1/users/{name}/rotate", "DELETE /v1/users/{name}", "POST /v1/restore/users"),
	operation("throttled and aborted transfers", RoomForANode, abortTransfer, "POST /v1/transfers/limits", "POST /v1/transfers/abort"),
}

func operation(name string, needs Needs, begin func(*scene), routes ...string) Row {
	return Row{Name: name, Kind: Operations, Planned: true, Needs: needs, Routes: routes, begin: begin}
}

// drain drains the victim until Heal. route says which node is asked, and below which path.
func (s *scene) drain(route func(at, victim *node.Node) (asked *node.Node, prefix string)) {
	send := func(verb string) func(at *node.Node) error {
		return func(at *node.Node) error {
			victim := s.c.Named(s.victim.Name())
			if victim == nil { // a start ends a drain anyway
				return nil
			}
			asked, prefix := route(at, victim)
			return s.sendWithin(drainTimeout, asked, http.MethodPost, prefix+verb, struct{}{}, nil)
		}
	}
	s.do("drain "+s.victim.Name(), send("drain"))
	s.atHeal("resume "+s.victim.Name(), send("resume"))
}

// setPaused pauses or resumes all services of the program.
func (s *scene) setPaused(take when, paused bool) {
	verb := "resume"
	if paused {
		verb = "pause"
	}
	for _, service := range s.services() {
		take(verb+" "+service, func(at *node.Node) error {
			err := s.posting("/v1/pending/"+service+"/"+verb, nil)(at)
			return unless(err, ringcore.ErrBadRequest) // a leaderless service has nothing to pause
		})
	}
}

// dropCalls has a spare key set a timer twice. One is dropped while it is pending, and one after it was parked.
func dropCalls(s *scene) {
	for _, service := range s.program.targets() {
		setTimer := func(at *node.Node) error {
			_, err := remindCommand(service).Do(s.t.Context(), at, spareKey, none{})
			return err
		}
		ofSpareKey := admin.WithdrawRequest{All: true, Key: spareKey}
		s.do("set a timer in "+service, setTimer)
		s.post("/v1/pending/"+service+"/drop", ofSpareKey)
		if service == Bystander { // parked calls cannot be chosen by their key
			s.do("set a timer in "+service, setTimer)
			s.post("/v1/pending/"+service+"/park", ofSpareKey)
			s.post("/v1/parked/"+service+"/drop", admin.UnparkRequest{All: true})
		}
	}
}

// Fate is the arguments of Program.Workflow.
type Fate struct {
	Fails bool // its task runs out of tries; otherwise the run waits until it is cancelled
}

// commandRuns starts runs, and gives them each command that an operator has for runs. Any may be refused as too early or too
// late, which the judges of other runs must not notice either.
func commandRuns(s *scene) {
	flow := s.program.Workflow
	for _, script := range []struct {
		fate     Fate
		commands []string
	}{
		{Fate{}, []string{"wake", "cancel", "skip-undo", "free"}},
		{Fate{}, []string{"kill", "free"}},
		{Fate{Fails: true}, []string{"retry", "kill", "free"}},
	} {
		key := s.newName("run")
		s.do("start "+key, func(at *node.Node) error {
			err := s.posting(fmt.Sprintf("/v1/services/%s/%s/%s", flow.Service, flow.Name, key), script.fate)(at)
			return unless(err, ringcore.ErrConflict)
		})
		for _, command := range script.commands {
			s.then(func() { time.Sleep(time.Second) })
			s.do(command+" "+key, func(at *node.Node) error {
				err := s.posting(fmt.Sprintf("/v1/services/%s/workflow.%s/%s", flow.Service, command, key), nil)(at)
				if errors.Is(err, ringcore.ErrConflict) || errors.Is(err, ringcore.ErrNotFound) {
					return nil
				}
				return err
			})
		}
	}
}

// reissueCertificates gives each member a new certificate, which it reads while it runs.
func reissueCertificates(s *scene) {
	for _, n := range s.Serving() {
		host, _, err := net.SplitHostPort(n.Info().Addr)
		s.c.Must(err)
		s.c.Must(certs.IssueNode(s.c.Authority(), s.c.CertsDir(n.Name()), []string{host}, 0))
	}
}

func changeUsers(s *scene) {
	name := s.newName("user")
	var saved json.RawMessage
	s.do("add "+name, func(at *node.Node) error {
		return unless(s.posting("/v1/users", admin.UserRequest{Name: name, Role: "write"})(at), ringcore.ErrConflict)
	})
	s.do("back up the users", func(at *node.Node) (err error) {
		saved, err = s.c.BackupClientOf(at).Users(s.t.Context())
		return err
	})
	s.post("/v1/users/"+name+"/rotate", nil)
	s.do("restore the users", func(at *node.Node) error {
		return s.c.BackupClientOf(at).RestoreUsers(s.t.Context(), saved, s.c.Logf)
	})
	s.do("remove "+name, func(at *node.Node) error {
		return unless(s.send(at, http.MethodDelete, "/v1/users/"+name, nil, nil), ringcore.ErrNotFound)
	})
}

// abortTransfer slows transfers down, lets a node join, and aborts one of its transfers if it finds one.
func abortTransfer(s *scene) {
	s.post("/v1/transfers/limits", admin.LimitsRequest{Limits: admin.Limits{In: 1, Out: 1, Pair: 1, BytesOut: 256 << 10}})
	join(s)
	s.do("abort a transfer", func(at *node.Node) error {
		var view admin.TransfersView
		for range 50 {
			if err := s.send(at, http.MethodGet, "/v1/transfers", nil, &view); err != nil {
				return err
			}
			for _, transfer := range view.Active {
				if s.posting("/v1/transfers/abort", admin.AbortRequest{Session: transfer.Session})(at) == nil {
					return nil
				}
			}
			time.Sleep(20 * time.Millisecond)
		}
		return nil
	})
	s.postAtHeal("/v1/transfers/limits", admin.LimitsRequest{Reset: true})
}

// unless returns err, unless that is one which says that there is nothing to do, as after an earlier try has taken effect.
func unless(err, harmless error) error {
	if errors.Is(err, harmless) {
		return nil
	}
	return err
}
