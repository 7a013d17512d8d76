// Package placement tests leader zones, and counts the round trips that calls, pipelines, pages and catching up take
// when nodes are far apart.
package placement
