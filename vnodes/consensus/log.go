package consensus

import "slices"

// entryOverhead is about what an entry costs besides its data, in memory and in a request.
const entryOverhead = 48

// Size is about the number of bytes that entries take.
func Size(entries []Entry) (n int) {
	for i := range entries {
		n += entryOverhead + len(entries[i].Data)
	}
	return n
}

// log holds the newest entries. An element never changes once it is appended, so slices of it stay
// valid.
type log struct {
	base    Mark // of the entry before the first
	entries []Entry
	size    int
}

func (l *log) last() uint64 { return l.base.Index + uint64(len(l.entries)) }

// mark identifies the entry at index, which is from base to last.
func (l *log) mark(index uint64) Mark {
	if index == l.base.Index {
		return l.base
	}
	e := &l.entries[index-l.base.Index-1]
	return Mark{index, e.Term, e.Time}
}

// has reports whether the entry at index is known to be of term.
func (l *log) has(index, term uint64) bool {
	return index >= l.base.Index && index <= l.last() && l.mark(index).Term == term
}

// after returns the entries after index, which is from base to last.
func (l *log) after(index uint64) []Entry { return l.entries[index-l.base.Index:] }

func (l *log) append(entries ...Entry) {
	if len(l.entries) == cap(l.entries) {
		l.entries = slices.Grow(l.entries, 32)
	}
	l.entries = append(l.entries, entries...)
	l.size += Size(entries)
}

// truncate drops the entries after index.
func (l *log) truncate(index uint64) {
	if index < l.last() {
		l.size -= Size(l.after(index))
		l.entries = slices.Clip(l.entries[:index-l.base.Index])
	}
}

// dropFirst drops the oldest entry.
func (l *log) dropFirst() {
	l.base = l.mark(l.base.Index + 1)
	l.size -= Size(l.entries[:1])
	if l.entries = l.entries[1:]; len(l.entries) == 0 {
		l.entries = nil
	}
}
