package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"cordwood/integration/harness"
	"cordwood/integration/internal/proc"
)

const (
	firstPage        = "../../docs/start/first-program.md"
	transactionsPage = "transactions.md"

	// firstTries is how often a program runs that takes longer. Other work on the machine only adds time, so the fastest one counts.
	firstTries = 3
)

// firstClients are the clients whose own quick start is on the pages, by heading: their name in the matrix, and what their programs need
// beside the client.
var firstClients = []struct{ heading, client, tool string }{
	{"franz-go", "franz-go", "go"}, {"sarama", "sarama", "go"}, {"Python", "confluent-kafka (Python)", ""},
	{"Java", "Java console tools", "javac"}, {"kafkajs", "kafkajs", ""}, {"kcat", "kcat (librdkafka)", "stdbuf"},
}

var (
	greeted      = regexp.MustCompile(`^hello$`)
	txnCommitted = regexp.MustCompile(`^committed$`)
)

// first runs the programs of both pages against a demo.
func (opt options) first(ctx context.Context) (ok bool, err error) {
	greet, err := readPrograms(firstPage)
	if err != nil {
		return false, err
	}
	transact, err := readPrograms(transactionsPage)
	if err != nil {
		return false, err
	}
	dir, err := os.MkdirTemp("", "cordwood-first-")
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	port, stop, err := opt.demo(ctx)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, stop()) }()

	writeRow(os.Stdout, []string{"client", "version", "writes, and reads as a group", "commits a transaction"})
	writeRow(os.Stdout, []string{"---", "---", "---", "---"})
	ran, failed := 0, 0
	for _, f := range firstClients {
		if !opt.wanted(f.heading) {
			continue
		}
		version, err := opt.named(f.client).Version(ctx)
		if err == nil && f.tool != "" {
			_, err = exec.LookPath(f.tool)
		}
		if err != nil {
			writeRow(os.Stdout, []string{f.heading, "SKIPPED: " + tail(err.Error(), 200), "", ""})
			continue
		}
		cells := []string{f.heading, version}
		for _, job := range []firstJob{
			{program: greet[f.heading], want: greeted}, {program: transact[f.heading], want: txnCommitted},
		} {
			job.opt, job.client, job.port, job.dir = opt, f.heading, port, filepath.Join(dir, f.heading)
			took, err := job.fastest(ctx)
			cell := fmt.Sprintf("%.1f s", took.Seconds())
			if ran++; err != nil {
				failed++
				cell = "**miss**"
				progress("%s: %v", f.heading, err)
			}
			cells = append(cells, cell)
		}
		writeRow(os.Stdout, cells)
	}
	fmt.Println("\nCounted from the start of the program; for Java from its first call, with the client's classes loaded.")
	return ran > 0 && failed == 0, ctx.Err()
}

// named returns the client of the matrix with a name.
func (opt options) named(name string) Client {
	for _, c := range opt.clients() {
		if c.Name() == name {
			return c
		}
	}
	panic("no client is called " + name)
}

