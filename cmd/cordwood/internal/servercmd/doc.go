// Package servercmd holds the commands that run a node or work on its files: serve, config, log, cert, adopt, recover and reset.
package servercmd
