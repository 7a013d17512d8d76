package deployed

import (
	"encoding/binary"
	"net"
	"slices"
	"strings"
	"time"
)

// dnsCache is how long an answer is kept, as by CoreDNS.
const dnsCache = 30 * time.Second

// From RFC 1035 and RFC 2782.
const (
	headerSize = 12
	typeA      = 1
	typeSRV    = 33
	noSuchName = 3
)

type question struct {
	name string
	kind uint16
}

type answer struct {
	records map[uint16][][]byte // by type; empty if the name does not exist
	expires time.Time
}

func (w *World) startDNS() {
	conn, err := net.ListenPacket("udp", routerIP+":53")
	w.must(err)
	w.t.Cleanup(func() { _ = conn.Close() })
	w.running.Go(func() {
		cache := map[question]answer{}
		packet := make([]byte, 1500)
		for {
			n, from, err := conn.ReadFrom(packet)
			if err != nil {
				return
			}
			q, end := parseQuestion(packet[:n])
			if time.Now().After(cache[q].expires) {
				cache[q] = answer{w.records(q.name), time.Now().Add(dnsCache)}
			}
			_, _ = conn.WriteTo(cache[q].reply(packet[:end], q.kind), from) // the host may be gone
		}
	})
}

// records returns what is true of a name now.
func (w *World) records(name string) map[uint16][][]byte {
	w.mu.Lock()
	defer w.mu.Unlock()
	records := map[uint16][][]byte{}
	add := func(kind uint16, data []byte) { records[kind] = append(records[kind], data) }
	if b := w.balancers[name]; b != nil {
		add(typeA, net.ParseIP(b.ip).To4())
	}
	for _, in := range w.selected((*Instance).inDNS) {
		if in.dns.name == name {
			add(typeA, net.ParseIP(in.IP).To4())
		}
		if port, ok := in.dns.services[name]; ok {
			add(typeSRV, appendName(appendWords(nil, 0, 1, port), in.dns.name))
		}
	}
	return records
}

func parseQuestion(packet []byte) (q question, end int) {
	var labels []string
	for end = headerSize; packet[end] != 0; end += 1 + int(packet[end]) {
		labels = append(labels, string(packet[end+1:][:packet[end]]))
	}
	return question{strings.Join(labels, "."), binary.BigEndian.Uint16(packet[end+1:])}, end + 5
}

// reply answers a query that ends after its question.
func (a answer) reply(query []byte, kind uint16) []byte {
	const nameOfQuestion, internet = 0xc000 | headerSize, 1
	flags := 0x8580 // an authoritative response, with recursion
	if len(a.records) == 0 {
		flags |= noSuchName
	}
	b := appendWords(slices.Clone(query[:2]), flags, 1, len(a.records[kind]), 0, 0)
	b = append(b, query[headerSize:]...)
	for _, data := range a.records[kind] {
		b = appendWords(b, nameOfQuestion, int(kind), internet, 0, int(time.Until(a.expires).Seconds()), len(data))
		b = append(b, data...)
	}
	return b
}

func appendWords(b []byte, words ...int) []byte {
	for _, word := range words {
		b = binary.BigEndian.AppendUint16(b, uint16(word))
	}
	return b
}

func appendName(b []byte, name string) []byte {
	for label := range strings.SplitSeq(name, ".") {
		b = append(b, byte(len(label)))
		b = append(b, label...)
	}
	return append(b, 0)
}
