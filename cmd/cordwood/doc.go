// Command cordwood is the whole product in one binary: serve runs a node, and the other commands talk to nodes.
//
// This package holds flags, tables, hints and exit codes, one file per noun (topic.go, partition.go, node.go, …). A command
// takes this path:
//
//   - main.go turns signals into the end of a context and runs the command tree of root.go.
//     Under the name of one of Kafka's scripts, it runs kafka_scripts.go instead.
//   - app.go holds the streams and the global flags, which every command gets as an *app.
//   - The command reads its flags and queries the cluster through transport/client (client.go here only connects).
//   - The result becomes a view, which output.go prints as a table, JSON or YAML, once or with --watch again and again.
//   - An error ends in failure.go, which prints it with a hint and chooses the exit code. kafka_errors.go explains Kafka's errors.
//
// What several commands share is in a file named for its job, such as command.go, arguments.go, prompt.go, progress.go and format.go.
// root.go applies conventions.go, config_units.go, completion_flags.go and help.go to the whole tree.
//
// The JSON of the views, the flags and the exit codes are contracts with scripts: add to them, never change them. The files in
// testdata hold them; UPDATE_GOLDEN=1 go test rewrites them after a deliberate change.
//
// Requests and health rules belong in transport/client, which the console and tests share.
package main
