// Package worker runs the functions of tasks in processes of their own. A worker holds no data and is no member of the
// cluster. It needs only outgoing HTTP connections to the nodes, so you can deploy it, scale it and stop it at any time,
// and give it a GPU or a network that the nodes lack.
//
// The nodes list a task with Remote, and a worker gives it its function:
//
//	var encode = typed.Task[Film, Encoded]{Service: "films", Name: "encode", Heartbeat: time.Minute}
//
//	typed.Service("films", encode.Remote(), …)                                   // in the nodes' program
//	err := worker.Run(ctx, worker.Config{Endpoints: urls}, encode.By(encodeFilm)) // in the worker's
//
// The function is written as for a node: typed.Beat, typed.Logger and FromTask work, and so do typed.Permanent,
// typed.RetryAfter and the errors of typed.NewError. The task's options come from the nodes' declaration and
// the call's With.
//
// A try goes on while nodes are restarted, crash, or move its partition. Its context is cancelled if no node has answered
// the worker for 20 seconds (about 10 under a Limit.AtOnce), so that it stops before the nodes start another try. As on a
// node, a function runs at least once, and may run more often, unless the task sets AtMostOnce.
//
// Only a node's verdict ends a try. After any other answer, such as a proxy's error, the worker sends its request again.
//
// In a test, start a worker with ringcoretest.Cluster.Worker.
package worker
