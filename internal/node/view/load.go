package view

import (
	"cmp"
	"context"
	"maps"
	"runtime/metrics"
	"slices"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
)

// nodeLoad is the reply to OpLoad. Other versions may send fewer or more fields.
type nodeLoad struct {
	host.Load
	Commands   admin.RequestsView `json:"commands"`
	Queries    admin.RequestsView `json:"queries"`
	DiskFree   int64              `json:"disk_free"`
	DiskTotal  int64              `json:"disk_total"`
	DiskLevel  int                `json:"disk_level"`
	LogBytes   int64              `json:"log_bytes"`
	TableBytes int64              `json:"table_bytes"`
	CPUSeconds float64            `json:"cpu_seconds"`
	Memory     int64              `json:"memory"`
	Vnodes     []host.VnodeInfo   `json:"vnodes,omitempty"` // if they were asked for
}

// askVnodes is the body of an OpLoad that asks for each vnode.
const askVnodes = "vnodes"

// ownLoad returns this node's load; per vnode too if each is set.
func (c *Cluster) ownLoad(each bool) nodeLoad {
	l := nodeLoad{Load: c.Vnodes.Load()}
	l.Commands, l.Queries = requestViews(c.Router)
	l.CPUSeconds, l.Memory = usage()
	if st, ok := c.Vnodes.Stats(); ok {
		if st.Space.Known {
			l.DiskFree = st.Space.Free
			l.DiskTotal = st.Space.Total
		}
		l.DiskLevel = int(st.Space.Level)
		l.LogBytes = st.LogBytes
		l.TableBytes = st.TableBytes
	}
	if each {
		l.Vnodes = c.Vnodes.Vnodes()
	}
	return l
}

// requestViews sums the request statistics of all services.
func requestViews(router *dataplane.Router) (commands, queries admin.RequestsView) {
	for _, r := range router.Requests() {
		v := &commands
		if r.Query {
			v = &queries
		}
		v.Failed += r.Failed()
		v.Seconds += r.Seconds
		for i, n := range r.Buckets {
			if n > 0 {
				v.Count += n
				v.Buckets = append(v.Buckets, make([]uint64, max(0, i+1-len(v.Buckets)))...)
				v.Buckets[i] += n
			}
		}
	}
	return commands, queries
}

// loads asks every member that is up.
func (c *Cluster) loads(ctx context.Context, body string) (loads map[ring.NodeID]nodeLoad, silent []string) {
	loads = askOthers[nodeLoad](ctx, c, wire.OpLoad, []byte(body)...)
	loads[c.Self.ID] = c.ownLoad(body == askVnodes)
	return loads, unanswered(c.Meta.State(), c.Self.ID, c.Live.Up, loads)
}

// Load returns the load of each node.
func (v *View) Load(ctx context.Context) (admin.LoadView, error) {
	c, err := v.node.Cluster()
	if err != nil {
		return admin.LoadView{}, err
	}
	loads, silent := c.loads(ctx, "")
	lv := admin.LoadView{At: time.Now(), Silent: silent}
	for i := range dataplane.MeterBuckets - 1 {
		lv.BucketUS = append(lv.BucketUS, float64(dataplane.BucketLimit(i).Nanoseconds())/1000)
	}
	for id, l := range loads {
		lv.Nodes = append(lv.Nodes, admin.NodeLoad{
			Node: c.Name(id), Commands: l.Commands, Queries: l.Queries,
			Open: l.Open, Unopened: l.Unopened, Queue: l.Queue, Deepest: l.Deepest, Busy: l.Busy, Records: l.Records, Bytes: l.Bytes,
			DiskFree: l.DiskFree, DiskTotal: l.DiskTotal, DiskLevel: l.DiskLevel, LogBytes: l.LogBytes, TableBytes: l.TableBytes,
			CPUSeconds: l.CPUSeconds, Memory: l.Memory,
		})
	}
	slices.SortFunc(lv.Nodes, func(a, b admin.NodeLoad) int { return cmp.Compare(a.Node, b.Node) })
	return lv, nil
}

// Vnodes are the vnodes that q asks for.
func (v *View) Vnodes(ctx context.Context, q admin.VnodesQuery) (admin.VnodesView, error) {
	c, err := v.node.Cluster()
	if err != nil {
		return admin.VnodesView{}, err
	}
	if q.Node != "" {
		if _, err := c.Member(q.Node); err != nil {
			return admin.VnodesView{}, err
		}
	}
	if r := c.Meta.Ring(); q.Partition != nil && *q.Partition >= r.Q() {
		return admin.VnodesView{}, wire.Errorf(wire.BadRequest, "there is no partition %d: they are 0 to %d", *q.Partition, r.Q()-1)
	}
	loads, silent := c.loads(ctx, askVnodes)
	vv := admin.VnodesView{Silent: silent}
	names := namer(c.Meta.State())
	for _, id := range slices.Sorted(maps.Keys(loads)) {
		name := c.Name(id)
		if q.Node != "" && q.Node != name && q.Node != string(id) {
			continue
		}
		for _, i := range loads[id].Vnodes {
			if q.Service != "" && q.Service != i.Service || q.Partition != nil && *q.Partition != int(i.Partition) {
				continue
			}
			vv.Vnodes = append(vv.Vnodes, vnodeView(c.Meta.State(), name, &i, names.Replace(i.Reason)))
		}
	}
	slices.SortStableFunc(vv.Vnodes, func(a, b admin.VnodeView) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Partition, b.Partition),
			cmp.Compare(uint(a.Slot), uint(b.Slot))) // those without a slot last
	})
	return vv, nil
}

func vnodeView(st *metadata.State, node string, i *host.VnodeInfo, reason string) admin.VnodeView {
	x := admin.VnodeView{
		Node: node, Service: i.Service, Partition: int(i.Partition), Slot: i.Slot, State: i.State, Reason: reason,
		Queue: i.Queue, Busy: i.Busy, Requests: i.Requests, LatencyUS: i.Latency.Microseconds(), Consensus: consensusView(i.Group),
	}
	if i.For != "" {
		x.For = st.NameOf(i.For)
	}
	if d := i.Digest; d != nil {
		x.Records = &d.Records
		x.Live = &d.Live
		x.Bytes = &d.Bytes
	}
	return x
}

// usage returns the process's CPU seconds and the memory that it holds from the OS. Nodes that
// share a process report the same values.
func usage() (cpu float64, memory int64) {
	m := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(m)
	return system.CPUTime().Seconds(), int64(m[0].Value.Uint64() - m[1].Value.Uint64())
}
