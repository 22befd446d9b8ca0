// Package fencetest tests the guards of client/fence against real PostgreSQL,
// SQLite and Redis.
package fencetest
