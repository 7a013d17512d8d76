package admin

import (
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// A backup or an export that counts the partitions of a ring from before a resize would miss records. Today's commands
// name their count. Older ones ask GET /v1/backup for it first, and keep their connections.

const (
	// resizeWary is how long after a resize a caller of which nothing is known is taken to have begun before.
	resizeWary = time.Hour
	hostsKept  = 1024
)

// toldSizes remembers the number of partitions that each host was last told.
type toldSizes struct {
	mu    sync.Mutex
	hosts map[string]int
}

// remoteOf returns the host and the connection of r. The connection is nil unless r came through a Server.
func remoteOf(r *http.Request) (host string, conn *limitedConn) {
	host, _, _ = net.SplitHostPort(r.RemoteAddr)
	conn, _ = r.Context().Value(connKey{}).(*limitedConn)
	return host, conn
}

// note records that r's caller is told of a ring of q partitions.
func (t *toldSizes) note(r *http.Request, q int) {
	host, conn := remoteOf(r)
	if conn != nil {
		conn.partitions = q
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.hosts == nil || len(t.hosts) == hostsKept {
		t.hosts = make(map[string]int)
	}
	t.hosts[host] = q
}

func (t *toldSizes) of(host string) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.hosts[host]
}

// ringSize returns the number of partitions that r's caller counts. It fails if the caller does not say, and may count
// fewer than the ring has.
func (a *api) ringSize(r *http.Request) (int, error) {
	if of := r.URL.Query().Get("of"); of != "" {
		q, err := strconv.Atoi(of)
		if err != nil {
			return 0, wire.Errorf(wire.BadRequest, "?of=%.20s: write the number of partitions that GET /v1/backup gives", of)
		}
		return q, nil
	}
	view, err := a.node.Backup(r.Context())
	if err != nil {
		return 0, err
	}
	host, conn := remoteOf(r)
	current := a.told.of(host) == view.Partitions || view.Time.Sub(view.Resized) >= resizeWary
	if conn != nil && conn.partitions != 0 {
		current = conn.partitions == view.Partitions
	}
	if !current {
		return 0, wire.Errorf(wire.Conflict, "the ring was resized at %s, and a backup or export from before would miss records: "+
			"begin it again, with GET /v1/backup or with ?of=%d", view.Resized.Format(time.RFC3339), view.Partitions)
	}
	if conn != nil {
		conn.partitions = view.Partitions
	}
	return view.Partitions, nil
}
