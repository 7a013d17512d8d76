//go:build unix

package main

import (
	"bytes"
	"encoding/json"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringcore/ringcore/workflow"
)

const statusPath = "/ringcore/v1/services/orders/fulfil.status/"

func (s *shop) started(id string) time.Time {
	var status workflow.Status
	must(s.t, json.Unmarshal([]byte(s.ask("GET", statusPath+id, "", 200)), &status))
	return status.Started
}

// shipsOnce approves the only order, and waits for its shipment.
func (s *shop) shipsOnce(id string) {
	s.t.Helper()
	s.ask("POST", "/orders/"+id+"/approve", "", 200)
	s.awaitSpan("run completed orders/fulfil")
	s.awaitRows(1, "shipments")
	s.awaitRows(0, "outbox")
	if state := s.ask("GET", "/orders/"+id, "", 200); state != "shipped" {
		s.t.Errorf("the order is %s", state)
	}
}

func TestKilledBetweenCommitAndStart(t *testing.T) {
	t.Parallel()
	s := openShop(t)
	s.logIn()
	s.exec(`ALTER TABLE outbox ALTER due SET DEFAULT 'infinity'`) // holds the relay back
	id := s.order()
	s.ask("GET", statusPath+id, "", 404)
	s.kill()

	s.exec(`UPDATE outbox SET due = now()`)
	s.start()
	s.shipsOnce(id)
}

func TestKilledBetweenStartAndDelete(t *testing.T) {
	t.Parallel()
	s := openShop(t)
	s.logIn()
	// Every delete waits, before it locks a row, until the table hold is empty.
	s.exec(`CREATE TABLE hold AS SELECT 1;
		CREATE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql AS
			'BEGIN WHILE EXISTS (SELECT FROM hold) LOOP PERFORM pg_sleep(0.05); END LOOP; RETURN NULL; END';
		CREATE TRIGGER hold BEFORE DELETE ON outbox FOR EACH STATEMENT EXECUTE FUNCTION hold()`)
	id := s.order()
	s.awaitSpan(`"command orders/fulfil"`)
	first := s.started(id)
	s.kill()
	s.exec(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'shop'`)
	s.awaitRows(1, "outbox")

	s.start()
	s.awaitSpan(`"command orders/fulfil"`, `"Code":"Unset"`) // the relay has repeated the start, without an error
	s.exec(`DELETE FROM hold`)
	s.shipsOnce(id)
	if again := s.started(id); !again.Equal(first) {
		t.Errorf("the run started at %s, and again at %s", first, again)
	}
}

func TestOneTraceFromRequestToShipment(t *testing.T) {
	t.Parallel()
	s := openShop(t)
	id := s.order()
	request := s.awaitSpan("otelhttp", `"/orders"`)
	inTrace := func(names ...string) {
		for _, name := range names {
			if trace := s.awaitSpan(`{"Name":"` + name + `"`); trace != request {
				t.Errorf("%s is in the trace %s, and the request in %s", name, trace, request)
			}
		}
	}
	inTrace("command orders/fulfil", "run orders/fulfil", "task orders/clear-outbox")
	s.kill()

	s.start()
	s.logIn()
	s.shipsOnce(id)
	inTrace("event orders/approve", "task orders/ship", "book shipment", "run completed orders/fulfil")
	approval := s.awaitSpan("otelhttp", "/approve")
	s.awaitSpan("event orders/approve", approval) // as a link
}

func TestLoginMetricsCheckAndStop(t *testing.T) {
	t.Parallel()
	s := openShop(t, "-http-addr=127.0.0.1:0")
	id := s.order()
	s.awaitRows(0, "outbox")
	s.ask("GET", "/readyz", "", 200)
	s.ask("POST", "/orders", "item=", 400)
	s.ask("POST", "/login", "password=guess", 401)
	s.ask("POST", "/orders/"+id+"/approve", "", 401)
	s.ask("GET", statusPath+id, "", 401)
	if metrics := s.ask("GET", "/metrics", "", 200); !containsAll(metrics, []string{"\ngo_goroutines", "\nringcore_http_requests_total", `service="orders"`}) {
		t.Errorf("the metrics are:\n%s", metrics)
	}
	out, err := s.command("-check", "http://"+s.addrs.HTTP).CombinedOutput()
	if err != nil || !strings.Contains(string(out), `"keys":1,"unreadable":0`) {
		t.Errorf("-check: %v\n%s", err, out)
	}

	s.logIn()
	events, err := s.visitor.Get("http://" + s.addrs.Shop + "/ringcore/v1/events") // an open console must not delay the stop
	must(t, err)
	defer events.Body.Close()
	must(t, s.process.Process.Signal(syscall.SIGTERM))
	must(t, s.process.Wait())
	for line := range bytes.Lines(s.read("log")) {
		if !json.Valid(line) || bytes.Contains(line, []byte("drain not complete")) {
			t.Errorf("the program's log has the line %s", line)
		}
	}
}
