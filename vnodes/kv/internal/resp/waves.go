package resp

import (
	"hash/maphash"
	"slices"
	"sync"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/vnodes/kv/internal/caller"
	"github.com/ringcore/ringcore/vnodes/kv/internal/engine"
)

// A command of a pipeline waits only for the earlier ones that name one of its keys, unless both only read it. So the
// commands run in waves, each as early as it may, and their replies are written in the order of the pipeline:
//
//	HSET a, EXPIRE a, HSET b, EXPIRE b, GET c   →   HSET a, HSET b, GET c   then   EXPIRE a, EXPIRE b

// chain is one call, or successive short updates of one key. Those run as one write, since they would otherwise wait for
// each other's commit.
type chain struct {
	calls []*request
	wave  int
}

// keyUse is what the calls so far have done with a key.
type keyUse struct {
	readFrom, writeFrom int    // the first waves in which a further call may read or write it
	open                *chain // that a further short update may join, or nil
}

// runLeading runs the calls up to the first that must run alone, or else that one. It returns how many it has answered.
func (c *conn) runLeading(calls []*request) int {
	if len(calls) > 1 && isChain(calls) && c.coalesces() { // as for a busy counter; it needs no waves
		c.admit(calls)
		c.runChain(calls, true)
		return len(calls)
	}
	units, n := c.leadingUnits(calls)
	if runnable(units) == len(units) {
		c.run(units)
	} else {
		c.runInWaves(units)
	}
	return n
}

// isChain reports whether all calls are short updates of one key.
func isChain(calls []*request) bool {
	return alike(calls, func(call *request) bool { return call.isShortUpdate() && slices.Equal(call.args[1], calls[0].args[1]) })
}

// coalesces reports whether a chain may have several calls.
func (c *conn) coalesces() bool {
	return !c.srv.cfg.Off.Has(fastpath.RESPCoalescing) && c.srv.kv.RunsPrograms(c.bucket) && c.srv.kv.CheckRecent() == nil
}

// chainsOf divides calls into chains, which it sorts by their waves.
func chainsOf(calls []*request, coalesce bool) []chain {
	chains := make([]chain, 0, len(calls))      // never moves, so keyUse may point into it
	uses := make(map[uint64]keyUse, len(calls)) // by the hashes of the keys; a collision only makes a call wait
	for i, call := range calls {
		keys := call.keys()
		joins := coalesce && len(keys) == 1 && call.isShortUpdate()
		if joins {
			if open := uses[maphash.Bytes(keySeed, keys[0])].open; open != nil && slices.Equal(open.calls[0].args[1], keys[0]) {
				open.calls = append(open.calls, call)
				continue
			}
		}
		writes := call.access()&accessWrite != 0
		wave := 0
		for _, key := range keys {
			use := uses[maphash.Bytes(keySeed, key)]
			wave = max(wave, use.readFrom)
			if writes {
				wave = max(wave, use.writeFrom)
			}
		}
		chains = append(chains, chain{calls[i : i+1 : i+1], wave})
		for _, key := range keys {
			hash := maphash.Bytes(keySeed, key)
			use := keyUse{readFrom: uses[hash].readFrom, writeFrom: max(uses[hash].writeFrom, wave+1)}
			if writes {
				use.readFrom = wave + 1
			}
			if joins {
				use.open = &chains[len(chains)-1]
			}
			uses[hash] = use
		}
	}
	slices.SortStableFunc(chains, func(a, b chain) int { return a.wave - b.wave })
	return chains
}

func (c *request) isShortUpdate() bool {
	return c.cmd != nil && c.denied == nil && c.cmd.data.Is(engine.Exact) && !c.cmd.data.Is(engine.Spans) &&
		c.cmd.data.Every == 0 && c.cmd.takes(len(c.args)) && c.size <= shortCommand
}

