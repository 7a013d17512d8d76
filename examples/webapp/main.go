// Webapp is a shop with its own main, mux, login, Prometheus registry, OpenTelemetry provider and PostgreSQL database. It embeds
// a Ringcore node, which runs a workflow for each order. docs/services/embed.md explains it.
package main

import (
	"context"
	"errors"
	"flag"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"runtime"
	"sync"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/exporters/stdout/stdouttrace"
	"go.opentelemetry.io/otel/propagation"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin/ringcoreotel"
)

// app is what the handlers and the relay share.
type app struct {
	db       *pgxpool.Pool
	node     *ringcore.Node
	log      *slog.Logger
	password string // of the staff
}

func main() {
	heapRoom := make([]byte, 64<<20) // never touched, so it takes no physical memory
	defer runtime.KeepAlive(heapRoom)

	log := slog.New(slog.NewJSONHandler(os.Stderr, nil))
	if err := run(log); err != nil {
		log.Error("webapp failed", "err", err)
		os.Exit(1)
	}
}

func run(log *slog.Logger) error {
	cfg := ringcore.Config{Dir: "data", WithoutKV: true, Logger: log}
	cfg.Flags(flag.CommandLine) // -data-dir, -addr, -join, -certs-dir and more
	flag.StringVar(&cfg.HTTPAddr, "http-addr", cfg.HTTPAddr, "address for the ringcore command, or off")
	flag.DurationVar(&cfg.ShutdownDelay, "shutdown-delay", 0, "how long the load balancer needs to drop this instance")
	listen := flag.String("listen", "127.0.0.1:8080", "address of the shop")
	check := flag.String("check", "", "check this release against the cluster at this `URL`, and exit")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	if *check != "" {
		cfg.Services = services(database{}) // a check runs no tasks
		return cfg.CheckRelease(ctx, *check, nil)
	}

	a := &app{log: log, password: os.Getenv("STAFF_PASSWORD")}
	if a.password == "" {
		return errors.New("set STAFF_PASSWORD to the password with which the staff logs in")
	}
	provider, err := startTracing()
	if err != nil {
		return err
	}
	defer func() { _ = provider.Shutdown(context.Background()) }() // exports the last spans
	a.db, err = openDatabase(ctx, os.Getenv("DATABASE_URL"))
	if err != nil {
		return err
	}
	defer a.db.Close()

	cfg.Tracer = ringcoreotel.Tracer(provider)
	cfg.Services = services(database{a.db})
	a.node, err = ringcore.Open(ctx, cfg)
	if err != nil {
		return err
	}
	if err := a.node.Ready(ctx); err != nil {
		return errors.Join(err, a.node.Close())
	}
	return a.serve(ctx, *listen)
}

// serve runs the shop until ctx ends or a part of it stops, and then closes the node.
func (a *app) serve(ctx context.Context, addr string) error {
	ln, err := net.Listen("tcp", addr)
	if err != nil {
		return errors.Join(err, a.node.Close())
	}
	server := &http.Server{Handler: a.routes(), ReadHeaderTimeout: 5 * time.Second}
	failed := make(chan error, 1)
	ctx, stopRelay := context.WithCancel(ctx)
	var parts sync.WaitGroup
	defer parts.Wait()
	parts.Go(func() { failed <- server.Serve(ln) })
	parts.Go(func() { a.relay(ctx) })
	a.log.Info("shop open", "shop", ln.Addr().String(), "http", a.node.Info().HTTPAddr)

	select {
	case <-ctx.Done(): // SIGINT or SIGTERM
	case <-a.node.Done(): // the node has failed, or has left its cluster
	case err = <-failed: // the server has failed
	}
	stopRelay()
	grace, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return errors.Join(err, a.node.Shutdown(grace, server))
}

// startTracing writes spans to standard output. Any other exporter works as well.
func startTracing() (*sdktrace.TracerProvider, error) {
	exporter, err := stdouttrace.New()
	if err != nil {
		return nil, err
	}
	provider := sdktrace.NewTracerProvider(sdktrace.WithBatcher(exporter))
	otel.SetTracerProvider(provider)
	otel.SetTextMapPropagator(propagation.TraceContext{})
	return provider, nil
}
