package cli

import (
	"context"
	"fmt"
	"os"
	"strings"

	"cordwood/configs/textfile"
	"cordwood/transport/client"
)

// ReadPassword returns the first line of a file, including any byte order mark. A password may be random bytes and is never transcoded.
func ReadPassword(file string) (string, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return "", PathError(err)
	}
	line, _, _ := strings.Cut(string(text), "\n")
	if line = strings.TrimSuffix(line, "\r"); withoutBOM(line) == "" {
		return "", &Failure{Code: ExitConfig, Err: fmt.Errorf("%s holds no password in its first line", file)}
	}
	return line, nil
}

// readToken returns the first non-blank line of a text file.
func readToken(file string) (string, error) {
	text, err := textfile.Read(file)
	if err != nil {
		return "", PathError(err)
	}
	line, _, _ := strings.Cut(strings.TrimSpace(string(text)), "\n")
	if line == "" {
		return "", &Failure{Code: ExitConfig, Err: fmt.Errorf("%s holds no token", file)}
	}
	return strings.TrimSpace(line), nil
}

func withoutBOM(password string) string { return string(textfile.TrimBOM([]byte(password))) }

// CleanPassword removes a UTF-8 byte order mark, and warns about a UTF-16 one.
func (a *App) CleanPassword(password string) string {
	if strings.HasPrefix(password, "\xff\xfe") || strings.HasPrefix(password, "\xfe\xff") {
		a.Note("the password looks like UTF-16 and is used byte for byte: save the file as UTF-8 if it is text")
	}
	return withoutBOM(password)
}

// usePassword makes o call read at each authentication, because a consumer may run for longer than a password lasts.
//
// Earlier releases stored a file's byte order mark as part of the password, and SCRAM can prove only one form per connection. So a password
// with a mark is tried without it, and used unchanged unless that succeeds.
func (a *App) usePassword(ctx context.Context, o *client.Options, read func() (string, error)) error {
	given, err := read()
	if err != nil {
		return err
	}
	accepted := a.CleanPassword(given)
	if accepted != given {
		probe := *o
		probe.Password, probe.Timeout, probe.Version = accepted, a.Timeout, BuildVersion()
		if c, err := client.Connect(ctx, probe); err == nil {
			c.Close()
		} else {
			accepted = given
		}
	}
	o.Password = accepted
	o.Renewed = func() (string, error) {
		current, err := read()
		if current == given {
			return accepted, err
		}
		return withoutBOM(current), err
	}
	return nil
}
