// Package vfs is the project's only access to a disk. FS has three implementations: the operating system's files (OS), a memory file
// system that can crash (Mem), and a wrapper that makes calls fail or wait (Fault).
//
// Tests open a log directory on a Mem, take Mem.Crash, and open the result: what was not synced is kept, lost or torn as they
// choose. Nodes in development mode run on Dev, a Fault over OS whose Journal records what became durable; after a kill,
// DropUnsynced removes the rest as a power loss would have.
//
// A bad sector takes two steps: MarkBadSectors destroys its bytes, and a Rule with BadSectors makes reads of them fail until they are
// overwritten. A node in development mode reads its rules from RulesFile, for example [{"badSectors": true, "path": "*.log"}].
//
// The package imports nothing of the project. Code above it never calls os for data that must survive: a call that does not pass
// here is a call that no test can fail.
package vfs
