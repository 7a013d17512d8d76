package stories

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/cli/internal/commands"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
)

// site is a cluster of one node, and the command line beside it.
type site struct {
	*testcluster.Cluster
	t        *testing.T
	endpoint string
	cfg      node.Config
	archive  string // a directory that all sites share
	bank     *bank  // likewise
}

// simulate runs a story that begins with one site. With lots, the sites run that service and wallets beside kv.
func simulate(t *testing.T, lots bool, story func(t *testing.T, a *site)) {
	t.Helper()
	b := new(bank)
	cfg := node.Config{Partitions: 8, Storage: "memory"}
	if lots {
		cfg.Services = []ringcore.Service{b.lots(), b.wallets()}
	}
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		story(t, &site{c, t, c.Node(0).Info().HTTPAddr, cfg, filepath.Join(testenv.MemoryDir(t), "archive"), b})
	})
}

func (s *site) another() *site {
	other := *s
	other.Cluster = s.Site(1, s.cfg)
	other.endpoint = other.Node(0).Info().HTTPAddr
	return &other
}

// run returns all that a command prints, and its exit code.
func (s *site) run(ctx context.Context, args ...string) (string, int) {
	var said strings.Builder
	a := &base.App{Streams: base.Streams{In: strings.NewReader(""), Out: &said, Err: &said}, Env: node.Env{Network: s.Network()}}
	a.Program.Config.Services = s.cfg.Services
	a.Getenv = func(name string) string { return map[string]string{"RINGCORE_ENDPOINT": s.endpoint}[name] }
	code := commands.Run(ctx, a, args)
	return said.String(), code
}

// exits runs a command line, in which URL stands for the archive. It must end with code, and print the words.
func (s *site) exits(code int, line string, words ...string) string {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	said, got := s.run(ctx, s.words(line)...)
	if err := testcluster.Mentions(said, words...); got != code || err != nil {
		s.t.Fatalf("ringcore %s: exit %d, want %d and %q:\n%s", line, got, code, words, said)
	}
	return said
}

func (s *site) ok(line string, words ...string) string {
	s.t.Helper()
	return s.exits(base.ExitOK, line, words...)
}

func (s *site) words(line string) []string {
	return strings.Fields(strings.ReplaceAll(line, "URL", s.archive))
}

// start runs a command line in the background. stop ends it, and returns what it has printed.
func (s *site) start(line string) (stop func() string) {
	ctx, cancel := context.WithCancel(context.Background())
	said := make(chan string, 1)
	go func() {
		text, _ := s.run(ctx, s.words(line)...)
		said <- text
	}()
	stop = sync.OnceValue(func() string {
		cancel()
		return <-said
	})
	s.t.Cleanup(func() { stop() })
	return stop
}

// archived waits until the archive has all writes so far, and returns a value of --at for that moment.
func archived() string {
	time.Sleep(3 * time.Second)
	defer time.Sleep(time.Millisecond)
	return time.Now().UTC().Format(time.RFC3339Nano)
}

// documented returns the command lines that a section of a page in docs/operate shows.
func documented(t *testing.T, file, heading string) (lines []string) {
	t.Helper()
	page, err := os.ReadFile(filepath.Join("..", "..", "..", "docs", "operate", file))
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n##")
	for line := range strings.Lines(section) {
		if command, ok := strings.CutPrefix(line, "$ "); ok {
			lines = append(lines, strings.TrimSpace(command))
		}
	}
	if len(lines) == 0 {
		t.Fatalf("the section %q shows no commands", heading)
	}
	return lines
}

type none = struct{}

// A lot closes by a timer, which starts two tasks: the buyer's payment and the seller's fee. The payment's result
// starts a third. A refund is a message to a wallet, which starts a task too.
var (
	open    = typed.Command[time.Duration, none]{Service: "lots", Name: "open"}
	closing = typed.Command[none, none]{Service: "lots", Name: "close", Internal: true}
	paid    = typed.Command[none, none]{Service: "lots", Name: "paid", Internal: true}
	charge  = typed.Task[string, none]{Service: "lots", Name: "charge", Then: paid}
	refund  = typed.Command[none, none]{Service: "lots", Name: "refund"}
	credit  = typed.Command[none, none]{Service: "wallets", Name: "credit", Internal: true}
	notify  = typed.Task[string, none]{Service: "wallets", Name: "notify"}
	bill    = typed.Task[string, none]{Service: "lots", Name: "bill"}
)

// bank is the other system, which knows a repeated request by its id.
type bank struct {
	mu       sync.Mutex
	requests int
	booked   map[string]bool
}

func (b *bank) book(_ context.Context, run typed.Run, _ string) (none, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.booked == nil {
		b.booked = make(map[string]bool)
	}
	b.requests++
	b.booked[run.ID] = true
	return none{}, nil
}

func (b *bank) want(t *testing.T, requests, booked int) {
	t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.requests != requests || len(b.booked) != booked {
		t.Fatalf("the bank has had %d requests and booked %d, want %d and %d", b.requests, len(b.booked), requests, booked)
	}
}

func (b *bank) lots() ringcore.Service {
	return testcluster.Service("lots", 0, typed.Methods{
		open.By(func(tx *ringcore.Tx, in time.Duration) (none, error) {
			return none{}, closing.At(tx, "deadline", tx.Now().Add(in), none{})
		}),
		closing.By(func(tx *ringcore.Tx, _ none) (none, error) {
			if err := charge.Start(tx, "price"); err != nil {
				return none{}, err
			}
			return none{}, bill.Start(tx, "fee")
		}),
		paid.By(func(tx *ringcore.Tx, _ none) (none, error) { return none{}, bill.Start(tx, "shipping") }),
		refund.By(func(tx *ringcore.Tx, _ none) (none, error) { return none{}, credit.Send(tx, "ann", none{}) }),
		charge.By(b.book),
		bill.By(b.book),
	})
}

func (b *bank) wallets() ringcore.Service {
	return testcluster.Service("wallets", 0, typed.Methods{
		credit.By(func(tx *ringcore.Tx, _ none) (none, error) { return none{}, notify.Start(tx, "credit") }),
		notify.By(b.book),
	})
}

func (s *site) openLot(key string, in time.Duration) {
	s.t.Helper()
	_, err := open.Do(s.t.Context(), s.Node(0), key, in)
	s.Must(err)
}
