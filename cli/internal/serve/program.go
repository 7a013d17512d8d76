package serve

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
)

// ownAnnotation marks the flags that an author's program adds to the settings.
const ownAnnotation = "program"

func markOwn(f *pflag.Flag) { f.Annotations = map[string][]string{ownAnnotation: nil} }

// withOwn returns names, followed by those of the program's settings that cmd has.
func withOwn(names []string, cmd *cobra.Command) []string {
	names = slices.Clone(names)
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if _, own := f.Annotations[ownAnnotation]; own {
			names = append(names, f.Name)
		}
	})
	return names
}

// addProgramFlags adds those of Program.Flags to cmd. As package flag does, it panics if a name is taken.
func (a *app) addProgramFlags(cmd *cobra.Command) {
	if a.Program.Flags == nil {
		return
	}
	own := flag.NewFlagSet("", flag.PanicOnError)
	a.Program.Flags(own)
	own.VisitAll(func(f *flag.Flag) {
		if cmd.Flags().Lookup(f.Name) != nil || base.IsGlobalFlag(f.Name) {
			panic(fmt.Sprintf("cli: Program.Flags defines --%s, which %s has already: choose another name", f.Name, cmd.Name()))
		}
		setting := pflag.PFlagFromGoFlag(f)
		setting.Shorthand = ""
		markOwn(setting)
		cmd.Flags().AddFlag(setting)
	})
}

// ownParts runs a program's HTTP server and Run beside one node.
type ownParts struct {
	program  *base.Program
	log      *slog.Logger
	listen   Listen
	listener net.Listener   // nil unless the program listens
	servers  []*http.Server // that of the listener, once it has started
	failed   chan error     // has room for both

	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// newOwnParts listens, so that a port in use is reported before the node joins a cluster.
func (a *app) newOwnParts(node Node) (p *ownParts, err error) {
	p = &ownParts{program: &a.Program, log: node.Logger, listen: node.Listen, failed: make(chan error, 2)}
	if listens(&a.Program) {
		if p.listener, err = net.Listen("tcp", cmp.Or(node.Listen.Addr, defaultListen(node.Addr))); err != nil {
			return nil, &base.Failure{Code: base.ExitFailed, Err: err, Hint: "choose another address with start --listen, or dev --base-port"}
		}
	}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	return p, nil
}

// defaultListen is the port after the node's four. It is on loopback, since the handler gets no TLS and no
// authentication from the node.
func defaultListen(nodeAddr string) string {
	_, text, _ := net.SplitHostPort(nodeAddr) // Config.Check has accepted it
	if port, _ := strconv.Atoi(text); port != 0 {
		return "127.0.0.1:" + strconv.Itoa(port+4)
	}
	return "127.0.0.1:0"
}

func (p *ownParts) addr() string {
	if p.listener == nil {
		return ""
	}
	return p.listener.Addr().String()
}

func (p *ownParts) start(running base.RunningNode) {
	n, _ := running.(*ringcore.Node) // only tests open others, and their programs have no parts
	if p.listener != nil {
		srv := newServer(p.program, n, p.listen, p.log)
		p.serveHTTP(srv, inner(n).HTTPGuard().Listen(srv, p.listener))
	}
	if p.program.Run != nil {
		p.running.Go(func() {
			if err := p.program.Run(p.ctx, n); err != nil {
				p.failed <- err
			}
		})
	}
}

func (p *ownParts) serveHTTP(srv *http.Server, ln net.Listener) {
	p.servers = append(p.servers, srv)
	serve := srv.Serve
	if srv.TLSConfig != nil {
		serve = func(ln net.Listener) error { return srv.ServeTLS(ln, "", "") }
	}
	p.running.Go(func() {
		if err := serve(ln); !errors.Is(err, http.ErrServerClosed) {
			p.failed <- err
		}
	})
}

// stop ends the parts and waits for them. After start, windDown must precede it. It may be called twice.
func (p *ownParts) stop() {
	p.cancel()
	slow := time.AfterFunc(time.Second, func() { p.log.Info("waiting for Program.Run to return") })
	p.running.Wait()
	slow.Stop()
	if p.listener != nil {
		_ = p.listener.Close() // the server has closed it, if it was started
	}
}
