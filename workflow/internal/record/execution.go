package record

// ExecutionsCapability says that all members take calls that name an execution, keep past runs, and obey StopOnCancel.
const ExecutionsCapability = "workflow-executions"
