// Package applications holds stories about what authors build on: state, tasks, questions, end users and indexes.
package applications
