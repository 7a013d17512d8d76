package random

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/backup/restore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/testkit/disturbance"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
	backups "github.com/ringcore/ringcore/vnodes/backup"
)

// The post service has stations like the relay's, which send many slow letters to one of them. It is a service of its
// own, so that a restore can set it back alone.

const (
	postName    = "post"
	postSenders = 10
	letterTime  = 20 * time.Millisecond
	turnLimit   = 100 * time.Millisecond // for a caller of the station that has the backlog
)

type mailing struct {
	To    string
	Count int
}

var (
	mail    = typed.Command[mailing, none]{Service: postName, Name: "mail"}
	accept  = typed.Command[letter, none]{Service: postName, Name: "accept", Internal: true}
	inspect = typed.Query[none, station]{Service: postName, Name: "inspect"}
)

func postService() ringcore.Service {
	onMail := func(tx *ringcore.Tx, s *station, m mailing) (err error) {
		for range m.Count {
			s.Sent[m.To]++
			err = errors.Join(err, accept.Send(tx, m.To, letter{string(tx.Key()), s.Sent[m.To]}))
		}
		return err
	}
	onAccept := func(tx *ringcore.Tx, s *station, l letter) error {
		time.Sleep(letterTime)
		return onReceive(tx, s, l)
	}
	onInspect := func(tx *ringcore.Tx, _ none) (station, error) {
		s, _, err := stations.Get(tx, tx.Key())
		return s, err
	}
	return ringcore.Service{Name: postName, New: func(ringcore.Partition) ringcore.Vnode {
		return typed.Methods{mail.By(atStation(onMail)), accept.By(atStation(onAccept)), inspect.By(onInspect)}
	}}
}

// newBox returns a key that has had no letter yet.
func (r *run) newBox() string { return fmt.Sprint("box ", r.rand.Uint32()) }

func senderOf(box string, i int) string { return fmt.Sprint(i, " to ", box) }

// flood has each sender of a box mail some letters. A mailing whose answer is lost counts as its sender says.
func (r *run) flood(box string, letters int) {
	for i := range postSenders {
		r.insist("mail", func(at *node.Node) error {
			_, err := mail.Do(r.t.Context(), at, senderOf(box, i), mailing{box, letters})
			return err
		})
	}
}

// backlog returns how many letters have yet to reach a box. It fails the test if one has come twice or out of order.
func (r *run) backlog(box string) (left int, err error) {
	at := r.running()
	got, err := inspect.Do(r.t.Context(), at, box, none{})
	if len(got.Wrong) > 0 {
		r.t.Fatalf("%s: %q", box, got.Wrong)
	}
	for i := 0; i < postSenders && err == nil; i++ {
		var s station
		s, err = inspect.Do(r.t.Context(), at, senderOf(box, i), none{})
		left += s.Sent[box] - got.Got[senderOf(box, i)]
	}
	return left, err
}

func (r *run) wantNoBacklog(box string) {
	r.load.SetPause(quiet)
	testcluster.Within(r.t, r.c.Patience(), "the letters reach "+box, func() error {
		time.Sleep(time.Second)
		left, err := r.backlog(box)
		if err == nil && left != 0 {
			err = fmt.Errorf("%d are missing", left)
		}
		return err
	})
}

// backupTrips is what distance adds to a backup and to the calls around it. A backlog must outlast that.
func (r *run) backupTrips() time.Duration { return r.trips(120 + 2*len(services())*r.partitions()) }

// hotReceiver checks that a backlog delays neither its receiver's callers nor a backup. Then it meets a fault or a resize.
func (r *run) hotReceiver() {
	box, at := r.newBox(), r.running()
	r.flood(box, 60+int(r.backupTrips()/(postSenders*letterTime)))
	var times []time.Duration
	for range 10 {
		began := time.Now()
		_, err := mail.Do(r.t.Context(), at, box, mailing{})
		r.c.Must(err)
		times = append(times, time.Since(began))
		r.sleep(time.Millisecond, 50*time.Millisecond)
	}
	slices.Sort(times)
	if times[len(times)-2] > turnLimit+r.trips(roundtrip.Call) { // one may wait for an election
		r.t.Errorf("the callers of %s have waited for %v", box, times)
	}
	r.c.Must(r.c.TryBackup(at, filepath.Join(testenv.MemoryDir(r.t), "backup"), ""))
	if left, err := r.backlog(box); left == 0 && err == nil {
		r.t.Errorf("the backup has waited for the backlog of %s", box)
	}
	if r.partitions() < disturbance.MaxPartitions && r.rand.IntN(3) == 0 {
		r.resize()
	} else {
		r.fault()
		r.holdBriefly()
	}
	r.EndFaults()
	r.wantNoBacklog(box)
}

// mergeRestore sets the post service back to a chain of two backups that have letters pending. Some of those have run
// since, or all. Each must then run once more, and in order.
func (r *run) mergeRestore() {
	box, at, dir := r.newBox(), r.running(), testenv.MemoryDir(r.t)
	full, later := filepath.Join(dir, "full"), filepath.Join(dir, "later")
	r.flood(box, 20)
	r.c.Must(r.c.TryBackup(at, full, ""))
	r.flood(box, 20)
	r.c.Must(r.c.TryBackup(at, later, full))
	if r.rand.IntN(3) == 0 {
		r.oneFault()
		r.converge()
	}
	r.sleep(time.Millisecond, 10*time.Second)
	chain, err := backups.OpenChain(later)
	r.c.Must(err)
	r.c.Logf("restore service %s", postName)
	view, err := r.running().Admin().Backup(r.t.Context())
	r.c.Must(err)
	merge := restore.Merge{Restorer: restore.Into(r.c.BackupClient()), Chain: chain, View: &view, Note: r.c.Logf}
	r.c.Must(merge.Run(r.t.Context(), []string{postName}))
	r.wantNoBacklog(box)
}
