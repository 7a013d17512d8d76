package meter

import (
	"bytes"
	"maps"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/header"
)

// maxDeclared is how many declared errors of a method are counted apart. The rest count as service_error.
const maxDeclared = 32

// Method names the commands or queries of a service whose bodies start with Prefix.
type Method struct {
	Name   string
	Query  bool // else a command
	Prefix []byte
}

// MethodRequests are the Requests of one method. Its Codes leave out what is in Declared.
type MethodRequests struct {
	Requests
	Method   string
	Declared map[wire.DeclaredError]uint64 // the service's own errors
}

type methodMeter struct {
	Method
	kindMeter

	mu       sync.Mutex // taken only for declared errors
	declared map[wire.DeclaredError]uint64
}

// Split has the requests of a service counted by method too. Of two prefixes that match, the first counts.
func (m *Meter) Split(service string, methods []Method) {
	for _, op := range []wire.Op{wire.OpCommand, wire.OpQuery} {
		var meters []*methodMeter
		for _, method := range methods {
			if method.Query == (op == wire.OpQuery) {
				meters = append(meters, &methodMeter{Method: method, kindMeter: kindMeter{name: service}, declared: map[wire.DeclaredError]uint64{}})
			}
		}
		if meters != nil {
			m.find(kind{wire.ServiceID(service), op}, service).methods.Store(&meters)
		}
	}
}

// MethodName returns which of the methods given to Split a request calls; "" if none.
func (m *Meter) MethodName(service uint32, op wire.Op, body []byte) string {
	known := m.of.Load()
	if known == nil {
		return ""
	}
	k := (*known)[kind{service, op}]
	if k == nil {
		return ""
	}
	if method := k.method(body); method != nil {
		return method.Name
	}
	return ""
}

// method returns the meter for a request's body; nil if there is none.
func (k *kindMeter) method(body []byte) *methodMeter {
	meters := k.methods.Load()
	if meters == nil {
		return nil
	}
	_, body = header.Parse(body, header.Leader|header.EndUser|header.Once|header.JSON)
	for _, m := range *meters {
		if bytes.HasPrefix(body, m.Prefix) {
			return m
		}
	}
	return nil
}

// note counts a request. declared is its error, if the service has declared that.
func (m *methodMeter) note(code wire.Code, declared *wire.DeclaredError, took time.Duration) {
	if declared == nil || !m.countDeclared(*declared) {
		m.codes[code].Add(1)
	}
	m.time(took)
}

func (m *methodMeter) countDeclared(d wire.DeclaredError) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.declared[d] == 0 && len(m.declared) == maxDeclared {
		return false
	}
	m.declared[d]++
	return true
}

// declaredIn returns the declared error that a request has ended with; nil if it is none.
func declaredIn(code wire.Code, reply []byte) *wire.DeclaredError {
	if code != wire.ServiceError {
		return nil
	}
	const head = 80 // holds code and status
	if d, _, ok := (&wire.Error{Code: code, Message: string(reply[:min(len(reply), head)])}).Declared(); ok {
		return &d
	}
	return nil
}

// Methods returns the statistics of every method given to Split, in no order.
func (m *Meter) Methods() (all []MethodRequests) {
	known := m.of.Load()
	if known == nil {
		return nil
	}
	for _, k := range *known {
		if meters := k.methods.Load(); meters != nil {
			for _, method := range *meters {
				all = append(all, method.read())
			}
		}
	}
	return all
}

func (m *methodMeter) read() MethodRequests {
	m.mu.Lock()
	defer m.mu.Unlock()
	return MethodRequests{Requests: m.requests(m.Query), Method: m.Name, Declared: maps.Clone(m.declared)}
}
