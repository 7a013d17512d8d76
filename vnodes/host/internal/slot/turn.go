package slot

// Turn is a Vnode in the hands of whoever holds its turn: its worker, or a caller that has found it idle. The methods of Turn use
// state that has no lock, or must run in the order of the vnode's writes.
//
// Only this package makes a Turn. It passes one to the functions of Do, Post, Await and TryTurn, and to the methods of Log that run in
// the turn. A Turn is valid until that function returns, so do not store one, or pass it to another goroutine.
type Turn struct{ *vnode }

// vnode gives the embedded field a name that other packages cannot use, so they cannot make a Turn of a Vnode.
type vnode = Vnode

// Vnode returns the vnode whose turn this is.
func (v Turn) Vnode() *Vnode { return v.vnode }
