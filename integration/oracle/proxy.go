package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/internal/frame"
)

// recordedRequest is one request frame, without its size.
type recordedRequest struct {
	Conn    int    `json:"conn"`
	API     string `json:"api"`
	Version int16  `json:"version"`
	Client  string `json:"client"`
	Bytes   string `json:"bytes"`
}

// proxy forwards connections to a broker and writes every request to the file out, one JSON object on each line. The broker
// must advertise the address of the proxy, otherwise clients connect to the broker directly.
func proxy(listen, to, out string) {
	l, err := new(net.ListenConfig).Listen(context.Background(), "tcp", listen)
	must(err)
	f, err := os.Create(out)
	must(err)
	var mu sync.Mutex
	e := json.NewEncoder(f)
	for n := 1; ; n++ {
		c, err := l.Accept()
		must(err)
		b, err := connect(to)
		if err != nil {
			fmt.Println(err)
			_ = c.Close()
			continue
		}
		go func() { _, _ = io.Copy(c, b); _ = c.Close() }()
		go func(conn int) {
			defer func() { _ = b.Close() }()
			for {
				request, err := frame.Read(c, maxFrameBytes)
				if err != nil {
					return
				}
				mu.Lock()
				must(e.Encode(describe(conn, request[frame.SizeBytes:])))
				mu.Unlock()
				if _, err := b.Write(request); err != nil {
					return
				}
			}
		}(n)
	}
}

func describe(conn int, raw []byte) recordedRequest {
	fr := recordedRequest{Conn: conn, Bytes: hex.EncodeToString(raw)}
	if len(raw) >= 10 {
		fr.API = kmsg.NameForKey(int16(binary.BigEndian.Uint16(raw)))
		fr.Version = int16(binary.BigEndian.Uint16(raw[2:]))
		if n := int(int16(binary.BigEndian.Uint16(raw[8:]))); n > 0 && 10+n <= len(raw) {
			fr.Client = string(raw[10 : 10+n])
		}
	}
	return fr
}

// replay sends recorded requests again, over as many connections as the recorded clients had, and reports every response that
// it cannot decode completely. Responses with error codes are fine: the requests contain ids of the recorded cluster.
func replay(addr, file string) {
	f, err := os.Open(file)
	must(err)
	conns := map[int]net.Conn{}
	sc := bufio.NewScanner(f)
	sc.Buffer(nil, 200<<20)
	n, bad := 0, 0
	for sc.Scan() {
		var fr recordedRequest
		must(json.Unmarshal(sc.Bytes(), &fr))
		raw, err := hex.DecodeString(fr.Bytes)
		must(err)
		c := conns[fr.Conn]
		if c == nil {
			c, err = connect(addr)
			must(err)
			conns[fr.Conn] = c
		}
		n++
		if msg := exchangeFrame(c, raw); msg != "" {
			bad++
			fmt.Printf("%s v%d (conn %d): %s\n", fr.API, fr.Version, fr.Conn, msg)
			_ = c.Close()
			delete(conns, fr.Conn)
		}
	}
	fmt.Printf("%d requests sent, %d bad responses\n", n, bad)
	if bad > 0 {
		os.Exit(1)
	}
}

func exchangeFrame(c net.Conn, raw []byte) string {
	if len(raw) < 8 {
		return "the recorded request is too short"
	}
	key, v := int16(binary.BigEndian.Uint16(raw)), int16(binary.BigEndian.Uint16(raw[2:]))
	req := kmsg.RequestForKey(key)
	if req == nil {
		return "unknown API"
	}
	req.SetVersion(v)
	if _, err := c.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(raw))), raw...)); err != nil {
		return err.Error()
	}
	b, err := frame.Read(c, maxFrameBytes)
	if err != nil {
		return err.Error()
	}
	resp := req.ResponseKind()
	body := b[responseHeaderBytes:]
	if resp.IsFlexible() && key != 18 {
		body = body[1:]
	}
	if err := resp.ReadFrom(body); err != nil {
		return "cannot decode the answer: " + err.Error()
	}
	if left := len(body) - len(resp.AppendTo(nil)); left != 0 {
		return fmt.Sprintf("%d bytes of the answer were not decoded", left)
	}
	return ""
}
