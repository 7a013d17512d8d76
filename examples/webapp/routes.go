package main

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"regexp"

	"github.com/jackc/pgx/v5"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin/ringcoreprom"
)

var (
	errNoLogin = errors.New("log in at /login first")
	itemName   = regexp.MustCompile(`^[\w -]{1,100}$`)
)

func (a *app) routes() http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector())
	registry.MustRegister(ringcoreprom.Collector(a.node))

	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	mux.HandleFunc("GET /readyz", a.getReady)
	mux.HandleFunc("GET /login", getLogin)
	mux.Handle("POST /login", a.handle(a.postLogin))
	mux.Handle("POST /orders", a.handle(a.postOrder))
	mux.Handle("GET /orders/{id}", a.handle(a.getOrder))
	mux.Handle("POST /orders/{id}/approve", a.handle(a.postApproval))
	mux.Handle("/ringcore/", a.node.AdminHandler("/ringcore/", a.operator))
	return otelhttp.NewHandler(http.NewCrossOriginProtection().Handler(mux), "request")
}

// handle turns the error of a handler into a response.
func (a *app) handle(handler func(http.ResponseWriter, *http.Request) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		switch err := handler(w, r); {
		case err == nil:
		case errors.Is(err, errNoLogin):
			http.Error(w, err.Error(), http.StatusUnauthorized)
		case errors.Is(err, pgx.ErrNoRows):
			http.Error(w, "there is no such order", http.StatusNotFound)
		case errors.Is(err, ringcore.ErrConflict):
			http.Error(w, "the order is closed", http.StatusConflict)
		default:
			a.log.Error("request failed", "route", r.Pattern, "err", err)
			http.Error(w, "try again later", http.StatusServiceUnavailable)
		}
	}
}

func (a *app) getReady(w http.ResponseWriter, _ *http.Request) {
	if ready, _ := a.node.Admin().Ready(); !ready {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
}

func (a *app) postOrder(w http.ResponseWriter, r *http.Request) error {
	item := r.FormValue("item")
	if !itemName.MatchString(item) {
		http.Error(w, "name an item of 1 to 100 letters, digits and spaces", http.StatusBadRequest)
		return nil
	}
	id := rand.Text()
	if err := a.placeOrder(r.Context(), id, Order{Item: item}); err != nil {
		return err
	}
	fmt.Fprintln(w, id)
	return nil
}

func (a *app) getOrder(w http.ResponseWriter, r *http.Request) error {
	state, err := a.stateOf(r)
	if err != nil {
		return err
	}
	fmt.Fprintln(w, state)
	return nil
}

// postApproval may come before the relay has started the run. The signal then waits for it.
func (a *app) postApproval(_ http.ResponseWriter, r *http.Request) error {
	user, err := a.loggedIn(r)
	if err != nil {
		return err
	}
	state, err := a.stateOf(r)
	if err != nil {
		return err
	}
	if state != "placed" {
		return ringcore.ErrConflict
	}
	_, err = approve.Command().Once(user).Do(r.Context(), a.node, r.PathValue("id"), user) // a second click sends nothing
	return err
}

func (a *app) stateOf(r *http.Request) (state string, err error) {
	err = a.db.QueryRow(r.Context(), `SELECT state FROM orders WHERE id = $1`, r.PathValue("id")).Scan(&state)
	return state, err
}
