package service

import "github.com/ringcore/ringcore/internal/services/roster"

// RunParser returns nil unless the service has workflows.
func (s *Service) RunParser() roster.Parser {
	if declarer, ok := s.Proto.(roster.Declarer); ok && s.Plain {
		return declarer.RunParser()
	}
	return nil
}
