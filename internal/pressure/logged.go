package pressure

// An exact write reaches the memtables only when it is committed and applied. Imports and backlogs of deferred calls can
// log more in that time than the memtables have room for, and callers would then wait until all of it is flushed. So
// the valve also knows what is on its way.

const (
	loggedStep   = 16 << 10 // smaller changes are not reported
	loggedShares = 8        // of the room, since all leaders fill it at the same time
	floodSeconds = 4        // see floodRate
)

// Logged is what one log has reported. A report lapses at the second Tick, so a log that is stuck or gone holds up nobody.
type Logged struct{ bytes, tick int64 }

// SetLogged reports the bytes of writes that a log has, and the memtables do not. The caller guards l.
func (v *Valve) SetLogged(l *Logged, bytes int) {
	rounded := int64(bytes - bytes%loggedStep)
	if rounded == l.bytes {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.ticks-l.tick < 2 {
		v.logged[l.tick%2].Add(-l.bytes)
	}
	*l = Logged{rounded, v.ticks}
	v.logged[l.tick%2].Add(rounded)
}

func (v *Valve) expireLogged() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.ticks++
	v.logged[v.ticks%2].Store(0)
}

func (v *Valve) loggedBytes() int64 { return v.logged[0].Load() + v.logged[1].Load() }

// comingLevel is the Level once all that is logged has been applied. The logs alone raise it no further than
// pressedLevel, because callers may be the ones who fill them.
func (v *Valve) comingLevel() float64 {
	if v.limit == 0 {
		return 0
	}
	coming := levelAt(v.size() + float64(v.loggedBytes())/float64(v.limit))
	return max(v.Level(), min(coming, pressedLevel))
}

// floods reports whether callers may be stopped if so many more bytes are logged.
func (v *Valve) floods(bytes int) bool {
	room := (closedAt - v.size()) * float64(v.limit) / loggedShares
	coming := v.loggedBytes() + int64(bytes)
	return v.limit > 0 && float64(coming) > room
}

// floodRate is how fast a backlog goes on then. It must not stop, because callers may be the ones who fill the logs.
func (v *Valve) floodRate() Rate { return Rate(v.limit) / floodSeconds }

// HasRoomFor reports whether a backlog may log so many bytes without being paced.
func (v *Valve) HasRoomFor(bytes int) bool { return v.Open() && !v.floods(bytes) }

// BacklogShare is the rate that the logs allow for the deferred calls of each store.
func (v *Valve) BacklogShare() Rate {
	if v.floods(0) {
		return v.floodRate() / v.stores()
	}
	return Unlimited
}
