// Package cli holds what all commands share: the global flags, connecting, profiles, output, failures, prompts and progress.
//
// A command gets an *App (app.go), which connects to the cluster (client.go). Its result is a View, which output.go prints as a table,
// JSON or YAML, once or with --watch repeatedly. An error ends in failure.go, which prints it with a hint and chooses the exit code.
package cli