// demo starts the nodes as the page says. It returns the port for clients.
func (opt options) demo(ctx context.Context) (port string, stop func() error, err error) {
	binary, err := filepath.Abs(opt.binary)
	if err != nil {
		return "", nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	cmd := exec.CommandContext(ctx, binary, "demo", "--stay")
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = 30 * time.Second
	out, in := io.Pipe()
	cmd.Stdout, cmd.Stderr = in, os.Stderr
	ended := make(chan error, 1)
	go func() {
		err := harness.Run(cmd)
		in.Close()
		ended <- err
	}()
	stop = func() error {
		cancel()
		if err := <-ended; err != nil && !errors.Is(err, context.Canceled) {
			return fmt.Errorf("the demo did not end cleanly: %w", err)
		}
		return nil
	}
	output := ""
	for lines := bufio.NewScanner(out); lines.Scan(); output += lines.Text() + "\n" {
		if seeds, ok := strings.CutPrefix(lines.Text(), "ready for your programs: "); ok {
			go func() { _, _ = io.Copy(io.Discard, out) }() // ends with the demo
			seed, _, _ := strings.Cut(seeds, ",")
			_, port, err = net.SplitHostPort(seed)
			return port, stop, err
		}
	}
	return "", nil, fmt.Errorf("the demo ended: %w: %s", errors.Join(stop(), ctx.Err()), tail(output, 1500))
}

// program is a code block of a page.
type program struct{ language, code string }

// readPrograms returns the first code block below each heading of a page.
func readPrograms(page string) (map[string]program, error) {
	text, err := os.ReadFile(page)
	if err != nil {
		return nil, err
	}
	all := map[string]program{}
	for _, section := range strings.Split(string(text), "\n## ")[1:] {
		heading, rest, _ := strings.Cut(section, "\n")
		if _, block, ok := strings.Cut(rest, "\n```"); ok {
			language, code, _ := strings.Cut(block, "\n")
			code, _, _ = strings.Cut(code, "```")
			all[heading] = program{language, code}
		}
	}
	return all, nil
}

// firstJob is one program to run.
type firstJob struct {
	program
	want *regexp.Regexp // a line that it prints

	opt               options
	client, port, dir string
}

// fastest runs the program until it is fast enough, but not more than firstTries times.
func (j firstJob) fastest(ctx context.Context) (best time.Duration, err error) {
	for try := 1; try <= firstTries; try++ {
		line, env, err := j.build(ctx, try)
		if err != nil {
			return 0, err
		}
		took, err := j.run(ctx, line, env)
		if err != nil {
			return 0, err
		}
		if best == 0 || took < best {
			best = took
		}
		if best <= j.opt.within {
			return best, nil
		}
	}
	return best, fmt.Errorf("took %.1f s in the fastest of %d tries, more than %v (on a busy machine, allow more with -within)",
		best.Seconds(), firstTries, j.opt.within)
}

// firstCall lets a Java program report when the JVM has started and has loaded the client's classes. Loading them takes seconds of CPU
// time on a slow machine, whatever the cluster does. Nothing connects to the cluster before that line.
const (
	firstCall     = "first call"
	firstCallCode = `public class FirstCall {
    public static void main(String[] args) throws Exception {
        loadClient();
        System.out.println("` + firstCall + `");
        Program.main(args);
    }

    static void loadClient() throws Exception {
        var location = org.apache.kafka.clients.producer.KafkaProducer.class.getProtectionDomain().getCodeSource().getLocation();
        try (var jar = new java.util.jar.JarFile(new java.io.File(location.toURI()))) {
            for (var entry : java.util.Collections.list(jar.entries())) {
                String file = entry.getName();
                if (!file.matches("org/apache/kafka/(clients|common)/.*[.]class")) {
                    continue;
                }
                String name = file.replaceFirst("[.]class$", "").replace('/', '.');
                try {
                    // Reflection verifies the class. Its initializer is left to the program.
                    Class.forName(name, false, FirstCall.class.getClassLoader()).getDeclaredConstructors();
                } catch (LinkageError needsOptionalLibrary) {
                    // A program that uses such a class fails when it does so.
                }
            }
        }
    }
}
`
)

// build returns the command line of the program. The code is that of the page, with the port of the demo, and names that no program has
// used before.
func (j firstJob) build(ctx context.Context, try int) (line, env []string, err error) {
	names := strings.NewReplacer("localhost:19092", "localhost:"+j.port, "greetings", fmt.Sprintf("greetings-%s-%d", j.client, try),
		"readers", fmt.Sprintf("readers-%s-%d", j.client, try))
	code := names.Replace(j.code)
	if err := os.MkdirAll(j.dir, 0o755); err != nil {
		return nil, nil, err
	}
	write := func(name, code string) string {
		file := filepath.Join(j.dir, name)
		err = errors.Join(err, os.WriteFile(file, []byte(code), 0o644))
		return file
	}
	switch j.language {
	case "go":
		line, err = j.buildGo(ctx, write("main.go", code))
	case "python":
		line = []string{j.opt.python, "-u", write("program.py", code)}
	case "js":
		line = []string{"node", write("program.js", code)}
		env = []string{"NODE_PATH=" + filepath.Join(filepath.Dir(j.opt.kafkajs), "node_modules")}
	case "java":
		files := []string{write("Program.java", code), write("FirstCall.java", firstCallCode)}
		_, failed := run(ctx, nil, j.opt.kafka, append([]string{"compile", j.dir}, files...)...)
		err = errors.Join(err, failed)
		line = []string{j.opt.kafka, "program", j.dir, "FirstCall"}
	case "console":
		line = []string{"stdbuf", "-oL", "bash", "-ec", strings.TrimPrefix(strings.ReplaceAll("\n"+code, "\n$ ", "\n"), "\n")}
	default:
		err = fmt.Errorf("cannot run a program in %q", j.language)
	}
	return line, env, err
}

// buildGo builds a file as if it were in a folder of this module, which has the libraries.
func (j firstJob) buildGo(ctx context.Context, file string) ([]string, error) {
	here, err := filepath.Abs("program/main.go")
	if err != nil {
		return nil, err
	}
	overlay, out := filepath.Join(j.dir, "overlay.json"), filepath.Join(j.dir, "program")
	if err := os.WriteFile(overlay, fmt.Appendf(nil, `{"Replace": {%q: %q}}`, here, file), 0o644); err != nil {
		return nil, err
	}
	_, err = run(ctx, nil, "go", "build", "-overlay", overlay, "-o", out, "./program")
	return []string{out}, err
}

// run returns how long the program took until it printed what it should.
func (j firstJob) run(ctx context.Context, line, env []string) (took time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	cmd.Env = append(os.Environ(), env...)
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	begun := time.Now()
	p, out, err := proc.StartPiped(cmd)
	if err != nil {
		return 0, err
	}
	defer func() { _ = out.Close() }()
	output, found := "", false
	for lines := bufio.NewScanner(out); lines.Scan() && !found; output += lines.Text() + "\n" {
		if lines.Text() == firstCall {
			begun = time.Now()
		}
		if found = j.want.MatchString(lines.Text()); found {
			took = time.Since(begun)
			cancel()
		}
	}
	ended := p.Err()
	if !found {
		return 0, fmt.Errorf("no line of the output matches %q: %w: %s", j.want, errors.Join(ended, ctx.Err()), tail(output, 1500))
	}
	return took, nil
}
