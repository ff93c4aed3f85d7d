// Package copycmd holds the commands that copy between clusters and stores: backup, mirror and user import.
package copycmd
