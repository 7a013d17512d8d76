package service

import (
	"encoding/json"

	"github.com/ringcore/ringcore/internal/services/roster"
	"github.com/ringcore/ringcore/internal/services/runcalls"
	"github.com/ringcore/ringcore/vnodes"
)

// RunParser returns nil unless the service has workflows.
func (s *Service) RunParser() roster.Parser {
	if declarer, ok := s.Proto.(roster.Declarer); ok && s.Plain {
		return declarer.RunParser()
	}
	return nil
}

// PurgeListener is a vnode that may have runs, whose parents must learn of a purge.
type PurgeListener interface {
	// TellOfPurge takes the JSON of a runcalls.Erased. It runs none of the author's code.
	TellOfPurge(tx *vnodes.Tx, erased []byte) error
}

// TellOfPurge lets the service's workflows answer the steps that wait for what the command of tx has just erased.
func (s *Service) TellOfPurge(tx *vnodes.Tx, erased runcalls.Erased) error {
	listener, ok := s.Proto.(PurgeListener)
	if !ok {
		return nil
	}
	args, err := json.Marshal(erased)
	if err != nil {
		return err
	}
	return listener.TellOfPurge(tx, args)
}
