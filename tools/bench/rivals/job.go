package main

import "time"

// Job is the argument and the result of a run and of each of its steps. It must equal that of internal/testkit/lots.
type Job struct {
	Order, Customer, Item string
	Cents                 int
	Placed                time.Time
	Steps, Done           int
}

// NewJob returns a job of so many steps.
func NewJob(key string, steps int) Job {
	return Job{Order: key, Customer: "customer-00421337", Item: "Stoneware mug, blue", Cents: 1299, Placed: time.Now().UTC(), Steps: steps}
}

func (j Job) next() Job {
	j.Done++
	return j
}
