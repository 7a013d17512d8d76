// Package calendar computes the due times of a cron expression in a time zone, and those that a change of either drops.
// It reads no clock and no record.
package calendar
