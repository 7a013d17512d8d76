package applications

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// doorLog is the log of all nodes.
type doorLog struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *doorLog) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *doorLog) config() node.Config {
	return node.Config{WithoutKV: true, Partitions: 8, Replicas: 1, Logger: slog.New(slog.NewTextHandler(l, nil))}
}

// want checks that one line has all the words.
func (l *doorLog) want(t *testing.T, words ...string) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	for line := range strings.Lines(l.text.String()) {
		if testcluster.Mentions(line, words...) == nil {
			return
		}
	}
	t.Errorf("no line of the log has %q", words)
}

const payrollSecret = "81234.5"

type (
	payrollEntry   struct{ Salary int }
	payrollUnfit   struct{}
	payrollHandler = func(*ringcore.Tx, struct{}) (any, error)
)

func (payrollUnfit) MarshalJSON() ([]byte, error) { return nil, errors.New(payrollSecret) }

// payroll stores a salary that its queries cannot read. The query "hang" returns when hang is closed.
func payroll(hang <-chan struct{}) testcluster.Option {
	fails := func(err error) payrollHandler { return func(*ringcore.Tx, struct{}) (any, error) { return nil, err } }
	passesOn := func(wrap func(error) error) payrollHandler {
		return func(tx *ringcore.Tx, _ struct{}) (any, error) {
			_, _, err := typed.Records[payrollEntry]{}.Get(tx, tx.Key())
			return nil, wrap(err)
		}
	}
	methods := []typed.Method{
		typed.Command[struct{}, bool]{Service: "payroll", Name: "hire", Public: true}.By(func(tx *ringcore.Tx, _ struct{}) (bool, error) {
			stored := []byte(`{"Salary":` + payrollSecret + `}`)
			tx.Put(tx.Key(), stored)
			tx.Map("years").Put([]byte("2026"), stored)
			return true, nil
		}),
		typed.Command[struct{}, bool]{Service: "payroll", Name: "update", Public: true}.By(
			typed.Update(func(*ringcore.Tx, *payrollEntry, struct{}) (bool, error) { return false, ringcore.ErrForbidden })),
	}
	for name, handler := range map[string]payrollHandler{
		"read":      typed.Read(func(*ringcore.Tx, payrollEntry, struct{}) (any, error) { return nil, ringcore.ErrForbidden }),
		"wrapped":   passesOn(func(err error) error { return fmt.Errorf("load: %w", err) }),
		"flattened": passesOn(func(err error) error { return fmt.Errorf("load: %v", err) }),
		"recoded":   passesOn(func(err error) error { return ringcore.Errorf(ringcore.CodeCorrupt, "load: %v", err) }),
		"joined":    passesOn(func(err error) error { return errors.Join(typed.NewError("gone", 410), err) }),
		"entry": func(tx *ringcore.Tx, _ struct{}) (any, error) {
			_, _, err := typed.Map[payrollEntry]{Name: "years"}.Get(tx, "2026")
			return nil, err
		},
		"reply":       func(*ringcore.Tx, struct{}) (any, error) { return payrollUnfit{}, nil },
		"panic":       func(*ringcore.Tx, struct{}) (any, error) { panic(payrollSecret) },
		"hang":        func(*ringcore.Tx, struct{}) (any, error) { return <-hang, nil },
		"plain":       fails(errors.New("own words")),
		"declared":    fails(fmt.Errorf("own words%.0w", typed.NewError("closed", 410))),
		"refused":     fails(fmt.Errorf("own words: %w", ringcore.ErrRefused)),
		"corrupt":     fails(ringcore.Errorf(ringcore.CodeCorrupt, "own words")),
		"unsupported": fails(ringcore.Errorf(ringcore.CodeNotSupported, "own words")),
	} {
		methods = append(methods, typed.Query[struct{}, any]{Service: "payroll", Name: name, Public: true}.By(handler))
	}
	return testcluster.Services(typed.Service("payroll", methods...))
}

