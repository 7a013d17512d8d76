package service

import "github.com/ringcore/ringcore/internal/services/taskcall"

// TaskPolicy returns the policy of a task. It fails if this release is known to lack the task.
func (s *Service) TaskPolicy(task []byte) (taskcall.Policy, error) {
	if declarer, ok := s.Proto.(taskcall.Declarer); ok {
		return declarer.TaskPolicy(task)
	}
	return taskcall.Policy{}, nil
}

// TaskPolicies returns those of all tasks that the service declares.
func (s *Service) TaskPolicies() []taskcall.Policy {
	if declarer, ok := s.Proto.(taskcall.Declarer); ok {
		return declarer.TaskPolicies()
	}
	return nil
}

// CheckWorkerCommand fails unless a worker's try of the task may run cmd.
func (s *Service) CheckWorkerCommand(task, cmd []byte) error {
	if declarer, ok := s.Proto.(taskcall.RemoteDeclarer); ok {
		return declarer.Remotely().CheckCommand(task, cmd)
	}
	return nil
}
