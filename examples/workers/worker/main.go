// Worker runs the tasks render and compress for the nodes of the example.
package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"html"
	"io/fs"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/ringcore/ringcore/examples/workers/internal/tasks"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/worker"
)

var (
	endpoint  = flag.String("endpoint", "http://127.0.0.1:7402", "URLs of nodes or of a load balancer, with commas between")
	caFile    = flag.String("ca", "", "the ca.crt of a secure cluster")
	tokenFile = flag.String("token-file", "", "a file with the token of a user with the role worker")
	slots     = flag.Int("slots", 8, "tries that run at once")
	grace     = flag.Duration("grace", time.Minute, "how long running tries may go on after SIGTERM")
)

func main() {
	flag.Parse()
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	host, err := os.Hostname()
	if err != nil {
		return err
	}
	cfg := worker.Config{Endpoints: strings.Split(*endpoint, ","), Slots: *slots, Queues: []string{host}, Grace: *grace}
	if err := addCredentials(&cfg); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	return worker.Run(ctx, cfg, tasks.Render.By(disk{host}.render), tasks.Compress.By(compress))
}

func addCredentials(cfg *worker.Config) error {
	cfg.TokenFile = *tokenFile
	if *caFile == "" {
		return nil
	}
	ca, err := os.ReadFile(*caFile)
	if err != nil {
		return err
	}
	cfg.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
	if !cfg.TLS.RootCAs.AppendCertsFromPEM(ca) {
		return fmt.Errorf("%s has no certificate", *caFile)
	}
	return nil
}

// disk is the temporary folder of this machine.
type disk struct{ host string }

func (d disk) render(_ context.Context, _ typed.Run, text string) (tasks.File, error) {
	f, err := os.CreateTemp("", "report")
	if err != nil {
		return tasks.File{}, err
	}
	_, err = fmt.Fprintf(f, "<p>%s</p>\n", html.EscapeString(text))
	return tasks.File{Host: d.host, Path: f.Name()}, errors.Join(err, f.Close())
}

// compress leaves the file, since a try may be repeated.
func compress(_ context.Context, _ typed.Run, file tasks.File) (int, error) {
	page, err := os.ReadFile(file.Path)
	if errors.Is(err, fs.ErrNotExist) { // this pod has only the name of the one that wrote it
		return 0, tasks.ErrNoFile
	}
	if err != nil {
		return 0, err
	}
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, err = w.Write(page)
	err = errors.Join(err, w.Close())
	return packed.Len(), err
}
