package dataplane

import (
	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/auth"
)

// session is the caller of a client connection; nil without security.
func (s *Server) session(c *tracked, hello *wire.Hello) *auth.Session {
	if s.cfg.Auth == nil {
		return nil
	}
	return s.cfg.Auth.Session(auth.Credentials{
		Listener: "node", Remote: c.RemoteAddr().String(), Token: hello.Token, TLS: socket.TLSState(c.Conn),
	})
}

// authenticate refuses a client without valid credentials, with a hello that tells nothing
// about the cluster.
func (s *Server) authenticate(c *tracked, hello *wire.Hello) error {
	refusal := s.session(c, hello).Allow("connect", auth.AnyUser())
	if refusal == nil {
		return nil
	}
	h := wire.Header{Kind: wire.KindHello, Code: refusal.Code}
	_, _ = c.Write(wire.AppendFrame(nil, &h, []byte(refusal.Message))) // the connection ends in any case
	return refusal
}

// authorize decides whether the client may make r now. It allows what nodes ask.
func (c *conn) authorize(r *Request) *wire.Error {
	if c.session == nil {
		return nil
	}
	return c.session.Allow(c.need(r))
}