// runInWaves runs calls of which none must run alone. When memory is short, or many replies wait for earlier ones, it runs
// the remaining calls one by one.
func (c *conn) runInWaves(calls []*request) {
	c.admit(calls)
	chains := chainsOf(calls, c.coalesces())
	for len(chains) > 0 {
		n := 1
		for n < len(chains) && chains[n].wave == chains[0].wave {
			n++
		}
		if needMemory(calls, chains[:n]) {
			break
		}
		c.runWave(chains[:n])
		chains = chains[n:]
		for len(calls) > 0 && calls[0].hasReply() {
			c.collect(calls[:1])
			calls = calls[1:]
		}
		c.flushIfLong()
	}
	c.collect(calls)
}

// needMemory reports whether the replies of calls must be written before a wave fetches more.
func needMemory(calls []*request, wave []chain) bool {
	held := 0
	for _, call := range calls {
		held += len(call.b)
		if call.starved {
			return true
		}
	}
	return held > accessValues && slices.ContainsFunc(wave, chain.fetchesValues)
}

// fetchesValues reports whether a reply of the chain may be long.
func (ch chain) fetchesValues() bool {
	return !alike(ch.calls, func(call *request) bool {
		return call.cmd != nil && call.cmd.data.Is(engine.Writes) && call.cmd.data.RepliesBriefly(call.args)
	})
}

// runWave runs chains at once, and leaves the replies in their calls.
func (c *conn) runWave(chains []chain) {
	if len(chains) == 1 && len(chains[0].calls) > 1 {
		c.runChain(chains[0].calls, false)
		return
	}
	var running sync.WaitGroup
	singles := make([]*request, 0, len(chains))
	for _, ch := range chains {
		if len(ch.calls) == 1 {
			singles = append(singles, ch.calls[0])
		} else {
			running.Go(func() { c.runChain(ch.calls, false) })
		}
	}
	c.runTogether(singles)
	running.Wait()
}

// runChain runs several updates of one key as one write. Unless the replies go directly to the output, it changes nothing
// in c, so chains may run concurrently.
func (c *conn) runChain(calls []*request, direct bool) {
	t, _ := c.plan(calls, nil)
	for i := range t.parts {
		t.parts[i].Program.Separate = true
	}
	refused := t.err != nil || slices.ContainsFunc(t.steps, func(steps []plannedStep) bool { return steps == nil })
	var err error
	if !refused {
		err = t.commit(c.writes)
		refused = caller.Code(err) == wire.TooLarge || c.srv.kv.NotExact(c.bucket, err)
	}
	for i, call := range calls {
		c.tell(call, direct, func(call *request) {
			switch {
			case refused: // nothing was written, and the refusal may concern only some
				call.do()
			case err != nil:
				call.fail(err)
			default:
				call.encode(engine.Join(t.replies(t.steps[i])))
			}
		})
	}
}

// runTogether runs calls at once, and leaves the replies in them. Plain reads and writes, which a pipeline mostly has,
// go together; each of the others has a goroutine of its own.
func (c *conn) runTogether(calls []*request) {
	switch {
	case alike(calls, (*request).isGet):
		c.getAll(calls, false)
		return
	case alike(calls, (*request).isSet):
		c.setAll(calls, false)
		return
	case len(calls) == 1:
		c.tell(calls[0], false, (*request).do)
		return
	}
	var gets, sets []*request
	var running sync.WaitGroup
	for _, call := range calls {
		switch {
		case call.isGet():
			gets = append(gets, call)
		case call.isSet():
			sets = append(sets, call)
		default:
			call.proto = c.proto
			running.Go(call.do)
		}
	}
	if len(sets) > 0 {
		running.Go(func() { c.setAll(sets, false) })
	}
	c.getAll(gets, false)
	running.Wait()
}

func (c *request) hasReply() bool { return len(c.b) > 0 && !c.starved }

// collect moves the replies of calls to the output. It runs those calls that have none.
func (c *conn) collect(calls []*request) {
	for _, call := range calls {
		if call.hasReply() {
			c.out = append(c.out, call.b...)
			call.b = nil
			continue
		}
		_ = c.write() // which frees what the others held; if it fails, so does the next one
		c.tell(call, true, (*request).do)
	}
}