func TestEndUsersReadOnlyTheErrorsOfHandlers(t *testing.T) {
	var log doorLog
	testcluster.Simulate(t, 0, log.config(), func(t *testing.T, c *testcluster.Cluster) {
		hang := make(chan struct{})
		defer close(hang)
		c = c.Site(2, log.config(), payroll(hang))
		wantConcealed := func(answer, secret string) {
			t.Helper()
			var problem struct {
				ID string `json:"error_id"`
			}
			c.Must(json.Unmarshal([]byte(answer), &problem))
			if strings.Contains(answer, secret) || problem.ID == "" {
				t.Errorf("bob reads %s", answer)
				return
			}
			log.want(t, "error_id="+problem.ID, secret, "user=bob")
		}
		for _, n := range c.Nodes() {
			d := openPublicDoor(t, c, n)
			d.want("ann", "POST payroll/hire/ann", "", 200, "")
			for method, code := range map[string]string{
				"read": "corrupt", "update": "corrupt", "wrapped": "corrupt", "entry": "service_error", "reply": "service_error", "panic": "internal",
				"flattened": "service_error", "recoded": "corrupt",
			} {
				wantConcealed(d.want("bob", "POST payroll/"+method+"/ann", "", 500, `"code":"`+code), payrollSecret)
			}
			d.want("bob", "GET payroll/joined/ann", "", 410, `"detail":"gone"`)
			d.want("bob", "GET payroll/openapi.json", "", 200, `"error_id"`)
			wantConcealed(d.follow("bob", "payroll/entry/ann").next(), payrollSecret)
			d.follow("bob", "payroll/plain/ann").want(`"detail":"own words"`)
			for method, status := range map[string]int{"plain": 500, "declared": 410, "refused": 409, "corrupt": 500, "unsupported": 501} {
				d.want("bob", "GET payroll/"+method+"/ann", "", status, `"detail":"own words"`)
			}
			_, trusted := c.Request(n, "GET", "/v1/services/payroll/read/ann", "")
			c.Must(testcluster.Mentions(trusted, payrollSecret))
		}
		log.want(t, "vnode panicked", "key=ann", "method=panic")

		// Refusals for handlers that hang name a call, which may be another user's.
		d := openPublicDoor(t, c, c.LeaderOf("payroll", "", "ann"))
		d.want("bob", "GET payroll/hang/ann?timeout=2m", "", 500, "service_error")
		time.Sleep(time.Second)
		wantConcealed(d.want("bob", "GET payroll/hang/ann", "", 500, "service_error"), "hangs on this node")
	})
}

func TestCredentialsMayBeInTheQuery(t *testing.T) {
	testcluster.Simulate(t, 1, diaryConfig, func(t *testing.T, c *testcluster.Cluster) {
		d := openPublicDoor(t, c, c.Node(0))
		d.want("ann", "POST diary/write/k?token=t", "", 200, "ann:1")
		d.want("ann", "POST diary/write/k?text=hello", "", 400, "no parameter")
		d.want("ann", "GET diary/own/k?after=01", "", 400, "no parameter")
		d.follow("ann", "diary/read/k?token=t").want("ann:1")
		d.follow("ann", "diary/own/k?ticket=t&expires=1").want("ann:1")
	}, diaryWith(diaryWrite))
}

func TestMisplacedArgumentsAreNotTakenForCredentials(t *testing.T) {
	type invitation struct{ Token string }
	club := typed.Service("club",
		typed.Query[int, int]{Service: "club", Name: "price", Public: true}.By(func(_ *ringcore.Tx, n int) (int, error) { return 7 * n, nil }),
		typed.Command[invitation, string]{Service: "club", Name: "join", Public: true}.By(func(_ *ringcore.Tx, i invitation) (string, error) { return i.Token, nil }))
	testcluster.Simulate(t, 1, diaryConfig, func(t *testing.T, c *testcluster.Cluster) {
		d := openPublicDoor(t, c, c.Node(0))
		d.want("ann", "GET club/price/k?arg=3", "", 400, "no parameter")
		d.want("ann", "GET club/price/k?args=3&ticket=t", "", 200, "21")
		d.want("ann", "POST club/join/k?token=welcome", "", 400, "no parameter")
		d.want("ann", "POST club/join/k?token=t", `{"Token":"welcome"}`, 200, "welcome")
	}, testcluster.Services(club))
}

func TestStreamSaysThatMiddlewareCannotFlush(t *testing.T) {
	var log doorLog
	testcluster.Simulate(t, 1, log.config(), func(t *testing.T, c *testcluster.Cluster) {
		r := httptest.NewRequest("GET", "/v1/services/diary/read/k", nil)
		r.Header.Set("Accept", "text/event-stream")
		r.Header.Set("Cookie", "user=ann")
		w := httptest.NewRecorder()
		c.Node(0).PublicHandler(publicUser).ServeHTTP(struct{ http.ResponseWriter }{w}, r)
		if w.Code != http.StatusNotImplemented || !strings.Contains(w.Body.String(), "Unwrap") {
			t.Errorf("%d %s", w.Code, w.Body)
		}
		log.want(t, "cannot flush")
	}, diaryWith(diaryWrite))
}
