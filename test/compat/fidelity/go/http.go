// A client and a server with the defaults of net/http, over HTTP/1.1 and over HTTP/2 without TLS.
package main

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"
)

var content = bytes.Repeat([]byte("0123456789abcdef"), 1<<17)

func serveHTTP(listener net.Listener) error {
	mux := http.NewServeMux()
	mux.HandleFunc("/file", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Etag", `"1"`)
		http.ServeContent(w, r, "file.txt", time.Unix(1e9, 0), bytes.NewReader(content))
	})
	mux.HandleFunc("/gzip", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Encoding", r.Header.Get("Accept-Encoding"))
		zipped := gzip.NewWriter(w)
		zipped.Write(content)
		zipped.Close()
	})
	mux.HandleFunc("/upload", func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		w.Header().Set("Trailer", "Checksum")
		w.Header().Set("Seen", fmt.Sprint(r.Method, r.ContentLength, len(body), err, r.Trailer))
		w.Write([]byte("stored"))
		w.Header().Set("Checksum", digest(body))
	})
	mux.HandleFunc("/header", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Large", r.Header.Get("Large"))
		w.Header().Set("Seen", fmt.Sprint(len(r.Header.Get("Large"))))
	})
	mux.HandleFunc("/test.Service/Fail", func(w http.ResponseWriter, r *http.Request) {
		message, _ := io.ReadAll(r.Body)
		w.Header().Set("Content-Type", r.Header.Get("Content-Type"))
		w.Header().Set("Trailer", "Grpc-Status")
		w.Write(message)
		http.NewResponseController(w).Flush()
		w.Header().Set("Grpc-Status", "5")
	})
	mux.HandleFunc("/upgrade", func(w http.ResponseWriter, r *http.Request) {
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		conn.Close()
	})
	mux.Handle("/redirect", http.RedirectHandler("/upload", http.StatusTemporaryRedirect))
	mux.HandleFunc("/duplex", func(w http.ResponseWriter, r *http.Request) {
		control := http.NewResponseController(w)
		control.EnableFullDuplex()
		for part := make([]byte, 64); ; control.Flush() {
			size, err := r.Body.Read(part)
			w.Write(part[:size])
			if err != nil {
				return
			}
		}
	})
	mux.HandleFunc("/abort", func(w http.ResponseWriter, r *http.Request) {
		control := http.NewResponseController(w)
		control.EnableFullDuplex()
		w.Write([]byte("part"))
		control.Flush()
		io.Copy(io.Discard, r.Body)
		panic(http.ErrAbortHandler)
	})
	server := http.Server{Handler: mux, Protocols: new(http.Protocols)}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	return server.Serve(listener)
}

func httpClient(isHTTP2 bool) func(address, name string) observation {
	return func(address, name string) observation {
		transport := &http.Transport{Protocols: new(http.Protocols)}
		transport.Protocols.SetHTTP1(!isHTTP2)
		transport.Protocols.SetUnencryptedHTTP2(isHTTP2)
		request, afterHeaders := buildRequest("http://"+address, name)
		response, err := (&http.Client{Transport: transport, Timeout: timeout}).Do(request)
		if err != nil {
			return observation{"status": 0}
		}
		afterHeaders()
		body, err := io.ReadAll(response.Body)
		return observation{
			"status": response.StatusCode, "length": response.ContentLength, "body": digest(body), "complete": err == nil,
			"range": response.Header.Get("Content-Range"), "unzipped": response.Uncompressed,
			"application": response.Header.Get("Seen"), "trailer": response.Trailer.Get("Checksum"),
			"large": len(response.Header.Get("Large")), "grpc-status": response.Trailer.Get("Grpc-Status"),
		}
	}
}

// Also returns what the client does once it has the response's headers.
func buildRequest(base, name string) (request *http.Request, afterHeaders func()) {
	build := func(method, path string, body io.Reader) *http.Request {
		return must(http.NewRequest(method, base+path, body))
	}
	request, afterHeaders = build("GET", "/file", nil), func() {}
	switch name {
	case "download":
	case "head":
		request.Method = "HEAD"
	case "range":
		request.Header.Set("Range", "bytes=5-20")
	case "conditional":
		request.Header.Set("If-None-Match", `"1"`)
	case "gzip":
		request = build("GET", "/gzip", nil)
	case "upload":
		request = build("PUT", "/upload", bytes.NewReader(content))
	case "redirect":
		request = build("POST", "/redirect", strings.NewReader("again"))
	case "trailers":
		request = build("POST", "/upload", io.MultiReader(bytes.NewReader(content)))
		request.Trailer = http.Header{"Checksum": {digest(content)}}
	case "header-200k", "header-600k":
		request = build("GET", "/header", nil)
		request.Header.Set("Large", strings.Repeat("~", must(strconv.Atoi(name[7:10]))<<10))
	case "grpc", "grpc-web":
		request = build("POST", "/test.Service/Fail", bytes.NewReader(make([]byte, 5)))
		request.Header.Set("Content-Type", "application/"+name)
	case "websocket":
		request = build("GET", "/upgrade", nil)
		request.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}}
	case "duplex", "abort":
		reader, writer := io.Pipe()
		request = build("POST", "/"+name, io.MultiReader(strings.NewReader("first"), reader))
		afterHeaders = func() {
			writer.Write([]byte("second"))
			writer.Close()
		}
	default:
		log.Fatalf("unknown request %q", name)
	}
	return
}

func digest(body []byte) string {
	return fmt.Sprintf("%d bytes, %.8x", len(body), sha256.Sum256(body))
}
