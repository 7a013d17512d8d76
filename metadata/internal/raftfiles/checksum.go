package raftfiles

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/crc32"

	"github.com/hashicorp/raft"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

const checksumSize = 4

func appendChecksum(b []byte, parts ...[]byte) []byte {
	var sum uint32
	for _, part := range parts {
		sum = crc32.Update(sum, castagnoli, part)
	}
	return binary.BigEndian.AppendUint32(b, sum)
}

// entryChecksum is the same on all nodes, so it protects an entry on its way from the leader too.
func entryChecksum(l *raft.Log) []byte {
	head := binary.BigEndian.AppendUint64(nil, l.Index)
	head = binary.BigEndian.AppendUint64(head, l.Term)
	return appendChecksum(nil, append(head, byte(l.Type)), l.Data)
}

// withChecksum returns a copy of l that has a checksum. It fails if l is damaged. Of an entry that has no checksum yet,
// only the form can be checked.
func withChecksum(l *raft.Log) (*raft.Log, error) {
	summed := *l
	summed.Extensions = entryChecksum(l)
	switch {
	case len(l.Extensions) > 0 && !bytes.Equal(l.Extensions, summed.Extensions):
		return nil, fmt.Errorf("entry %d has a wrong checksum", l.Index)
	case len(l.Extensions) == 0 && !wellFormed(l):
		return nil, fmt.Errorf("entry %d is malformed", l.Index)
	}
	return &summed, nil
}

func wellFormed(l *raft.Log) (ok bool) {
	switch l.Type {
	case raft.LogCommand:
		return json.Valid(l.Data)
	case raft.LogConfiguration:
		defer func() { _ = recover() }() // that is how raft reports a malformed one
		return len(raft.DecodeConfiguration(l.Data).Servers) > 0
	}
	return l.Type == raft.LogNoop || l.Type == raft.LogBarrier
}

// The keys of the bucket conf. The first three are raft's.
const (
	termKey      = "CurrentTerm"
	voteTermKey  = "LastVoteTerm"
	candidateKey = "LastVoteCand"
	markKey      = "RingcoreMark"     // a datadir.Mark, as JSON
	snapshotKey  = "RingcoreSnapshot" // u64: a snapshot of at least this index must exist
	wholeKey     = "RingcoreWhole"    // empty: see History.Whole
)

// encodeValue returns what is stored under a key of the bucket conf: the value, a zero byte and a checksum.
func encodeValue(key string, value []byte) []byte {
	return appendChecksum(append(bytes.Clone(value), 0), []byte(key), value)
}

// decodeValue undoes encodeValue. It also accepts what raft alone has stored: a number of 8 bytes, or a node's id,
// which has no zero byte.
func decodeValue(key string, stored []byte) (value []byte, summed bool, err error) {
	if n := len(stored) - 1 - checksumSize; n >= 0 && bytes.Equal(stored, encodeValue(key, stored[:n])) {
		return bytes.Clone(stored[:n]), true, nil
	}
	plain := false
	switch key {
	case termKey, voteTermKey:
		plain = len(stored) == 8
	case candidateKey:
		plain = !bytes.Contains(stored, []byte{0})
	}
	if !plain {
		return nil, false, fmt.Errorf("its value %q is damaged", key)
	}
	return bytes.Clone(stored), false, nil
}
