package node

import (
	"errors"
	"net"
)

// Done is closed when the node has stopped: by Close, or because it has left its cluster.
func (n *Node) Done() <-chan struct{} { return n.done }

// Err says why a node has stopped by itself; nil after Close or a leave.
func (n *Node) Err() error {
	select {
	case <-n.done:
		if why := n.failure.Load(); why != nil {
			return *why
		}
		return n.closeErr
	default:
		return nil
	}
}

// fail stops the node because of err. It does not wait.
func (n *Node) fail(err error) {
	n.log.Error("node stops", "err", err)
	n.failure.CompareAndSwap(nil, &err)
	n.stop()
}

// stop closes the node once startup has finished. It does not wait, because it may be called during
// Open and from goroutines that Close waits for.
func (n *Node) stop() {
	go func() {
		<-n.started
		_ = n.Close() // the owner waits for Done and reads Err
	}()
}

// Close stops the node and waits for all that it runs. Its data stays.
func (n *Node) Close() error {
	n.letOthersResignBriefly()
	if !n.closing.Swap(true) {
		n.handlers.Hurry()
		n.lifecycle.Lock()
		n.closed = true
		n.tasks.Stop()
		n.lifecycle.Unlock()
		n.cancel()
		errs := []error{n.listeners.close()} // first: requests in flight need the other components
		n.endSubscriptions()
		if n.listener != nil {
			errs = append(errs, ignoreClosed(n.listener.Close()))
		}
		n.hub.Close()
		if n.preJoin != nil {
			errs = append(errs, n.preJoin.Close())
		}
		n.tasks.Close()
		if c := n.core.Load(); c != nil {
			errs = append(errs, c.close())
		}
		n.closeErr = errors.Join(append(errs, n.handlers.Close(), n.dir.close())...)
		close(n.done)
	}
	<-n.done
	return n.closeErr
}

func ignoreClosed(err error) error {
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}
