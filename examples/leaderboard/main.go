package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"log"
	"net/http"
	"os/signal"
	"strconv"
	"syscall"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/typed"
)

func handler(on typed.Caller) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /players/{name}", func(w http.ResponseWriter, r *http.Request) {
		points, err := strconv.ParseInt(r.FormValue("points"), 10, 32)
		if err != nil {
			problem.Write(w, r, ringcore.Errorf(ringcore.CodeBadRequest, "points must be a whole number of 32 bits, as in points=30"))
			return
		}
		got, err := score.Do(r.Context(), on, r.PathValue("name"), award{Points: points, Team: r.FormValue("team")})
		answer(w, r, got, err)
	})
	mux.HandleFunc("GET /players/{name}", func(w http.ResponseWriter, r *http.Request) {
		got, err := lookUp.Do(r.Context(), on, r.PathValue("name"), none{})
		answer(w, r, got, err)
	})
	mux.HandleFunc("GET /top", func(w http.ResponseWriter, r *http.Request) {
		got, err := topTen.Do(r.Context(), on, none{})
		answer(w, r, append([]player{}, got...), err) // [] instead of null
	})
	mux.HandleFunc("GET /teams", func(w http.ResponseWriter, r *http.Request) {
		got, err := teams.Do(r.Context(), on, none{})
		if got == nil {
			got = map[string]int64{}
		}
		answer(w, r, got, err)
	})
	return mux
}

func answer(w http.ResponseWriter, r *http.Request, got any, err error) {
	if err != nil {
		problem.Write(w, r, err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	if err := json.NewEncoder(w).Encode(got); err != nil {
		log.Print(err)
	}
}

func main() {
	cfg := ringcore.Config{Services: []ringcore.Service{service()}, WithoutKV: true}
	cfg.Flags(flag.CommandLine)
	listen := flag.String("listen", "127.0.0.1:8400", "address for HTTP")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	n, err := ringcore.Open(ctx, cfg)
	must(err)
	must(n.Ready(ctx))
	srv := &http.Server{Addr: *listen, Handler: handler(n)}
	context.AfterFunc(ctx, func() { _ = srv.Close() })
	go func() { <-n.Done(); stop() }() // it has left the cluster, or cannot go on
	must(srv.ListenAndServe())
	must(n.Close())
	must(n.Err()) // why it stopped, if by itself
}

func must(err error) {
	if err != nil && !errors.Is(err, http.ErrServerClosed) {
		log.Fatal(err)
	}
}
