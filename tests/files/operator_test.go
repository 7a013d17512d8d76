package files

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// operator starts nodes, and does what their errors and their status advise. It knows nothing else.
type operator struct {
	*site
	putBack func(n *node.Node) // undoes a mix-up of volumes or identities; nil if there has been none
	acted   []string           // what it has done besides starting nodes
	mayLose bool               // the harm may have cost records, so keys may be gone once it has accepted a loss

	mayAccept bool // the nodes cannot tell that the harm has cost nothing, so it may have to accept a loss; no key may be gone
}

var (
	echoCommand    = regexp.MustCompile(`echo '(.*)' >(\S+)$`)
	recoverCommand = regexp.MustCompile(`ringcore recover --data-dir (\S+) --yes`)
	foreignFile    = regexp.MustCompile(`(\S+) cannot be used: it is another node's`)
)

const acceptTheLoss = "accept the loss"

func (o *operator) do(what string, err error) {
	o.t.Helper()
	o.Logf("the operator: %s", what)
	o.acted = append(o.acted, what)
	o.Must(err)
}

// accepted notes a command after which the keys that were written so far may be gone.
func (o *operator) accepted(err error) {
	o.t.Helper()
	o.do(acceptTheLoss, err)
	if o.mayLose {
		o.doubtful = len(o.written)
	}
}

// restore returns when the cluster is healthy, or with the words in which it has said that something is lost.
func (o *operator) restore() (loss string) {
	o.t.Helper()
	for range 10 {
		if loss := o.startNodes(); loss != "" {
			return loss
		}
		status := o.awaitVerdict()
		var advice string
		for _, w := range status.Waiting {
			advice += w.Help + "\n"
		}
		switch command := recoverCommand.FindStringSubmatch(advice); {
		case status.Healthy:
			return ""
		case command != nil:
			o.Stop(o.Named(status.Node))
			o.do("recover", o.recover(command[1]))
		case len(status.Losses) > 0 && !o.mayLose && !o.mayAccept:
			return advice
		case len(status.Losses) > 0:
			o.acceptLosses(&status)
		}
	}
	o.t.Fatalf("the advice leads nowhere: after %q the status is %+v", o.acted, o.status(o.Node(0)))
	return ""
}

// acceptLosses restarts a node whose check advises that, since it keeps more. Otherwise it runs cluster accept-loss.
func (o *operator) acceptLosses(status *admin.StatusView) {
	o.t.Helper()
	for _, check := range status.Checks {
		if strings.Contains(check.Detail, "once with --accept-loss") {
			_, err := o.TryRestart(o.Named(check.Node), func(s *testcluster.Spec) { s.AcceptLoss = true })
			o.accepted(err)
			return
		}
	}
	o.acceptLoss(o.losses())
	o.accepted(nil)
}

// awaitVerdict returns the status once that is healthy, or after 40 s. Meanwhile it reads.
func (o *operator) awaitVerdict() (status admin.StatusView) {
	for began := time.Now(); time.Since(began) < 40*time.Second; time.Sleep(4 * time.Second) {
		o.noteStops()
		if len(o.Nodes()) == 0 {
			return status
		}
		status, _ = o.Node(0).Admin().Status(o.t.Context()) // it may be stopping
		if err := o.read(); status.Healthy && err == nil {
			return status
		}
		status.Healthy = false
	}
	return status
}

// noteStops takes the nodes that have stopped by themselves off the list.
func (s *site) noteStops() {
	for _, n := range s.members {
		if s.Named(n.Name()) == nil {
			_ = s.TryStop(n) // it has said why
		}
	}
}

// startNodes starts all members that can start. It recovers the cluster only if none can.
func (o *operator) startNodes() (loss string) {
	o.t.Helper()
	for range 5 {
		o.noteStops()
		var waiting []error
		for _, n := range slices.Concat(o.members, o.away) {
			if o.Named(n.Name()) != nil {
				continue
			}
			if err := o.start(n); err != nil {
				waiting = append(waiting, err)
			}
		}
		if len(waiting) == 0 {
			return ""
		}
		if len(o.Nodes()) > 0 {
			continue
		}
		err := o.recover(recoverCommand.FindStringSubmatch(waiting[0].Error())[1])
		if err != nil && strings.Contains(err.Error(), "metadata is lost") {
			return err.Error()
		}
		o.do("recover", err)
	}
	o.t.Fatalf("after %q, some nodes still do not start", o.acted)
	return ""
}

// start follows the advice of n's errors until it starts. It returns an error that says to start the others first.
func (o *operator) start(n *node.Node) error {
	o.t.Helper()
	acceptLoss := false
	for range 4 {
		_, err := o.TryRestart(n, func(s *testcluster.Spec) { s.AcceptLoss = acceptLoss })
		if err == nil {
			return nil
		}
		text := err.Error()
		o.Logf("%s", text)
		echo, foreign := echoCommand.FindStringSubmatch(text), foreignFile.FindStringSubmatch(text)
		switch {
		case recoverCommand.MatchString(text):
			return err
		case echo != nil:
			o.do("write node.json", os.WriteFile(echo[2], []byte(echo[1]+"\n"), 0o600))
		case foreign != nil && o.putBack != nil:
			o.putBack(n)
			o.do("put the right one back", nil)
		case foreign != nil:
			o.do("move the file away", os.Remove(foreign[1]))
		case strings.Contains(text, "once with --accept-loss"):
			acceptLoss = true
			o.accepted(nil)
		default:
			o.t.Fatalf("%s gives no advice that can be followed: %v", n.Name(), err)
		}
	}
	o.t.Fatalf("after %q, %s still does not start", o.acted, n.Name())
	return nil
}

func (s *site) recover(dir string) error {
	_, err := node.Recover(s.t.Context(), node.Env{Network: s.Network()}, dir, true, false)
	return err
}
