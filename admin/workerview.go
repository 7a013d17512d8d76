package admin

import "time"

// WorkerView is a process that runs a service's remote tasks, and has called some node in the last minute.
type WorkerView struct {
	Name     string    `json:"name"`
	Address  string    `json:"address,omitempty"` // from which it has polled, which may be a proxy's
	Tasks    []string  `json:"tasks"`             // that it asks for
	Queues   []string  `json:"queues,omitempty"`  // that it serves, besides the tasks without a queue
	Slots    int       `json:"slots"`             // how many tries it runs at most; 0 if it does not say
	Running  int       `json:"running"`           // tries that it has now
	LastSeen time.Time `json:"last_seen"`
}

// UnservedView is the remote tasks of one name and queue that wait, while no worker asks for them.
type UnservedView struct {
	Task    string    `json:"task"`
	Queue   string    `json:"queue,omitempty"`
	Waiting int64     `json:"waiting"`
	Since   time.Time `json:"since"` // when the oldest became due
}
